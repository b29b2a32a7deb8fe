/**
 * `npm run record-release -- COMMIT` records everything about a release that later versions must stay
 * compatible with. It also adds the release to `releases.json`, which drives the tests. Run it once per
 * release, before any behavior changes. It requires Git history.
 */
import { readFile, writeFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { brotliCompressSync } from "node:zlib";
import { checkOut } from "../support/checkout.ts";
import { recordHistories } from "./histories.ts";
import { commitOf, DOCUMENT_FILE, LAST_RELEASE, RELEASES, SURFACE_FILE, VERSIONS } from "./releases.ts";
import { recordStoredState } from "./stored-state.ts";
import { surfaceOf } from "./surface.ts";

const [commit = ""] = process.argv.slice(2);
if (!/^[0-9a-f]{7,40}$/.test(commit)) throw new Error("which commit? Give its hash.");

const { entry, commit: hash } = await checkOut(commit, console.log);
const source = fileURLToPath(new URL("..", entry));
const writeJson = (file: URL, value: unknown) => writeFile(file, `${JSON.stringify(value, null, 2)}\n`);

const listed = RELEASES.find((release) => hash.startsWith(release.commit));
const { version }: { readonly version: string } =
  listed ?? JSON.parse(await readFile(new URL("../package.json", entry), "utf8"));
if (listed === undefined && VERSIONS.includes(version))
  throw new Error(
    `${version} is already recorded from commit ${commitOf(version)}. Give a commit that has a new version in package.json.`,
  );

const surface = await surfaceOf(source);
if (listed === undefined || version === LAST_RELEASE) {
  await writeJson(SURFACE_FILE, surface);
  const { openApi } = await import(new URL("router/openapi.ts", entry).href);
  const { routes } = await import(new URL("router/routes/index.ts", entry).href);
  await writeFile(DOCUMENT_FILE, brotliCompressSync(JSON.stringify(openApi(routes))));
}

await recordHistories(version, source);
await recordStoredState(version, source);

if (listed === undefined)
  await writeJson(new URL("releases.json", import.meta.url), [
    ...RELEASES,
    { version, commit, rules: surface.rules },
  ]);
console.log(`Recorded ${version}. New behavior of the state machine needs rules ${surface.rules + 1}.`);
