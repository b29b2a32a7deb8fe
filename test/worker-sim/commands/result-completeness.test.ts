/**
 * Tests provers that appear to be done before they are. The pool must either deliver the complete result or
 * fail the attempt.
 */
import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import type { CommandProver } from "../../../worker-sim/commands/command-prover.ts";
import { eventually } from "../../support/eventually.ts";
import { remainingProcesses } from "./processes.ts";
import { scriptedProvers, TASK } from "./scripted-provers.ts";

const { root, serve } = scriptedProvers();
const NOT_STRICT = expect.stringContaining('neither "strict" nor "check"');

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
    ["has the file open", '{ head -c 1; sleep 1; cat; } > "$1"'],
    ["is the second command in a pipeline", '{ head -c 1; sleep 1; cat; } | cat > "$1"'],
    ["has not opened the file yet", 'sleep 1; cat > "$1"'],
    ["has left the process group", `setsid sh -c 'head -c 1; sleep 1; cat' > "$1"`],
    ["has an empty environment", `exec env -i sh -c 'head -c 1; sleep 1; cat' > "$1"`],
  ])("the pool waits for a background writer that %s", async (_, writer) => {
    const script = `{ printf w; sleep 0.1; printf hole; } > >(${writer})`;
    expect(await resultOf(command(script))).toBe("whole");
  });

  test("the pool waits for a result that is being compressed in the background", async () => {
    const { output = "" } = await command('seq 300000 > >(gzip -9 > "$1")').prove(TASK);
    expect(gunzipSync(readFileSync(output)).toString()).toMatch(/^1\n.*\n300000\n$/s);
  });

  test("a result directory is delivered only after its last file is closed", async () => {
    const script = 'mkdir -p "$1/a"; exec 3> "$1/a/b"; printf w >&3; { sleep 1; printf hole >&3; } &';
    const { output = "" } = await command(script).prove(TASK);
    expect(readFileSync(join(output, "a/b"), "utf8")).toBe("whole");
  });

  test("a result printed through a slow pipe is read in full", async () => {
    const run = ["bash", "-c", `echo '{"seal":"0x01","journal":"0x"}' > >(sleep 1; cat)`];
    const { proof } = await serve({ run }, { system: "risc0" }).prove(TASK);
    expect(proof).toMatchObject({ seal: "0x01" });
  });

  test.each([0, 3_600])(
    "the pool doesn't wait for a daemon that only reads the result (grace_s: %i)",
    async (graceS) => {
      const mark = `troika-test-${randomUUID()}`;
      const script = 'printf whole > "$1"; (exec -a "$0" sleep 600 < "$1") &';
      expect(await resultOf(command(script, { grace_s: graceS }, mark))).toBe("whole");
      expect(remainingProcesses(mark)).toEqual([]);
    },
  );

  test("the attempt fails if a process is still writing the result after grace_s", async () => {
    const script = 'exec 3> "$1"; printf half >&3; sleep 600 &';
    await expect(resultOf(command(script, { grace_s: 0.3 }))).rejects.toThrow("still writing");
  });

  test("the attempt fails if a leftover process modifies the result while being terminated", async () => {
    const daemon = `trap 'printf mo >> "$1"; exit' TERM; touch ready; sleep 600 & wait`;
    const script = `printf half > "$1"; (${daemon}) & until [ -e ready ]; do sleep 0.02; done`;
    await expect(resultOf(command(script))).rejects.toThrow("still writing");
  });

  test("the attempt fails if the command exited only because its guard process received SIGTERM", async () => {
    const script = `trap 'exit 0' TERM; printf half > "$1"; kill $PPID; sleep 600 & wait`;
    await expect(resultOf(command(script))).rejects.toMatchObject({
      code: "killed-SIGTERM",
      fault: "transient",
    });
  });
});

