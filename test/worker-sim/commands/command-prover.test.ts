/**
 * Tests external prover commands, using a real prover and scripts that fail in every way that a program can.
 */
import { createHash, randomBytes, randomUUID } from "node:crypto";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { groth16 } from "snarkjs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type ArtifactCache, openArtifactCache } from "../../../worker-sim/artifacts/cache.ts";
import { type CommandProver, createCommandProver } from "../../../worker-sim/commands/command-prover.ts";
import type { Command } from "../../../worker-sim/commands/provers-file.ts";
import type { ProverError } from "../../../worker-sim/failures/prover-error.ts";
import { createProver } from "../../../worker-sim/prover/thread-prover.ts";
import { eventually } from "../../support/eventually.ts";
import { type FileServer, startFileServer } from "../artifacts/file-server.ts";
import { preimageJob, registerPreimage, verifying_key } from "../registered.ts";
import { startSnarkjs } from "../snarkjs.ts";
import { remainingProcesses } from "./processes.ts";

const SNARKJS = fileURLToPath(new URL("../../../node_modules/snarkjs/build/cli.cjs", import.meta.url));
/** The arguments of rapidsnark. */
const FOUR_FILES = ["{zkey}", "{witness}", "{proof}", "{public}"];

const root = mkdtempSync(join(tmpdir(), "troika-commands-"));
const provers: CommandProver[] = [];
let server: FileServer;
let cache: ArtifactCache;
let threads: ReturnType<typeof createProver>;

beforeAll(async () => {
  await startSnarkjs();
  server = await startFileServer();
  const rules = { hosts: {}, loopback: true };
  cache = await openArtifactCache({ directory: join(root, "cache"), bytes_max: 1e9, rules });
  threads = createProver({ threads: 1, cache });
});
afterAll(async () => {
  for (const prover of provers) await prover.close();
  await threads.close();
  await cache.close();
  await server.close();
  rmSync(root, { recursive: true, force: true });
});

function proverOf(run: readonly string[], more: Partial<Command> = {}): CommandProver {
  const command: Command = { run: [...run], grace_s: 1, disk_gb: 0.02, ...more };
  const group = { name: "age-v1", commands: { "age-v1": command } };
  const prover = createCommandProver({ group, cache, threads, env: process.env });
  prover.add(registerPreimage(server, "age-v1"));
  provers.push(prover);
  return prover;
}

/** Creates a prover that runs a shell script. `$0` is a unique marker for finding any leftover processes. */
function script(text: string, more: Partial<Command> = {}) {
  const mark = `troika-test-${randomUUID()}`;
  return { mark, prover: proverOf(["/bin/sh", "-c", text, mark, "{zkey}", "{proof}"], more) };
}

const proofDirectories = () => readdirSync(cache.scratch).filter((name) => name.startsWith("proof-"));

const { job, public_inputs } = preimageJob("age-v1");

describe("a registered circuit", () => {
  test("is proved by snarkjs in the pool's threads", async () => {
    threads.add(registerPreimage(server, "age-v1"));
    const proved = await threads.prove(job);
    expect(proved.public_inputs).toEqual(public_inputs);
    expect(await groth16.verify(verifying_key, proved.public_inputs, proved.proof)).toBe(true);
    const wrong = threads.prove({ ...job, input: { preimage: ["1"] } });
    await expect(wrong).rejects.toMatchObject({ code: "invalid-input", retryable: false });
    const unknown = threads.prove({ ...job, input: { preimage: ["7", "8"], digest: "1" } });
    await expect(unknown).rejects.toThrow('has no input "digest"');
  });

  test("is proved by a program that takes rapidsnark's arguments", async () => {
    const prover = proverOf([process.execPath, SNARKJS, "groth16", "prove", ...FOUR_FILES]);
    const proved = await prover.prove(job);
    expect(proved.public_inputs).toEqual(public_inputs);
    expect(await groth16.verify(verifying_key, proved.public_inputs, proved.proof)).toBe(true);
    expect(proofDirectories()).toEqual([]);
  });

  test("is proved by a program that reads input.json and writes one object to stdout", async () => {
    const shares: number[] = [];
    const { prover } = script(`
      printf 'progress 0.4\\nloading\\nprogress 7\\nprogress 1\\n' >&2
      echo "{\\"proof\\":{\\"input\\":$(cat input.json),\\"task\\":\\"$TROIKA_TASK_ID $TROIKA_CIRCUIT $TROIKA_ATTEMPT\\"},"
      echo "\\"public\\":[\\"$(ls -A | tr '\\n' ' ')\\"]}"`);
    const proved = await prover.prove({ ...job, attempt: 3 }, { onProgress: (share) => shares.push(share) });
    expect(proved.proof).toEqual({
      input: { preimage: ["7", "8"], context: "12345" },
      task: `${job.task_id} age-v1 3`,
    });
    expect(proved.public_inputs).toEqual(["input.json "]);
    expect(shares).toEqual([0.4, 1]);
  });
});

