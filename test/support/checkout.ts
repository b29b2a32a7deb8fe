/** Extracts another commit's sources to a temporary directory, so that its Worker can be bundled. */
import { execFile } from "node:child_process";
import { cp, mkdtemp, readFile, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { buildDashboard } from "../../src/dashboard/build.ts";
import { removeOnExit } from "./children.ts";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const LOCK = "package-lock.json";
const run = promisify(execFile);

export interface Version {
  readonly commit: string;
  /** The module that `startTroika` bundles. */
  readonly entry: URL;
}

async function commitOf(ref: string): Promise<string> {
  const verify = ["rev-parse", "--verify", "--end-of-options", `${ref}^{commit}`];
  try {
    return (await run("git", verify, { cwd: ROOT })).stdout.trim();
  } catch (cause) {
    throw new Error(`git finds no commit ${ref} in ${ROOT}: name one that "git log" shows there`, { cause });
  }
}

/**
 * Extracts `ref` to a temporary directory, which is removed when this process exits. The repository isn't
 * modified.
 *
 * @param programs Whether to also install the binaries that bundle and run the Worker. They are needed to run
 *   that commit's `troika serve`.
 */
export async function checkOut(
  ref: string,
  note: (text: string) => void,
  programs = false,
): Promise<Version> {
  const commit = await commitOf(ref);
  const directory = removeOnExit(await mkdtemp(join(tmpdir(), "troika-against-")));
  const archive = join(directory, "sources.tar");
  await run("git", ["archive", "--output", archive, commit], { cwd: ROOT });
  await run("tar", ["-xf", archive, "-C", directory]);
  // Reuse the current dashboard. It isn't benchmarked, and building it would require more packages.
  await buildDashboard();
  await cp(join(ROOT, ".dashboard"), join(directory, ".dashboard"), { recursive: true });
  const [ours, theirs] = await Promise.all(
    [ROOT, directory].map((root) => readFile(join(root, LOCK), "utf8")),
  );
  if (ours === theirs) await symlink(join(ROOT, "node_modules"), join(directory, "node_modules"));
  else {
    note(`${LOCK} differs: npm installs the packages of ${commit.slice(0, 7)}`);
    // Use `npm install`, which still honors the locked versions. `npm ci` rejects some commits' lockfiles,
    // because they omit packages for other platforms.
    const scope = [...(programs ? [] : ["--omit=optional"]), "--ignore-scripts", "--no-audit", "--no-fund"];
    await run("npm", ["install", ...scope], { cwd: directory });
  }
  return { commit, entry: pathToFileURL(join(directory, "src/worker.ts")) };
}
