/**
 * `npx node test/state-machine/reference/record.ts COMMIT`: records what the state machine of a release makes of its own random
 * histories and of `scenes.ts`. Run it once for each release, and list the commit in `old-logs.test.ts`.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { brotliCompressSync } from "node:zlib";
import fc from "fast-check";
import { UnknownCommand } from "../../../src/state-machine/index.ts";
import { fileOf, type Happening, type History, replay, versionsOf } from "./history.ts";
import { SCENES } from "./scenes.ts";

const RANDOM_HISTORIES = 60;
const STEPS_MAX = 200;

const root = fileURLToPath(new URL("../../..", import.meta.url));
const [commit = ""] = process.argv.slice(2);
if (!/^[0-9a-f]{7,40}$/.test(commit)) throw new Error("which commit? Give its hash.");

const source = mkdtempSync(join(tmpdir(), "troika-histories-"));
try {
  const archive = execFileSync("git", ["archive", commit, "src", "test", "package.json"], {
    cwd: root,
    maxBuffer: 2 ** 30,
  });
  execFileSync("tar", ["-x", "-C", source], { input: archive });
  symlinkSync(join(root, "node_modules"), join(source, "node_modules"));
  const load = (file: string) => import(pathToFileURL(join(source, "test/state-machine", file)).href);
  const { Machine, TABLES }: typeof import("../machine.ts") = await load("machine.ts");
  const { histories, take }: typeof import("../histories.ts") = await load("histories.ts");
  const { commandOf }: typeof import("../../../src/state-machine/index.ts") = await load(
    "../../src/state-machine/index.ts",
  );

  const logs = new Map<string, readonly Happening[]>();
  for (const [name, play] of Object.entries(SCENES)) {
    for (const is_deploying of [false, true]) {
      const machine = new Machine();
      if (is_deploying) machine.v--;
      try {
        logs.set(`${name}, by rules ${machine.v}`, play(machine) ?? machine.log);
      } catch (error) {
        if ((error as Error).constructor.name !== UnknownCommand.name) throw error;
      }
    }
  }
  for (const [nth, steps] of fc
    .sample(histories(STEPS_MAX), { seed: 1, numRuns: RANDOM_HISTORIES })
    .entries()) {
    const machine = new Machine();
    const newest = machine.v;
    // Every third history is that of a deployment.
    const upgrade_at = nth % 3 === 0 ? steps.length / 2 : 0;
    for (const [at, step] of steps.entries()) {
      machine.v = at < upgrade_at ? newest - 1 : newest;
      take(machine, step);
    }
    logs.set(`random ${nth}`, machine.log);
  }
  const recorded = Array.from(logs, ([name, given]): History => {
    const log = JSON.parse(JSON.stringify(given));
    return { name, log, digests: replay(new Machine(), log, TABLES), versions: versionsOf(log, commandOf) };
  });
  writeFileSync(fileOf(commit), brotliCompressSync(JSON.stringify(recorded)));
} finally {
  rmSync(source, { recursive: true, force: true });
}
