/**
 * Tests programs that keep running between proofs, using a real prover and scripts that fail partway through.
 */
import { randomUUID } from "node:crypto";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { groth16 } from "snarkjs";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { type ArtifactCache, openArtifactCache } from "../../../worker-sim/artifacts/cache.ts";
import { type CommandProver, createCommandProver } from "../../../worker-sim/commands/command-prover.ts";
import type { Command } from "../../../worker-sim/commands/provers-file.ts";
import { createProver } from "../../../worker-sim/prover/thread-prover.ts";
import { type FileServer, startFileServer } from "../artifacts/file-server.ts";
import { preimageJob, registerPreimage, verifying_key } from "../registered.ts";
import { startSnarkjs } from "../snarkjs.ts";
import { remainingProcesses } from "./processes.ts";

/** A prover that reads commands from stdin in icicle-snark's format. */
const REPL = `
  import { createInterface } from "node:readline";
  import { groth16 } from ${JSON.stringify(import.meta.resolve("snarkjs"))};
  import { writeFileSync } from "node:fs";
  process.stdout.write("> ");
  for await (const line of createInterface({ input: process.stdin })) {
    const [, , witness, , zkey, , proof, , output] = line.split(" ");
    const proved = await groth16.prove(zkey, witness);
    writeFileSync(proof, JSON.stringify(proved.proof));
    writeFileSync(output, JSON.stringify(proved.publicSignals));
    console.error("proved by " + process.pid);
    process.stdout.write("COMMAND_COMPLETED\\n> ");
  }`;

const root = mkdtempSync(join(tmpdir(), "troika-resident-"));
let server: FileServer;
let cache: ArtifactCache;
let threads: ReturnType<typeof createProver>;
let prover: CommandProver;

beforeAll(async () => {
  await startSnarkjs();
  server = await startFileServer();
  cache = await openArtifactCache({
    directory: join(root, "cache"),
    bytes_max: 1e9,
    rules: { hosts: {}, loopback: true },
  });
  threads = createProver({ threads: 1, cache });
});
afterEach(() => prover.close());
afterAll(async () => {
  await threads.close();
  await cache.close();
  await server.close();
  rmSync(root, { recursive: true, force: true });
});

function serve(commands: Readonly<Record<string, Pick<Command, "run"> & Partial<Command>>>): void {
  const limits = { grace_s: 1, disk_gb: 0.02 };
  const complete = Object.entries(commands).map(([name, command]) => [name, { ...limits, ...command }]);
  const group = { name: "age-v1", commands: Object.fromEntries(complete) };
  prover = createCommandProver({ group, cache, threads, env: process.env });
}

/**
 * Builds a command that runs `text` for each input line, which is in `$line`. `$0` is a marker for finding
 * the process.
 */
function script(text: string, mark: string): readonly string[] {
  return ["/bin/sh", "-c", `while read -r line; do ${text}; done`, mark];
}

/**
 * Registers a RISC Zero circuit. The prover doesn't verify these proofs, so tests see exactly what the script
 * wrote.
 */
function add(name: string): void {
  const circuit = { name, source: "registered", vk_hash: "", system: "risc0" } as const;
  prover.add({ ...circuit, signals: [], artifacts: {} });
}

async function output(circuit: string, more: object = {}) {
  const { proof } = await prover.prove({ circuit, task_id: "task-1", input: { n: 1 }, ...more });
  return proof as { readonly seal: string; readonly journal: string };
}

const RESPONSE = `echo "{\\"seal\\":\\"$$\\",\\"journal\\":\\"$line\\"}"`;

test("a long-running prover works with icicle-snark's command format", async () => {
  const file = join(root, "repl.mjs");
  writeFileSync(file, REPL);
  const job = "prove --witness {witness} --zkey {zkey} --proof {proof} --public {public}";
  serve({ "age-v1": { run: [process.execPath, file], job, done: "COMMAND_COMPLETED" } });
  prover.add(registerPreimage(server, "age-v1"));
  const { job: lease, public_inputs } = preimageJob("age-v1");
  let processes: readonly number[] = [];
  for (let proof = 0; proof < 2; proof++) {
    const proved = await prover.prove(lease);
    expect(proved.public_inputs).toEqual(public_inputs);
    expect(await groth16.verify(verifying_key, proved.public_inputs, proved.proof)).toBe(true);
    // Expect two processes: the guard and the program.
    const found = remainingProcesses(file);
    expect(found).toHaveLength(2);
    if (proof > 0) expect(found).toEqual(processes);
    processes = found;
  }
  await prover.close();
  expect(remainingProcesses(file)).toEqual([]);
});

test.runIf(process.platform === "linux")(
  "a program that fails, exits or times out costs one attempt, and the next proof still works",
  async () => {
    const mark = `troika-test-${randomUUID()}`;
    const text = `
      case "$line" in
        refuse*) echo '{"error":"no such leaf","exit":65}' ;;
        nonsense*) echo '{"ok":true}' ;;
        end*) echo 'out of luck' >&2; exit 3 ;;
        sleep*) sleep 600 ;;
        *) ${RESPONSE} ;;
      esac`;
    serve({ "age-v1": { run: [...script(text, mark)], job: "{task_id}" } });
    add("age-v1");
    const first = await output("age-v1");
    expect(first.journal).toBe("task-1");
    const failure = (taskId: string, more: object = {}) =>
      expect(output("age-v1", { task_id: taskId, ...more })).rejects;
    await failure("refuse").toMatchObject({ code: "invalid-input", message: "no such leaf" });
    expect((await output("age-v1")).seal).toBe(first.seal);
    await failure("nonsense").toMatchObject({ code: "no-proof" });
    // The program must be restarted, because its real response could still arrive after the garbage.
    expect((await output("age-v1")).seal).not.toBe(first.seal);
    await failure("end").toMatchObject({ code: "exit-3", message: "out of luck" });
    const second = await output("age-v1");
    expect(second.seal).not.toBe(first.seal);
    await failure("sleep", { max_runtime_ms: 1_000 }).toMatchObject({ code: "timed-out" });
    expect(remainingProcesses(mark)).toEqual([]);
    expect((await output("age-v1")).seal).not.toBe(second.seal);
    prover.remove("age-v1");
    await prover.close();
    expect(remainingProcesses(mark)).toEqual([]);
    expect(readdirSync(cache.scratch).filter((name) => /^(proof|program)-/.test(name))).toEqual([]);
  },
);

test.runIf(process.platform === "linux")(
  "long-running programs that share a GPU never run at the same time",
  async () => {
    const gpus = [`GPU-${randomUUID()}`];
    const marks = [`troika-test-${randomUUID()}`, `troika-test-${randomUUID()}`] as const;
    const command = (mark: string) => ({
      run: [...script(RESPONSE, mark)],
      job: "prove",
      gpus,
    });
    serve({ "age-v1": command(marks[0]), "age-v2": command(marks[1]) });
    add("age-v1");
    add("age-v2");
    for (const [circuit, own, other] of [
      ["age-v1", marks[0], marks[1]],
      ["age-v2", marks[1], marks[0]],
    ] as const) {
      await output(circuit);
      expect(remainingProcesses(own)).not.toEqual([]);
      expect(remainingProcesses(other)).toEqual([]);
    }
  },
);
