// Tests how the pool chooses its kernel on a CPU that has IFMA, or seems to.

import { execFileSync } from "node:child_process";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { switchIfma, usesIfma } from "../../../prover/common/ifma/switch.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { CIRCUITS, circuitFiles } from "../../circuits/index.ts";
import { CAN_RUN_IFMA, HAS_IFMA } from "./interpreter.ts";

beforeEach(({ skip }) => skip(!CAN_RUN_IFMA, "the IFMA kernel needs x64 Linux"));

test.for([
  [true, ["avx512-ifma"]],
  [false, ["wasm", "GROTH16_PROVER turns it off"]],
] as const)("the threads name their kernel if IFMA is %s, and prove with it", async ([ifma, expected]) => {
  const chosen = Promise.withResolvers<unknown>();
  const threads = startThreads(1, 1, { ifma, onKernel: (...kernel) => chosen.resolve(kernel) });
  onTestFinished(() => threads.close().then(() => switchIfma(false)));
  expect(await chosen.promise).toEqual(expected);
  const job = { circuit: "mul", task_id: "task", input: CIRCUITS.mul.input, files: circuitFiles("mul") };
  const noFallback = async () => expect.unreachable();
  expect((await threads.run(job, undefined, noFallback)).type).toBe("proved");
  expect(usesIfma()).toBe(ifma);
});

/** Runs the real check, without the interpreter, and returns everything that it prints. */
function obstacleUnder(node: string, prelude = ""): string {
  const support = new URL("../../../prover/common/ifma/support.ts", import.meta.url);
  return execFileSync("sh", ["-c", `ulimit -c 0; ${node} --input-type=module 2>&1`], {
    input: `${prelude}; console.log(await (await import("${support}")).findIfmaObstacle())`,
    env: { ...process.env, NODE_OPTIONS: "" },
    encoding: "utf8",
  });
}

test("the self-test passes only on a CPU with IFMA, and harms no other", () => {
  expect(obstacleUnder("exec node")).toBe(HAS_IFMA ? "undefined\n" : "the self-test was killed by SIGILL\n");
});

const WITHOUT_TO_FUNCTION = 'delete process.getBuiltinModule("node:ffi").DynamicLibrary.prototype.toFunction';

test.for([
  ["ulimit -v", "ulimit -v 100000000; exec node --disable-wasm-trap-handler", "", /ulimit -v/],
  ["the permission model", "exec node --permission --allow-fs-read=/", "", /ffi/],
  ["a Node that has renamed a function", "exec node --no-warnings", WITHOUT_TO_FUNCTION, /no toFunction/],
] as const)("one line explains why IFMA is unused under %s", ([, node, prelude, expected]) => {
  expect(obstacleUnder(node, prelude).split("\n")).toEqual([expect.stringMatching(expected), ""]);
});
