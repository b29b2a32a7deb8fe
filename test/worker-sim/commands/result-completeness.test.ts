/**
 * Tests provers that appear to be done before they are. The pool must either deliver the complete result or
 * fail the attempt.
 */
import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import type { CommandProver } from "../../../worker-sim/commands/command-prover.ts";
import { eventually } from "../../support/eventually.ts";
import { remainingProcesses } from "./processes.ts";
import { scriptedProvers, TASK } from "./scripted-provers.ts";

const { root, serve } = scriptedProvers();

const command = (script: string, more = {}, mark = "bash") =>
  serve({ run: ["bash", "-c", script, mark, "{output}"], ...more });
/**
 * Creates a long-running program that runs the script for each job, with the output path in `$out` and the
 * task ID in `$id`.
 */
const program = (script: string, more = {}) =>
  serve({
    run: ["bash", "-c", `while read -r out id; do ${script}; done`],
    job: "{output} {task_id}",
    ...more,
  });

async function resultOf(prover: CommandProver, taskId = "task-1"): Promise<string> {
  return readFileSync((await prover.prove({ ...TASK, task_id: taskId })).output ?? "", "utf8");
}

describe.runIf(process.platform === "linux").concurrent("commands that exit with code 0", () => {
  test.each([
    ["has the file open", "sleep 600"],
    ["has left the process group", "setsid sleep 600"],
    ["has an empty environment", "env -i sleep 600"],
  ])("the attempt fails if a background writer %s", async (_, writer) => {
    const script = `exec 3> "$1"; printf half >&3; ${writer} & sleep 0.1`;
    await expect(resultOf(command(script))).rejects.toThrow("still open for writing");
  });

  test("the attempt fails if a file in a result directory is still open", async () => {
    const script = 'mkdir -p "$1/a"; exec 3> "$1/a/b"; printf w >&3; sleep 600 &';
    await expect(command(script).prove(TASK)).rejects.toThrow("still open for writing");
  });

  test("a result printed through a slow pipe is read in full", async () => {
    const run = ["bash", "-c", `echo '{"seal":"0x01","journal":"0x"}' > >(sleep 1; cat)`];
    const { proof } = await serve({ run }, { system: "risc0" }).prove(TASK);
    expect(proof).toMatchObject({ seal: "0x01" });
  });

  test.each([0, 3_600])(
    "with a check, the pool doesn't wait for a daemon that only reads the result (grace_s: %i)",
    async (graceS) => {
      const mark = `troika-test-${randomUUID()}`;
      const script = 'printf whole > "$1"; (exec -a "$0" sleep 600 < "$1") &';
      expect(await resultOf(command(script, { grace_s: graceS, check: ["true"] }, mark))).toBe("whole");
      expect(remainingProcesses(mark)).toEqual([]);
    },
  );

  test("the attempt fails if the command exited only because its guard process received SIGTERM", async () => {
    const script = `trap 'exit 0' TERM; printf half > "$1"; kill $PPID; sleep 600 & wait`;
    await expect(resultOf(command(script))).rejects.toMatchObject({
      code: "killed-SIGTERM",
      fault: "transient",
    });
  });
});

