// Tests how the pool chooses its kernel, on whatever CPU this is.

import { execFileSync } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { passesSelfTest } from "../../../prover/common/ifma/support.ts";
import { switchIfma, usesIfma } from "../../../prover/common/ifma/switch.ts";
import { startThreads } from "../../../worker-sim/prover/dispatch/threads.ts";
import { HAS_IFMA } from "./emulation.ts";

test("the self-test passes only on a CPU with IFMA, and harms no other", async () => {
  expect(await passesSelfTest()).toBe(HAS_IFMA);
});

test.for([true, false])("the threads name their kernel if IFMA is %s", async (ifma) => {
  const { promise, resolve } = Promise.withResolvers<string>();
  const threads = startThreads(1, 1, { ifma, onKernel: resolve });
  onTestFinished(() => threads.close().then(() => switchIfma(false)));
  expect([await promise, usesIfma()]).toEqual(ifma && HAS_IFMA ? ["avx512-ifma", true] : ["wasm", false]);
});

test.for([
  ["nothing", "exec node", HAS_IFMA],
  ["ulimit -v", "ulimit -v 100000000; exec node --disable-wasm-trap-handler", false],
  ["the permission model", "exec node --permission --allow-fs-read=/", false],
] as const)("IFMA is chosen without a warning when limited by %s", ([, node, expected]) => {
  const support = new URL("../../../prover/common/ifma/support.ts", import.meta.url);
  const program = `console.log(await (await import("${support}")).supportsIfma())`;
  const output = execFileSync("sh", ["-c", `${node} --input-type=module 2>&1`], {
    input: program,
    encoding: "utf8",
  });
  expect(output).toBe(`${expected}\n`);
});
