/** The application code that every project in the `frameworks` trial runs, and the result that it must report. */

/** TypeScript source. It avoids Node's types, which some of the projects don't install. */
export const SCENARIO = `import { ClientError, createClient } from "troika-client";
import { newIdentity, seal, sealFile } from "troika-client/sealed";

const codeOf = (error: unknown) => (error instanceof ClientError ? error.code : String(error));

export async function scenario(url: string) {
  const client = createClient({ url, retry_for_ms: 10_000 });
  const { file_id } = await client.files.upload(new TextEncoder().encode("contents"));
  const file = new TextDecoder().decode(await client.files.bytes(file_id));
  const fromPath = await client.files.upload("package.json");
  const downloaded = await client.files.download(fromPath.file_id, "downloaded.txt");

  const input = { preimage: [String(Date.now()), "8"] };
  const { task_id } = await client.tasks.submit("preimage", { input });
  const { status } = await client.tasks.wait(task_id, { timeout_ms: 120_000 });
  const error = await client.circuits.get("missing").catch(codeOf);

  const { recipient } = await newIdentity();
  const sealedFile = await sealFile(new TextEncoder().encode("private"));
  const { bytes } = await sealedFile.upload(client).finally(() => sealedFile.close());
  const leaking = await seal("preimage", { input }, { recipient, public: ["preimage"] });
  // The cluster would reject this task too, but only after it had seen the private input.
  const leak = await client.tasks
    .submit("preimage", leaking)
    .catch((error) => (/^the task can't be submitted/.test(error.message) ? codeOf(error) : String(error)));
  return { file, is_intact: downloaded.sha256 === fromPath.sha256, status, error, is_sealed: bytes > 100, leak };
}
`;

export const EXPECTED = {
  file: "contents",
  is_intact: true,
  status: "completed",
  error: "circuit-unknown",
  is_sealed: true,
  leak: "invalid-request",
} as const;
