/** Tests provers file entries and pools that share GPUs. The devices are fake, but their locks are real. */
import { randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { readProversFile } from "../../../worker-sim/commands/provers-file.ts";
import { eventually } from "../../support/eventually.ts";
import { scriptedProvers, TASK } from "./scripted-provers.ts";

const { root, serve } = scriptedProvers();
const gpu = () => `GPU-${randomUUID()}`;
const SAYS_GPU = 'printf "$CUDA_VISIBLE_DEVICES" > "$0"';
const soon = () => ({ signal: AbortSignal.timeout(20_000) });

function groupsOf(circuits: object, env: NodeJS.ProcessEnv = {}) {
  const path = join(root, randomUUID());
  writeFileSync(path, JSON.stringify({ circuits }));
  return readProversFile(path, env).groups;
}

describe.runIf(process.platform === "linux").concurrent("sharing GPUs", () => {
  test("an idle program releases its GPU to another pool, and is restarted for its next proof", async () => {
    const run = ["sh", "-c", 'while read -r out; do echo $$ > "$out"; echo {}; done'];
    const entry = { run, job: "{output}", gpus: [gpu()] };
    const [first, second] = [serve(entry), serve(entry)];
    const pids: string[] = [];
    for (const pool of [first, first, second, first])
      pids.push(readFileSync((await pool.prove(TASK, soon())).output ?? "", "utf8"));
    expect(pids.map((pid) => pids.indexOf(pid))).toEqual([0, 0, 2, 3]);
  });

  test("a GPU that is listed twice runs two proofs concurrently", async () => {
    const [device, directory] = [gpu(), mkdtempSync(join(root, "begun-"))];
    const script = `touch ${directory}/$$; until [ $(ls ${directory} | wc -l) = 2 ]; do sleep 0.05; done; ${SAYS_GPU}`;
    const pool = serve({ run: ["sh", "-c", script, "{output}"], gpus: [device, device] });
    for (const { output = "" } of await Promise.all([pool.prove(TASK, soon()), pool.prove(TASK, soon())]))
      expect(readFileSync(output, "utf8")).toBe(device);
  });

  test("a proof that uses two GPUs blocks a proof that needs one of them", async () => {
    const [one, other, busy] = [gpu(), gpu(), join(root, randomUUID())];
    const script = `touch ${busy}; until [ -e ${busy}.seen ]; do sleep 0.05; done; sleep 1; rm ${busy}; ${SAYS_GPU}`;
    const both = serve({ run: ["sh", "-c", script, "{output}"], gpus: [`${one},${other}`] }).prove(TASK);
    await eventually("the proof has begun", () => existsSync(busy));
    writeFileSync(`${busy}.seen`, "");
    await serve({ run: ["sh", "-c", `[ ! -e ${busy} ] && ${SAYS_GPU}`, "{output}"], gpus: [other] }).prove(
      TASK,
    );
    expect(readFileSync((await both).output ?? "", "utf8")).toBe(`${one},${other}`);
  });
});

test("an entry that uses two GPUs together gets a different worker from one that uses them separately", () => {
  expect(groupsOf({ a: { run: ["a"], gpus: [0, 1] }, b: { run: ["b"], gpus: ["0,1"] } })).toHaveLength(2);
});

test.each([undefined, "", "-1", "NoDevFiles"])(
  "gpus: visible is rejected if CUDA_VISIBLE_DEVICES is %j",
  (value) => {
    expect(() => groupsOf({ a: { run: ["a"], gpus: "visible" } }, { CUDA_VISIBLE_DEVICES: value })).toThrow(
      "CUDA_VISIBLE_DEVICES lists no GPUs",
    );
  },
);
