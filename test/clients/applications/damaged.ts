/** Reports a damaged file, and replaces it by uploading the same contents again. */
import { createClient } from "troika-client";

const { files } = createClient({ url: process.env.TROIKA_URL ?? "" });
const contents = new TextEncoder().encode("a large private input");

const first = await files.upload(contents);
console.log("reused:", (await files.upload(contents)).file_id === first.file_id);

await files.reportDamage(first.file_id, { retry_for_ms: 60_000 });
const second = await files.upload(contents);
console.log("replaced:", second.file_id !== first.file_id, second.sha256 === first.sha256);
console.log("contents:", new TextDecoder().decode(await files.bytes(second.file_id)));
