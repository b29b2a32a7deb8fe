/** Tests how the pool interprets failures, using scripts that reproduce the output of real provers. */
import { randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { type ArtifactCache, openArtifactCache } from "../../../worker-sim/artifacts/cache.ts";
import { createCommandProver } from "../../../worker-sim/commands/command-prover.ts";
import { readProversFile } from "../../../worker-sim/commands/provers-file.ts";
import type { ProofJob } from "../../../worker-sim/contract/proof-job.ts";
import type { ProverError } from "../../../worker-sim/failures/prover-error.ts";
import { failureMessage } from "../../../worker-sim/pool/jobs/failure-message.ts";
import { MemoryMeter } from "../../../worker-sim/subprocess/memory-meter.ts";
import { NO_THREADS } from "./scripted-provers.ts";

const root = mkdtempSync(join(tmpdir(), "troika-output-test-"));
let cache: ArtifactCache;
beforeAll(async () => {
  const rules = { hosts: {}, loopback: true };
  cache = await openArtifactCache({ directory: join(root, "cache"), bytes_max: 1e9, rules });
});
afterAll(async () => {
  await cache.close();
  rmSync(root, { recursive: true });
});

function written(text: string, name: string = randomUUID()): string {
  writeFileSync(join(root, name), text);
  return join(root, name);
}

function serve(command: object, { keeps_sealed = false } = {}) {
  const [group] = readProversFile(written(JSON.stringify({ circuits: { c: command } }))).groups;
  if (group === undefined) throw new Error("no group");
  const [logged, kept]: [string[], string[]] = [[], []];
  const prover = createCommandProver({
    group,
    cache,
    threads: NO_THREADS,
    env: process.env,
    log: (message) => void logged.push(message),
    failed_outputs: { keeps_sealed, keep: async (text) => `file ${kept.push(text)}` },
  });
  prover.add({
    name: "c",
    source: "registered",
    vk_hash: "",
    system: "external",
    signals: [],
    artifacts: {},
  });
  onTestFinished(() => prover.close());
  const prove = (job: Partial<ProofJob> = {}) =>
    prover.prove({ circuit: "c", task_id: "t", input: {}, ...job });
  const failure = (job: Partial<ProofJob> = {}): Promise<ProverError> =>
    prove(job).then(
      () => Promise.reject(new Error("it proved")),
      (error) => error,
    );
  return { prover, prove, failure, logged, kept };
}

const lines = (count: number, line: (nth: number) => string) =>
  `${Array.from({ length: count }, (_, nth) => line(nth)).join("\n")}\n`;
const LOG = lines(100, (nth) => `INFO shard ${nth} is done`);
const GOROUTINES = `\n${lines(60, (nth) => `goroutine ${nth} [select]:\nmain.(*pool).work(0xc0, {0x1?})\n\t/src/pool.go:${nth} +0x4c\ncreated by main.run in goroutine 1\n`)}`;
const BACKTRACE = `tack backtrace:\n${lines(80, (nth) => `  ${nth}: host::step_${nth}\n             at ./src/step.rs:1:1`)}`;
const NODE_TRACE = `----- Native stack trace -----\n\n${lines(60, (nth) => `${String(nth).padStart(2)}: 0xb7a940 v8::internal::Step${nth}() [node]`)}`;

describe("failure reasons", () => {
  test.each([
    ["Go without memory", "machine", "", "fatal error: runtime: out of memory", `\n${GOROUTINES}`],
    ["a Go panic", "task", LOG, "panic: index out of range [7]", `\n${GOROUTINES}`],
    [
      "a Rust panic",
      "machine",
      `${LOG}thread 'main' (7) panicked at a.rs:1:1:\n`,
      "no CUDA device",
      `\ns${BACKTRACE}`,
    ],
    [
      "a Rust error",
      "machine",
      `${LOG}Error: no proof\n\nCaused by:\n    `,
      "No space left",
      `\n\nS${BACKTRACE}`,
    ],
    ["a panic before a long log", "task", "thread 'w' panicked at a.rs:1:1:\n", "bad leaf", `\n${LOG}`],
    ["Node without memory", "machine", LOG, "FATAL ERROR: JavaScript heap out of memory", `\n${NODE_TRACE}`],
    ["a failed malloc", "machine", "", "failed calling malloc", ""],
    ["a warning about the GPU", "task", "WARN no CUDA device, so the CPU proves\n", "Error: bad leaf", ""],
    ["words of blame in an earlier log", "task", `no CUDA device\n${LOG.slice(0, 400)}`, "bad leaf", ""],
    [
      "SP1's limit of memory",
      "task",
      "Error: ",
      "executor child killed by memory monitor (measured 289 MB)",
      "",
    ],
    ["SP1 after the kernel's kill", "machine", "Error: ", "child executor process was killed externally", ""],
    [
      "an SP1 guest in the debug log",
      "task",
      "2026-01-01T00:00:00.000000Z DEBUG CHILD sp1_ta6xr2PZRhWugQPVC_wJCw==: stderr: ",
      "memory allocation of 80 bytes failed",
      "\nError: exit code 1",
    ],
    ["an SP1 guest", "task", "stderr: ", "memory allocation of 80 bytes failed", "\nError: exit code 1"],
    [
      "a RISC Zero guest",
      "task",
      "memory allocation of 8 bytes failed\nError: ",
      "Guest panicked: Out of memory!",
      "",
    ],
  ])("for %s, the error keeps the reason and blames the %s", async (_, fault, before, reason, after) => {
    const stderr = written(before + reason + after);
    const error = await serve({ run: ["sh", "-c", 'cat "$0" >&2; exit 2', stderr] }).failure();
    expect(failureMessage(error.message, {})).toContain(reason);
    expect(error.message).not.toContain("goroutine");
    expect(error.fault).toBe(fault);
  });

  test("a long-running program's crash message is reported with input values redacted", async () => {
    const stderr = written(`panic: 123456789012 is no leaf\n${GOROUTINES.repeat(20)}`);
    const { failure } = serve({ run: ["sh", "-c", 'read _; cat "$0" >&2; exit 2', stderr], job: "go" });
    expect(failureMessage((await failure()).message, { key: 123456789012 })).toBe(
      "panic: [input] is no leaf",
    );
  });
});

describe("saving the output of failed commands", () => {
  const sealed = { recipient: "", envelope: "" };

  test("the saved output includes the beginning and end of stdout and stderr", async () => {
    const print = (name: string) => `echo ${name} begins; yes | head -c 900000; echo ${name} ends`;
    const { failure, kept } = serve({ run: ["sh", "-c", `${print("out")}; (${print("err")}) >&2; exit 1`] });
    const error = await failure();
    expect(error.measured.output_file).toBe("file 1");
    expect(error.message).not.toContain("out ends");
    expect(kept[0]?.match(/(out|err) (begins|ends)/g)).toEqual([
      "out begins",
      "out ends",
      "err begins",
      "err ends",
    ]);
    expect(kept[0]?.length).toBeLessThan(300_000);
  });

  test.each([false, true])(
    "once a program has run a sealed task, its output is saved only with LOG_SEALED_ERRORS (set: %s)",
    async (keepsSealed) => {
      const run = ["sh", "-c", `while read _; do echo '{"error":"secret"}'; done`];
      const { failure, kept } = serve({ run, job: "go" }, { keeps_sealed: keepsSealed });
      const errors = [await failure({ sealed }), await failure()];
      expect(kept).toHaveLength(keepsSealed ? 2 : 0);
      expect(errors.map(({ measured }) => measured.peak_memory_bytes)).toEqual([undefined, undefined]);
    },
  );
});

describe("responses from long-running programs", () => {
  /**
   * A prover that writes half a result and then prints its task ID. Tests set the task ID to the line that
   * they want it to print. If the input contains "logs", the prover then finishes the result and reports
   * success.
   */
  const SCRIPT = `while read -r output input line; do
    printf half > "$output"; printf '%s\\n' "$line"
    if grep -q logs "$input"; then sleep 0.1; printf whole > "$output"; echo '{}'; fi
  done`;
  const program = () => serve({ run: ["sh", "-c", SCRIPT], job: "{output} {input} {task_id}" });

  test.each([
    ['{"error":"killed","exit":-9}', "killed-SIGKILL", "killed"],
    ['{"error":"lost","exit":null}', "exit-1", "lost"],
    ['{"error":"odd","exit":0}', "exit-1", "odd"],
    ['{"error":{"code":7},"exit":65}', "invalid-input", '{"code":7}'],
    ['{"exit":null}', "no-proof", "Print {}"],
    ['{"error":"","exit":3}', "exit-3", '"error": ""'],
  ])("the response %s fails the attempt", async (taskId, code, message) => {
    expect(await program().failure({ task_id: taskId })).toMatchObject({
      code,
      message: expect.stringContaining(message),
    });
  });

  test("a JSON log line printed while the result is being written isn't taken as the response", async () => {
    const { prove } = program();
    for (const taskId of ['{"lvl":"info"}', '{"severity":"INFO","error":null}', '{"msg":"writing"}']) {
      const { output = "" } = await prove({ task_id: taskId, input: { logs: true } });
      expect(readFileSync(output, "utf8")).toBe("whole");
    }
  });

  test("a response that arrives after a logged error without a level doesn't complete the next task", async () => {
    const { prove, failure } = program();
    await failure({ task_id: '{"msg":"retrying","error":"slow"}', input: { logs: true } });
    const { output = "" } = await prove({ task_id: '{"lvl":"info"}', input: { logs: true } });
    expect(readFileSync(output, "utf8")).toBe("whole");
  });

  test("a program that never finishes loading times out", async () => {
    const { failure } = serve({ run: ["sleep", "600"], job: "go", load_s: 0.1 });
    expect(await failure({ max_runtime_ms: 100 })).toMatchObject({ code: "timed-out" });
  });
});

test.runIf(process.platform === "linux")(
  "peak memory is summed over all processes, and measured separately for each job",
  async () => {
    const hold = written(
      "b = Buffer.alloc(1e8, 1); console.log(); process.stdin.resume(); setTimeout(() => {}, 6e5)",
    );
    const [held, seen] = [join(root, "held"), join(root, "seen")];
    const { sample } = MemoryMeter.prototype;
    async function watched(this: MemoryMeter) {
      const isHeld = existsSync(held);
      const sampled = await sample.call(this);
      if (isHeld) writeFileSync(seen, "");
      return sampled;
    }
    const spy = vi.spyOn(MemoryMeter.prototype, "sample").mockImplementation(watched);
    onTestFinished(() => spy.mockRestore());
    // Start two memory-hungry processes, one of them outside the process group. Both stay alive until the
    // pool has taken a complete memory sample.
    const pause = `touch "${held}"; until [ -e "${seen}" ]; do sleep 0.05; done`;
    const both = `mkfifo p; "$0" "$1" > p & a=$!; setsid "$0" "$1" > p & head -n 2 p; ${pause}; kill $a $!; wait`;
    const script = `while read -r size output; do [ $size = small ] || { ${both}; }; sleep 0.1; echo r > "$output"; echo {}; done`;
    const { prove } = serve({ run: ["sh", "-c", script, process.execPath, hold], job: "{task_id} {output}" });
    const peak = async (taskId: string) => (await prove({ task_id: taskId })).measured?.peak_memory_bytes;
    expect(await peak("large")).toSatisfy((bytes: number) => bytes > 2e8 && bytes < 4e8);
    expect(await peak("small")).toBeLessThan(2e7);
  },
);

test("a result finished while the pool was frozen is accepted, even if the time limit has since passed", async () => {
  const [began, goesOn, done] = ["began", "goes-on", "done"].map((name) => join(root, name)) as [
    string,
    string,
    string,
  ];
  const script = 'touch "$1"; until [ -e "$2" ]; do sleep 0.02; done; printf whole > "$0"; touch "$3"';
  const { prover } = serve({ run: ["sh", "-c", script, "{output}", began, goesOn, done] });
  const since = performance.now();
  let frozenAt: number | undefined;
  const proved = prover.prove({
    ...{ circuit: "c", task_id: "t", input: {} },
    // Compute the limit on each read, so that it expires 100 ms into the freeze no matter how long the
    // command takes to start.
    get max_runtime_ms() {
      return (frozenAt ?? performance.now()) - since + 100;
    },
  });
  await expect.poll(() => existsSync(began), { timeout: 30_000 }).toBe(true);
  frozenAt = performance.now();
  writeFileSync(goesOn, "");
  const thawsAt = frozenAt + (frozenAt - since) + 1_500;
  while (!existsSync(done) || performance.now() < thawsAt)
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  expect(readFileSync((await proved).output ?? "", "utf8")).toBe("whole");
});

test("the pool takes no tasks if a script next to the provers file is referenced without {folder}", async () => {
  written("", "prove.sh");
  const { prover, logged } = serve({ run: ["sh", "prove.sh"] });
  expect(logged).toEqual([expect.stringContaining('"{folder}/prove.sh"')]);
  expect(await prover.findProblems()).toEqual([{ circuit: "c", reason: logged[0] }]);
  const mention = serve({ run: ["echo", "prove.sh"] });
  expect([mention.logged.length, await mention.prover.findProblems()]).toEqual([1, []]);
  expect(serve({ run: ["sh", "{folder}/prove.sh"] }).logged).toEqual([]);
});

test("no task is taken while an interpreter's script is missing", async () => {
  const { prover } = serve({ run: ["sh", "-u", "{folder}/later.sh", "/nowhere/out.sh"] });
  expect(await prover.findProblems()).toEqual([
    { circuit: "c", reason: expect.stringMatching(/its script .*later\.sh is missing/) },
  ]);
  written("", "later.sh");
  expect(await prover.findProblems()).toEqual([]);
});