describe.runIf(process.platform === "linux")("failed commands", () => {
  const fork = "sleep 600 & setsid sleep 600 &";
  test.each<[string, string, string, string | RegExp, Partial<Command>]>([
    ["exit code 65", "echo no proof exists >&2; exit 65", "invalid-input", /^no proof exists$/, {}],
    ["another exit code", `${fork} echo 'out of luck' >&2; exit 3`, "exit-3", /^out of luck$/, {}],
    [
      "a long stderr",
      "yes 0123456789abcde | head -c 9000 >&2; echo end >&2; exit 1",
      "exit-1",
      /^[0-9a-e\n]{1900,}end$/,
      {},
    ],
    ["a signal", "kill -KILL $$", "killed-SIGKILL", "killed by SIGKILL", {}],
    ["a crash", "kill -SEGV $$", "killed-SIGSEGV", "killed by SIGSEGV", {}],
    ["no output", "true", "no-proof", "stdout has no JSON object", {}],
    ["nonsense in files", 'echo "[1" > "$2"', "no-proof", "proof.json is not JSON", {}],
    ["a huge result", 'head -c 5000000 /dev/zero > "$2"', "no-proof", "is larger than", {}],
    ["a huge stdout", "head -c 9000000 /dev/zero", "no-proof", "stdout has no JSON object", {}],
    [
      "a full disk",
      `${fork} head -c 40000000 /dev/zero > big; sleep 600`,
      "disk-limit",
      "more than 0.02 GB",
      {},
    ],
  ])("a command that fails with %s is reported and cleaned up", async (_, text, code, message, more) => {
    const { prover, mark } = script(text, more);
    const error: ProverError = await prover.prove(job).then(
      () => Promise.reject(new Error("it proved")),
      (reason) => reason,
    );
    expect(error).toMatchObject({ code, retryable: code !== "invalid-input" });
    expect(error.message).toMatch(message);
    expect(Buffer.byteLength(error.message)).toBeLessThanOrEqual(2_000);
    expect(remainingProcesses(mark)).toEqual([]);
    expect(proofDirectories()).toEqual([]);
  });

  test("the error for a missing program says to correct the run field", async () => {
    const proving = proverOf(["/nowhere/rapidsnark"]).prove(job);
    await expect(proving).rejects.toThrow(/\/nowhere\/rapidsnark could not be started: .* Correct "run"/);
  });

  test.each(["python3 prove.py", "/nowhere/prove {input}"])(
    "the error for the single string %s says to list each argument separately",
    async (line) => {
      await expect(proverOf([line]).prove(job)).rejects.toThrow(
        'In "run", list the program and each argument as',
      );
    },
  );

  test("the error for a script with CRLF says to convert it", async () => {
    const file = join(root, "crlf.sh");
    writeFileSync(file, "#!/bin/sh\r\n", { mode: 0o755 });
    expect(await proverOf([file]).findProblems()).toMatchObject([
      { reason: expect.stringContaining("Save it with LF line endings.") },
    ]);
  });

  test("the error for a script that is not executable says to make it executable", async () => {
    const file = join(root, "prove.sh");
    writeFileSync(file, "#!/bin/sh\n", { mode: 0o644 });
    await expect(proverOf([file]).prove(job)).rejects.toThrow(
      `permission denied. Make it executable with \`chmod +x ${file}\`.`,
    );
  });

  test("a timeout kills all processes, even if they ignore SIGTERM or have left the process group", async () => {
    const child = "trap '' TERM; while :; do sleep 1; done";
    const { prover, mark } = script(`setsid sh -c "${child}" "$0" & ${child}`);
    await expect(prover.prove({ ...job, max_runtime_ms: 1_500 })).rejects.toMatchObject({
      code: "timed-out",
    });
    expect(remainingProcesses(mark)).toEqual([]);
  });

  test("canceling a proof sends SIGTERM first, so that the program can clean up", async () => {
    const sign = join(root, randomUUID());
    const { prover, mark } = script(
      `trap 'echo cleaned > ${sign}; exit 1' TERM; touch ${sign}; while :; do sleep 0.1; done`,
      { grace_s: 60 },
    );
    const abort = new AbortController();
    const proving = prover.prove(job, { signal: abort.signal });
    const ended = expect(proving).rejects.toMatchObject({ name: "AbortError" });
    await eventually("the command runs", () => existsSync(sign));
    abort.abort();
    await ended;
    expect(readFileSync(sign, "utf8")).toBe("cleaned\n");
    expect(remainingProcesses(mark)).toEqual([]);
  });
});

