/**
 * `npm run record-release -- COMMIT` records everything about a release that later versions must stay
 * compatible with. It also adds the release to `releases.json`, which drives the tests. Run it once per
 * release, before any behavior changes. It requires Git history.
 */
import { mkdir, writeFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { brotliCompressSync } from "node:zlib";
import { checkOut } from "../support/checkout.ts";
import { recordHistories } from "./histories.ts";
import { documentFile, RELEASES, surfaceFile } from "./releases.ts";
import { recordStoredState } from "./stored-state.ts";
import { surfaceOf } from "./surface.ts";

const [commit = ""] = process.argv.slice(2);
if (!/^[0-9a-f]{7,40}$/.test(commit)) throw new Error("which commit? Give its hash.");

const { entry } = await checkOut(commit, console.log);
const source = fileURLToPath(new URL("..", entry));
const writeJson = (file: URL, value: unknown) => writeFile(file, `${JSON.stringify(value, null, 2)}\n`);

const surface = await surfaceOf(source);
await mkdir(new URL(".", surfaceFile(commit)), { recursive: true });
await writeJson(surfaceFile(commit), surface);

const { openApi } = await import(new URL("router/openapi.ts", entry).href);
const { routes } = await import(new URL("router/routes/index.ts", entry).href);
await writeFile(documentFile(commit), brotliCompressSync(JSON.stringify(openApi(routes))));

await recordHistories(commit, source);
await recordStoredState(commit, source);

const others = RELEASES.filter((release) => release.commit !== commit);
await writeJson(new URL("releases.json", import.meta.url), [...others, { commit, rules: surface.rules }]);
console.log(`Recorded ${commit}. New behaviour of the state machine needs rules ${surface.rules + 1}.`);
