/** Tests who is blamed when a prover crashes, and whether its program is restarted. The GPUs are fake. */
import { randomUUID } from "node:crypto";
import { describe, expect, test } from "vitest";
import type { CommandProver } from "../../../worker-sim/commands/command-prover.ts";
import type { ProverError } from "../../../worker-sim/failures/prover-error.ts";
import { mulTask, witnessProvers } from "./witness-provers.ts";

const { serve } = witnessProvers();
const gpu = () => `GPU-${randomUUID()}`;
const RESULT = `echo '{"proof":{"pid":'$$'},"public":[]}'`;
const CRASH = "echo 'called unwrap on an Err value: UnknownError' >&2; exit 101";
const command = (script: string) => ({ run: ["sh", "-c", script, "{witness}"] });
const CRASHES_ON_BAD = `case $TROIKA_TASK_ID in bad*) ${CRASH};; esac; ${RESULT}`;

/** Runs an attempt that must fail, and returns its cause. */
const faultOf = (prover: CommandProver, taskId: string, more = {}) =>
  prover.prove({ ...mulTask(taskId), ...more }).then(
    () => "proved",
    ({ fault }: ProverError) => fault,
  );

async function proveAccepted(prover: CommandProver, circuit = "mul") {
  const proved = await prover.prove({ ...mulTask(), circuit });
  await proved.onVerdict?.(true);
  return proved;
}

describe("after a witness from the wasm", () => {
  test.each([
    [CRASH, "groth16"],
    ["kill -SEGV $$", "plonk"],
    [CRASH, "fflonk"],
  ])("a prover that always crashes is the machine's fault (%s, %s)", async (script, system) => {
    const prover = serve(command(script), { system });
    for (const taskId of ["a", "b", "a"]) expect(await faultOf(prover, taskId)).toBe("machine");
  });

  test("a crash counts only if another task was proved since the task's last crash", async () => {
    const prover = serve(command(CRASHES_ON_BAD));
    const earlier = await prover.prove(mulTask());
    expect(await faultOf(prover, "bad")).toBe("machine");
    await earlier.onVerdict?.(true);
    await (await prover.prove(mulTask())).onVerdict?.(false);
    expect(await faultOf(prover, "bad")).toBe("machine");
    await proveAccepted(prover);
    expect(await faultOf(prover, "bad")).toBe("task");
    expect(await faultOf(prover, "bad")).toBe("machine");
  });

  test("another circuit's proofs show that a GPU works, once it has proved the crashing circuit too", async () => {
    const prover = serve({ ...command(CRASHES_ON_BAD), gpus: [gpu()] });
    expect(await faultOf(prover, "bad")).toBe("machine");
    await proveAccepted(prover, "other");
    expect(await faultOf(prover, "bad")).toBe("machine");
    await proveAccepted(prover);
    expect(await faultOf(prover, "bad-2")).toBe("machine");
    expect(await faultOf(prover, "bad-2")).toBe("machine");
    await proveAccepted(prover, "other");
    expect(await faultOf(prover, "bad-2")).toBe("task");
  });

  test.each([
    ["exit code 65", command("exit 65"), {}],
    ["a time limit", command("sleep 600"), { max_runtime_ms: 1_000 }],
    ["a failed check", { ...command(RESULT), check: ["false"] }, {}],
  ])("%s still counts", async (_, entry, more) => {
    expect(await faultOf(serve(entry), "a", more)).toBe("task");
  });

  test.each([
    ["mul3", "groth16"],
    ["mul2", "plonk"],
    ["mul2", "fflonk"],
  ])("a crash counts if the witness of %s doesn't match the %s key", async (wasm, system) => {
    await expect(serve(command(CRASH), { wasm, system }).prove(mulTask())).rejects.toMatchObject({
      code: "exit-101",
      fault: "task",
      message: expect.stringMatching(/^The witness from the wasm doesn't match the zkey\..*UnknownError$/),
    });
  });

  test("one task that always crashes doesn't disable a GPU", async () => {
    const script = `if [ $TROIKA_TASK_ID = long ]; then echo progress 0.1 >&2; sleep 600; fi; ${CRASH}`;
    const prover = serve({ ...command(script), gpus: [gpu(), gpu()] });
    await new Promise((onProgress, reject) => prover.prove(mulTask("long"), { onProgress }).catch(reject));
    for (let attempt = 0; attempt < 3; attempt++) expect(await faultOf(prover, "bad")).toBe("machine");
    expect(prover.slotsInCooldown).toBe(0);
    for (const taskId of ["other", "third"]) await faultOf(prover, taskId);
    expect(prover.slotsInCooldown).toBe(1);
  });
});

test("a crash counts if the prover calculates its own witness", async () => {
  expect(await faultOf(serve({ run: ["sh", "-c", CRASH] }), "a")).toBe("task");
});

test.each([
  ["an unknown error on a GPU", true, '{"error":"proving failed"}', [gpu()]],
  ["a dead context, without gpus", true, '{"error":"an illegal memory access was encountered"}', undefined],
  [
    "a dead context that blames the input",
    true,
    '{"error":"device-side assert triggered","exit":65}',
    [gpu()],
  ],
  ["a bad input on a GPU", false, '{"error":"no such leaf","exit":65}', [gpu()]],
  ["a transient error on a GPU", false, '{"error":"no route","exit":75}', [gpu()]],
  ["an unknown error without a GPU", false, '{"error":"proving failed"}', undefined],
])("%s restarts the program: %s", async (_, restarts, response, gpus) => {
  const script = `while read -r id; do if [ $id = bad ]; then echo '${response}'; else ${RESULT}; fi; done`;
  const prover = serve({ run: ["sh", "-c", script], job: "{task_id}", ...(gpus && { gpus }) });
  const before = await proveAccepted(prover);
  expect(await faultOf(prover, "bad")).not.toBe("proved");
  expect((await proveAccepted(prover)).proof.pid !== before.proof.pid).toBe(restarts);
});