test("a GPU runs one proof at a time, and the command sees only its own GPU", async () => {
  const log = join(root, "gpus.log");
  const gpus = [`GPU-${randomUUID()}`, `GPU-${randomUUID()}`];
  const text = `echo "begin $CUDA_VISIBLE_DEVICES" >> ${log}; sleep 0.3; echo "end $CUDA_VISIBLE_DEVICES" >> ${log}; exit 1`;
  // Simulate two pools that share the GPUs of one machine.
  const pools = [script(text, { gpus }).prover, script(text, { gpus }).prover];
  expect(pools.map(({ slots }) => slots)).toEqual([2, 2]);
  await Promise.allSettled(pools.flatMap((prover) => [1, 2, 3, 4].map(() => prover.prove(job))));
  const lines = readFileSync(log, "utf8").trim().split("\n");
  for (const gpu of gpus) {
    const own = lines.filter((line) => line.endsWith(` ${gpu}`)).map((line) => line.split(" ")[0]);
    expect(own.length).toBeGreaterThanOrEqual(4);
    expect(own).toEqual(own.map((_, index) => (index % 2 === 0 ? "begin" : "end")));
  }
  expect(lines).toHaveLength(16);
});

describe("a program input given as a URL", () => {
  const content = randomBytes(100_000);
  const sha256 = createHash("sha256").update(content).digest("hex");
  const program = { name: "age-v1", source: "registered", vk_hash: "", system: "risc0" } as const;
  const prove = (run: string, url: string, hash = sha256) => {
    server.files.set("/input", content);
    const prover = proverOf(["/bin/sh", "-c", run, "prove", "{input}"]);
    prover.add({ ...program, signals: [], artifacts: {} });
    const input = { url: new URL(url, server.url).href, sha256: hash, bytes: content.length };
    return prover.prove({ ...job, input });
  };

  test("is downloaded to the command's working directory", async () => {
    const output = `{\\"seal\\":\\"$(ls -A)\\",\\"journal\\":\\"$(sha256sum < "$1")\\"}`;
    const proved = await prove(`echo "${output}"`, "/input");
    expect(proved.proof).toEqual({ seal: "input.bin", journal: `${sha256}  -` });
  });

  test.each([
    ["has expired", "/gone", "input-gone", "returned 404. Check the URL. Then submit the task again."],
    ["has another file", "/input", "input-gone", "isn't the expected file"],
    ["is in the pool's network", "https://[::ffff:127.0.0.1]:PORT/a", "files-missing", 'to "hosts"'],
  ])("cannot be used if the URL %s", async (_, url, code, message) => {
    const proving = prove("exit 1", url.replace("PORT", new URL(server.url).port), "0".repeat(64));
    await expect(proving).rejects.toMatchObject({ code, retryable: code === "files-missing" });
    await expect(proving).rejects.toThrow(message);
    // Other tokens can read the message, so it must not reveal the URL or hash.
    await expect(proving).rejects.toThrow(/^file input: (?!.*(?:0{64}|\/gone|\/input))/);
    expect(proofDirectories()).toEqual([]);
  });
});

test("adding a circuit fails if its command needs an artifact that the circuit doesn't have", () => {
  expect(() => proverOf(["prove", "{elf}"])).toThrow("needs {elf}, but the circuit was registered without");
});