describe.runIf(process.platform === "linux").concurrent("long-running programs", () => {
  test("error responses are recognized in the JSON conventions of various languages", async () => {
    const prover = program(`printf half > "$out"; printf '%s\\n' "$id"`);
    for (const [response, code, message] of [
      ['{"Error":"no leaf","Exit":1}', "exit-1", "no leaf"],
      ['{"Error":"no leaf","Exit":65}', "invalid-input", "no leaf"],
      ['{"Err":"no leaf"}', "exit-1", "no leaf"],
      ['{"Err":{}}', "exit-1", "{}"],
      ['{"errors":["no leaf"]}', "exit-1", "no leaf"],
      ['{"EXCEPTION":"no leaf"}', "exit-1", "no leaf"],
      ['{"status":"error","msg":"no leaf"}', "exit-1", "no leaf"],
      ['{"Status":"FAILED"}', "exit-1", "FAILED"],
      ['{"ExitCode":1}', "exit-1", "exitcode"],
      ['{"exit_code":65}', "exit-1", "65"],
      ['{"returncode":-9}', "killed-SIGKILL", "returncode"],
      ['{"OK":false}', "exit-1", "false"],
      ['{"ok":0}', "exit-1", "0"],
      ['{"success":"False"}', "exit-1", "False"],
      ['{"status":"failure"}', "exit-1", "failure"],
      ["{'status': 'failed'}", "exit-1", "failed"],
    ] as const) {
      const failure = { code, message: expect.stringContaining(message) };
      await expect(resultOf(prover, response), response).rejects.toMatchObject(failure);
    }
  });

  test("empty error fields and logged warnings don't fail the attempt", async () => {
    const log = `echo '{"level":"warn","err":"slow","status":"failed"}'`;
    const prover = program(`${log}; printf whole > "$out"; printf '%s\\n' "$id"`);
    for (const response of [
      '{"Error":"","Exit":0}',
      '{"Ok":null}',
      '{"errors":[],"status":"ok"}',
      '{"ok":true,"exit_code":10}',
      '{"ExitCode":0}',
      '{"took":3}',
    ])
      expect(await resultOf(prover, response)).toBe("whole");
  });

  test("the pool still reads the real response after an unrecognized JSON line", async () => {
    const prover = program(
      `{ printf w; echo '{"step":1}' >&2; sleep 1; printf hole; } 2>&1 > "$out"; echo "$id"`,
    );
    await expect(resultOf(prover, '{"error":"no leaf"}')).rejects.toThrow("no leaf");
    expect(await resultOf(prover, "{}")).toBe("whole");
  });

  test("a program is stopped if it prints an unrecognized line and never closes its result", async () => {
    const slow = `exec 3> "$out"; printf half >&3; echo '{"step":1}'; sleep 600`;
    const prover = program(`if [ $id = slow ]; then ${slow}; fi; printf whole > "$out"; echo {}`, {
      grace_s: 0.3,
    });
    await expect(resultOf(prover, "slow")).rejects.toThrow("still writing");
    expect(await resultOf(prover, "next")).toBe("whole");
  });

  test("a late response to one job doesn't complete the next job", async () => {
    const late = `printf whole > "$out"; echo '{"step":1}'; read -r out id; echo {}`;
    const prover = program(`${late}; sleep 1; printf whole > "$out"; echo {}`);
    expect([await resultOf(prover), await resultOf(prover)]).toEqual(["whole", "whole"]);
  });

  test("a crash after an unrecognized JSON line fails the attempt", async () => {
    const prover = program(`exec 3> "$out"; printf half >&3; echo '{"step":1}'; sleep 0.2; kill -KILL $$`);
    await expect(resultOf(prover)).rejects.toMatchObject({ code: "killed-SIGKILL" });
  });

  test.each([
    ["{}", {}],
    ["DONE", { done: "DONE" }],
  ])("the pool waits for a background writer after the program responds with %s", async (response, more) => {
    const prover = program(
      `exec 3> "$out"; printf w >&3; { sleep 1; printf hole >&3; } & exec 3>&-; echo $id`,
      more,
    );
    expect(await resultOf(prover, response)).toBe("whole");
  });

  test("the pool waits for an orphaned writer that hasn't opened the result file yet", async () => {
    const prover = program(`({ sleep 1; printf whole > "$out"; } &); echo {}`);
    expect([await resultOf(prover), await resultOf(prover)]).toEqual(["whole", "whole"]);
  });

  test("a program that never closes its result is asked to exit, so that it flushes the remaining data", async () => {
    const script = `trap 'printf hole >&3' EXIT; exec 3> "$out"; printf w >&3; echo {}`;
    const prover = program(script, { grace_s: 1 });
    expect([await resultOf(prover), await resultOf(prover)]).toEqual(["whole", "whole"]);
    expect(prover.logged).toEqual([NOT_STRICT, expect.stringContaining("without closing its result")]);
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

  test("a program that exits instead of responding still delivers its result, with a warning", async () => {
    const prover = program(`printf $id > "$out"; exit`);
    expect([await resultOf(prover, "a"), await resultOf(prover, "b")]).toEqual(["a", "b"]);
    expect(prover.logged).toEqual([NOT_STRICT, expect.stringContaining("without responding")]);
  });

  test("a program that logs JSON and exits instead of responding still delivers its result", async () => {
    const prover = program(`exec 3> "$out"; echo '{"step":1}'; sleep 0.2; printf $id >&3; exit`);
    expect([await resultOf(prover, "a"), await resultOf(prover, "b")]).toEqual(["a", "b"]);
  });

  test.each([
    ["can't complete a task by exiting silently once the prover is known to respond", ""],
    [
      "can't complete a task by logging and exiting once the prover is known to respond",
      `echo '{"step":1}'; sleep 1;`,
    ],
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
    await resultOf(program(`(exec -a ${mark} sleep 600) & printf whole > "$out"; echo {}; exit`));
    await eventually("its daemon has ended", () => remainingProcesses(mark).length === 0);
  });
});
