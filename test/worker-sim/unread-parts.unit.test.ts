import { expect, test } from "vitest";
import { checkTaskFiles } from "../../worker-sim/commands/placeholders.ts";
import type { Command } from "../../worker-sim/commands/provers-file.ts";
import type { ProofJob } from "../../worker-sim/contract/proof-job.ts";
import { runPool } from "../../worker-sim/pool/library.ts";
import { registeredCircuit } from "../../worker-sim/prover/downloads/registered-circuit.ts";
import { BUILT_IN_READER, requireAllRead } from "../../worker-sim/prover/downloads/unread-parts.ts";

const circuitOf = (system: string, more = {}) =>
  registeredCircuit.parse({ source: "registered", name: "c", vk_hash: "", system, ...more });
const circom = circuitOf("groth16", { signals: [{ name: "out" }, { name: "p.x", from: "input" }] });
const parameters = [
  { name: "p", visibility: "public" },
  { name: "s", visibility: "private" },
];
const noir = circuitOf("noir", { abi: { parameters } });

const jobWith = (input: object, ...files: readonly string[]): ProofJob => ({
  circuit: "c",
  task_id: "t",
  input,
  files: Object.fromEntries(files.map((name) => [name, { parent: name }])),
});

test.for([circom, noir])(
  "$system: the built-in prover takes only public inputs beside a witness",
  (circuit) => {
    const check = (job: ProofJob) => () => requireAllRead(BUILT_IN_READER, circuit, job);
    expect(check(jobWith({ p: { x: 1 } }, "witness"))).not.toThrow();
    expect(check(jobWith({ p: { x: 1 }, s: 5 }, "input"))).not.toThrow();
    for (const job of [jobWith({ s: 5 }, "witness"), jobWith({}, "witness", "input")])
      expect(check(job)).toThrow(expect.objectContaining({ code: "invalid-input", retryable: false }));
  },
);

test("a file that the built-in prover can't read counts against the task, which another pool may prove", () => {
  for (const files of [["balances"], ["input", "balances"], ["witness", "balances"]])
    expect(() => requireAllRead(BUILT_IN_READER, circom, jobWith({}, ...files))).toThrow(
      expect.objectContaining({ code: "files-missing", fault: "task", retryable: true }),
    );
});

test("a command may take a private input beside a witness only if it reads both, or the input is a label", () => {
  const check =
    (run: readonly string[], circuit = circom) =>
    () =>
      checkTaskFiles({ run } as Command, circuit, jobWith({ s: 5 }, "witness"), new Set());
  expect(check(["{witness}"])).toThrow("input.s would be ignored");
  expect(check(["{witness}", "{files}"])).toThrow("input.s would be ignored");
  expect(check(["{witness}", "{input}"])).not.toThrow();
  expect(check(["{witness}"], circuitOf("external"))).not.toThrow();
});

test("runPool refuses two sources for its token", async () => {
  const options = { url: "http://localhost", circuits: {}, token: "a", token_file: "absent" };
  await expect(runPool({ ...options, signal: AbortSignal.abort() })).rejects.toThrow(
    "either token or token_file",
  );
});

test("what only a check reads doesn't let a stale witness through, but a check may have files of its own", () => {
  const withCheck = (check: readonly string[], job: ProofJob) => () =>
    checkTaskFiles({ run: ["{witness}"], check } as unknown as Command, circom, job, new Set());
  for (const name of ["{input}", "{job}"])
    expect(withCheck([name], jobWith({ s: 5 }, "witness"))).toThrow("input.s would be ignored");
  for (const name of ["{input}", "{file:input}", "{files}"])
    expect(withCheck([name], jobWith({}, "witness", "input"))).toThrow("files.input would be ignored");
  for (const name of ["{file:reference}", "{files}"])
    expect(withCheck(["{input}", name], jobWith({}, "witness", "reference"))).not.toThrow();
  expect(withCheck(["{file:reference}"], jobWith({}, "witness"))).toThrow("needs the file reference");
});