describe.runIf(process.platform === "linux").concurrent("long-running programs", () => {
  test("the pool still reads the real response after an unrecognized JSON line", async () => {
    const prover = program(
      `{ printf w; echo '{"step":1}' >&2; sleep 1; printf hole; } 2>&1 > "$out"; echo "$id"`,
    );
    await expect(resultOf(prover, '{"error":"no leaf"}')).rejects.toThrow("no leaf");
    expect(await resultOf(prover, "{}")).toBe("whole");
  });

  test("a crash after an unrecognized JSON line fails the attempt", async () => {
    const prover = program(`exec 3> "$out"; printf half >&3; echo '{"step":1}'; sleep 0.2; kill -KILL $$`);
    await expect(resultOf(prover)).rejects.toMatchObject({ code: "killed-SIGKILL" });
  });

  test.each([
    ["{}", {}],
    ["DONE", { done: "DONE" }],
  ])(
    "the attempt fails if a child is still writing when the program responds with %s",
    async (response, more) => {
      const prover = program(`exec 3> "$out"; printf w >&3; sleep 600 & exec 3>&-; echo $id`, more);
      await expect(resultOf(prover, response)).rejects.toThrow("still open for writing");
    },
  );

  test("the attempt fails if an orphaned process writes the result after the response", async () => {
    const prover = program(`({ sleep 1; printf half > "$out"; sleep 600; } &); echo {}`);
    await expect(resultOf(prover)).rejects.toMatchObject({ code: "no-proof" });
  });

  test.each([
    ["after its second response", `printf $id > "$out"; echo {}; if ((++n == 2)); then sleep 1; exit; fi`],
    ["immediately after each response", `printf $id > "$out"; echo {}; exit`],
    [
      "in its third job",
      `if ((++n == 3)); then printf half > "$out"; exit; fi; printf $id >> "$out"; echo {}`,
    ],
  ])("no task fails if the program exits with code 0 %s", async (_, script) => {
    const prover = program(script);
    for (const taskId of ["a", "b", "c", "d"]) expect(await resultOf(prover, taskId)).toBe(taskId);
  });

  test("a job is retried only once if the program exits with code 0 without responding", async () => {
    const starts = join(root, randomUUID());
    const prover = program(
      `if [ $id = bad ]; then echo >> ${starts}; exit; fi; printf $id > "$out"; echo {}`,
    );
    await resultOf(prover);
    await expect(resultOf(prover, "bad")).rejects.toMatchObject({ code: "no-proof" });
    expect(readFileSync(starts, "utf8")).toBe("\n\n");
  });

  test.each([
    ["on several lines", `printf '{\\n  "error": "no leaf",\\n  "exit": 65\\n}\\n'`],
    ["without a trailing newline before exiting", `printf '{"error":"no leaf","exit":65}'; exit`],
  ])("an error response is recognized when the program prints it %s", async (_, response) => {
    const failure = { code: "invalid-input", message: "no leaf" };
    await expect(resultOf(program(`printf half > "$out"; ${response}`))).rejects.toMatchObject(failure);
  });

  test("a log line with a lone opening brace doesn't hide the response that follows", async () => {
    expect(await resultOf(program(`echo {; printf whole > "$out"; echo {}`))).toBe("whole");
  });

  test("a multi-megabyte output line fails only the current attempt", async () => {
    const long = `printf '{"error":"'; head -c 5000000 /dev/zero | tr '\\0' x; echo '"}'`;
    const prover = program(`printf whole > "$out"; if [ $id = long ]; then ${long}; else echo {}; fi`);
    const failure = { code: "exit-1", fault: "task", message: expect.stringContaining("a line of more") };
    await expect(resultOf(prover, "long")).rejects.toMatchObject(failure);
    expect(await resultOf(prover)).toBe("whole");
  });

  test.each([
    ["can't complete a task by exiting silently", ""],
    ["can't complete a task by logging and exiting", `echo '{"step":1}'; sleep 1;`],
  ])("%s", async (_, log) => {
    const cut = `exec 3> "$out"; ${log} printf half >&3; exit`;
    const prover = program(`if [ $id = cut ]; then ${cut}; fi; printf whole > "$out"; echo {}`);
    await resultOf(prover);
    // Run the bad job twice. The first run reaches the existing process and is retried after a restart. The
    // second starts in a fresh process.
    for (let job = 0; job < 2; job++)
      await expect(resultOf(prover, "cut")).rejects.toMatchObject({ code: "no-proof" });
  });

  test("a partial result is rejected if a program that normally responds logs a line and exits immediately", async () => {
    const cut = `exec 3> "$out"; printf half >&3; echo '{"step":1}'; exit`;
    const prover = program(`if [ $id = cut ]; then ${cut}; fi; printf whole > "$out"; echo {}`);
    await resultOf(prover);
    await expect(resultOf(prover, "cut")).rejects.toMatchObject({ code: "no-proof" });
  });

  const TRACEBACK =
    'Traceback (most recent call last):\n  File "a.py", line 1\n    run()\n  File "b.py", line 2\n    check()\n';
  const CHAINED = `${TRACEBACK}CalledProcessError: 1\n\nDuring handling of the above exception, another exception occurred:\n\n`;
  const NO_MEMORY = "CUDA error: out of memory\nThe error may be reported late.\nSet a flag to debug it.\n";
  const PANIC = "thread 'main' panicked at src/main.rs:3:5:\nit failed\n";
  test.each([
    ["a child's final output", "machine", NO_MEMORY, "it failed"],
    ["OOM before tracebacks", "machine", `${NO_MEMORY}${CHAINED}${CHAINED}${TRACEBACK}Error: a\nb\n`, "a"],
    ["an unfinished line before a traceback", "machine", `out of memory${TRACEBACK}Error: a\n`, "a"],
    ["OOM before the reported panic", "machine", NO_MEMORY + PANIC, "panic: it failed"],
    ["OOM before a child's panic", "task", NO_MEMORY + PANIC, "exit status 101"],
    ["OOM early in the log", "task", `${NO_MEMORY}${TRACEBACK}Error: a\n${"step\n".repeat(30)}`, "a"],
    ["the code in a traceback", "task", `${TRACEBACK}    unless_out_of_memory()\nError: a\n`, "a"],
    ["OOM alongside a guest panic", "task", NO_MEMORY, "Guest panicked: no leaf"],
    ["OOM after a long log", "machine", "step\n".repeat(100_000) + NO_MEMORY, "it failed"],
  ])("given %s on stderr, an error response is blamed on the %s", async (_, fault, stderr, error) => {
    const file = join(root, randomUUID());
    writeFileSync(file, stderr);
    const prover = program(`cat ${file} >&2; printf '%s\\n' "$id"`);
    const response = JSON.stringify({ error, exit: 1 });
    await expect(resultOf(prover, response)).rejects.toMatchObject({ fault, message: error });
  });

  test("a program that exits between jobs leaves no processes behind", async () => {
    const mark = `troika-test-${randomUUID()}`;
    const script = `(exec -a ${mark} sleep 600) & printf whole > "$out"; echo {}; exit`;
    await resultOf(program(script, { check: ["true"] }));
    await eventually("its daemon has ended", () => remainingProcesses(mark).length === 0);
  });
});
