/** `circuits`: lists, registers and retires circuits. */
import { createHash } from "node:crypto";
import { copyFileSync, createReadStream, existsSync, mkdirSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { createInterface } from "node:readline/promises";
import type { Command } from "commander";
import { addresses } from "../../process/addresses.ts";
import type { Running } from "../../process/lock.ts";
import { Problem, UsageProblem } from "../../process/problem.ts";
import type { CircuitDefinition, CircuitView, RegisteredCircuit } from "../../src/api/circuits.ts";
import { reasonOf } from "../../src/client/errors.ts";
import { stateRootOf } from "../directories.ts";
import { required, type TargetFlags, withTarget } from "../flags.ts";
import { localFilesDirectory, localFileUrl } from "../local-cluster/local-files.ts";
import { readJson, readText } from "../read-json.ts";
import { publicSignals } from "./circuit-signals.ts";
import { printJson, table } from "./output.ts";
import { deltaOf, ZKEY_HEAD_BYTES } from "./proving-key.ts";
import { requireRunning, runningAt } from "./running.ts";
import { clientFor, orProblem, type Target, urlOf } from "./target.ts";

interface Common extends Target {
  readonly json: boolean;
}
export type CircuitsOptions = Common &
  (
    | { readonly action: "list" }
    | { readonly action: "remove"; readonly name: string }
    /** `file` has the body of `PUT /api/v1/circuits/{name}`. */
    | { readonly action: "define"; readonly name: string; readonly file: string }
    | {
        readonly action: "add";
        readonly name: string;
        /** File with the verifying key, as snarkjs exports it. */
        readonly key: string;
        /** URL or file. */
        readonly wasm: string;
        readonly zkey: string;
        readonly setup: string | undefined;
        /** The public input that receives the number of the task. */
        readonly context: string | undefined;
        /** File with the names of the signals. By default it is looked for near the other files. */
        readonly sym: string | undefined;
        /** Accepts that there are no names, so that no public signal is compared with the input. */
        readonly unchecked: boolean;
      }
  );
type Addition = Extract<CircuitsOptions, { readonly action: "add" }>;

const isUrl = (text: string): boolean => /^https?:\/\//.test(text);

async function readSource(source: string, take: (chunk: Uint8Array) => void): Promise<void> {
  try {
    if (!isUrl(source)) {
      for await (const chunk of createReadStream(source)) take(chunk);
      return;
    }
    const response = await fetch(source);
    if (!response.ok || response.body === null) throw new Error(`the server answered ${response.status}`);
    for await (const chunk of response.body) take(chunk);
  } catch (error) {
    throw new Problem(`${source} cannot be read: ${reasonOf(error)}.`);
  }
}

/** The cluster that can serve a file of this machine. */
function localCluster(file: string, target: Target, stateRoot: string): Running {
  const address = urlOf(target);
  const local =
    address === undefined
      ? requireRunning(stateRoot, target.replicas)
      : runningAt(stateRoot, addresses("The address", address));
  if (local !== undefined) return local;
  throw new Problem(
    `${file} is a file on this machine, and provers of the cluster at ${address} cannot download it: upload it, for example to a bucket, and give its URL.`,
  );
}

/**
 * Hashes a file that provers download. A local cluster serves a file of this machine itself. `check` gets the beginning
 * of the file.
 */
async function artifact(
  source: string,
  target: Target,
  stateRoot: string,
  check: (head: Buffer) => void = () => {},
) {
  const local = isUrl(source) ? undefined : localCluster(source, target, stateRoot);
  const hash = createHash("sha256");
  let bytes = 0;
  let head = Buffer.alloc(0);
  await readSource(source, (chunk) => {
    hash.update(chunk);
    bytes += chunk.length;
    if (head.length < ZKEY_HEAD_BYTES) head = Buffer.concat([head, chunk.subarray(0, ZKEY_HEAD_BYTES)]);
  });
  check(head);
  const sha256 = hash.digest("hex");
  if (local === undefined) return { url: source, sha256, bytes };
  const directory = localFilesDirectory(dirname(local.log_directory));
  mkdirSync(directory, { recursive: true });
  copyFileSync(source, join(directory, sha256));
  return { url: localFileUrl(local.router_url, sha256), sha256, bytes };
}

async function define(options: Addition, stateRoot: string): Promise<CircuitDefinition> {
  const { key, wasm, zkey, setup, context, unchecked } = options;
  const verifying_key = readKey(key);
  const program: Uint8Array[] = [];
  await readSource(wasm, (chunk) => program.push(chunk));
  const signals = await publicSignals({
    count: verifying_key.nPublic,
    wasm: Buffer.concat(program),
    symbols: verifying_key.nPublic === 0 ? undefined : readSymbols(options),
    context,
  });
  if (signals === undefined) {
    throw new Problem(
      `${wasm} is not the witness calculator of a circuit: circom writes it with \`--wasm\`.`,
    );
  }
  if (context !== undefined && !signals.some(({ from }) => from === "context")) {
    const inputs = signals.flatMap(({ name, from }) => (from === "input" ? [name] : []));
    const why = unchecked
      ? "with --unchecked, the public signals have no names"
      : `the public inputs are ${inputs.join(", ") || "none"}`;
    throw new Problem(`--context is "${context}", which is not a public input of the circuit: ${why}.`);
  }
  return {
    system: "groth16",
    verifying_key,
    signals,
    artifacts: {
      wasm: await artifact(wasm, options, stateRoot),
      zkey: await artifact(zkey, options, stateRoot, (head) => {
        const delta = deltaOf(head);
        if (delta === undefined) throw new Problem(`${zkey} is not a Groth16 proving key of snarkjs.`);
        if (JSON.stringify(delta) === JSON.stringify(verifying_key.vk_delta_2)) return;
        throw new Problem(
          `${key} is not the verifying key of ${zkey}: export it again with \`snarkjs zkey export verificationkey\`.`,
        );
      }),
    },
    ...(setup === undefined ? {} : { setup }),
  };
}

function readKey(file: string): Extract<CircuitDefinition, { readonly system: "groth16" }>["verifying_key"] {
  const key = readJson(file);
  if (Number.isInteger(key?.nPublic)) return key;
  throw new Problem(
    `${file} is not a verifying key: create one with \`snarkjs zkey export verificationkey\`.`,
  );
}

/**
 * The file with the names of the signals. Without names, no public signal could be compared with the input. circom writes `age.sym`
 * beside the folder `age_js` with `age.wasm`.
 *
 * @throws {Problem} if there is none, unless the user has accepted this
 */
function readSymbols({ sym, unchecked, wasm, key }: Addition): string | undefined {
  if (unchecked) return undefined;
  const name = `${basename(isUrl(wasm) ? new URL(wasm).pathname : wasm, ".wasm")}.sym`;
  const folders = [...(isUrl(wasm) ? [] : [dirname(wasm), dirname(dirname(resolve(wasm)))]), dirname(key)];
  const file = sym ?? folders.map((folder) => join(folder, name)).find((path) => existsSync(path));
  if (file !== undefined) return readText(file);
  throw new Problem(
    `The names of the public signals are missing, so proofs could not be compared with the input of their task: give the file ${name}, which circom writes with \`--sym\`, in --sym. If a prover may choose all public signals, add --unchecked.`,
  );
}

function describe({ name, vk_hash, signals = [], warnings = [] }: RegisteredCircuit): string {
  const origins = signals.map((signal) => {
    if (signal.equals !== undefined) return `${signal.name} (always ${signal.equals})`;
    return `${signal.name} (from the ${signal.from ?? "prover"})`;
  });
  return [
    `${name} is registered, with the key ${vk_hash.slice(0, 16)}.`,
    ...(origins.length === 0 ? [] : [`Public signals: ${origins.join(", ")}.`]),
    ...warnings.map((warning) => `Warning: ${warning}`),
    `Submit a task with: npm run troika -- submit ${name} @input.json`,
  ].join("\n");
}

/** Asks only a person at a terminal: a script goes on without a question. */
async function confirmed(question: string): Promise<boolean> {
  if (!process.stdin.isTTY || !process.stdout.isTTY) return true;
  const terminal = createInterface({ input: process.stdin, output: process.stdout });
  try {
    return /^y(es)?$/i.test((await terminal.question(`${question} [y/N] `)).trim());
  } finally {
    terminal.close();
  }
}

export async function circuits(stateRoot: string, options: CircuitsOptions): Promise<void> {
  const client = clientFor(options, stateRoot);
  switch (options.action) {
    case "list": {
      const items: CircuitView[] = [];
      for (let cursor: string | undefined; ; ) {
        const page = client.circuits.list(cursor === undefined ? {} : { cursor });
        const { items: more, next_cursor } = await orProblem("The circuits cannot be listed", page);
        items.push(...more);
        cursor = next_cursor;
        if (cursor === undefined) break;
      }
      if (options.json) return printJson({ items });
      const rows = items.map((circuit) => [
        circuit.name,
        circuit.source === "registered" && circuit.retired ? "retired" : circuit.source,
        circuit.vk_hash.slice(0, 16),
        circuit.description ?? "",
      ]);
      console.log(table([["CIRCUIT", "SOURCE", "KEY", "DESCRIPTION"], ...rows]));
      return;
    }
    case "remove": {
      const { name } = options;
      if (
        !(await confirmed(`${name} will take no new tasks, and its name can never be used again. Remove it?`))
      )
        throw new Problem(`${name} was not removed.`);
      await orProblem(`Circuit ${name} cannot be removed`, client.circuits.retire(name));
      if (options.json) return printJson({ name, retired: true });
      console.log(
        `${name} takes no new tasks. Its open tasks are finished, and its name cannot be used again.`,
      );
      return;
    }
    case "add":
    case "define": {
      const { name } = options;
      const definition = options.action === "add" ? await define(options, stateRoot) : readJson(options.file);
      const circuit = await orProblem(
        `Circuit ${name} cannot be registered`,
        client.circuits.put(name, definition),
      );
      if (options.json) return printJson(circuit);
      if (circuit.source === "registered") console.log(describe(circuit));
    }
  }
}

type AddFlags = TargetFlags &
  Pick<Addition, "setup" | "context" | "sym" | "unchecked"> &
  Partial<Pick<Addition, "key" | "wasm" | "zkey">>;

function add(name: string, definition: string | undefined, flags: AddFlags): Promise<void> {
  if (definition?.startsWith("@"))
    return circuits(stateRootOf(flags), { ...flags, action: "define", name, file: definition.slice(1) });
  if (definition !== undefined) throw new UsageProblem(`There is an unexpected argument "${definition}".`);
  return circuits(stateRootOf(flags), {
    ...flags,
    action: "add",
    name,
    key: required(flags.key, "flag --key with the verifying key"),
    wasm: required(flags.wasm, "flag --wasm with the URL or file of the witness calculator"),
    zkey: required(flags.zkey, "flag --zkey with the URL or file of the proving key"),
  });
}

export function circuitsCommand(command: Command): void {
  withTarget(command)
    .description("show the available circuits")
    .action((flags: TargetFlags) => circuits(stateRootOf(flags), { ...flags, action: "list" }));
  withTarget(command.command("add"))
    .description("register a circuit or program")
    .argument("<name>", "name of the circuit")
    .argument("[@file]", "its definition in JSON, instead of the flags")
    .option("--key <file>", "verification_key.json")
    .option("--wasm <url|file>", "the witness calculator")
    .option("--zkey <url|file>", "the proving key")
    .option("--sym <file>", "names of the signals (default: NAME.sym near NAME.wasm or the key)")
    .option("--unchecked", "without names: a prover may choose all public signals")
    .option("--context <signal>", "the public input that ties a proof to its task")
    .option("--setup <text>", "who generated the keys, and how")
    .action(add);
  withTarget(command.command("remove"))
    .description("accept no new tasks for a circuit; its name can never be used again")
    .argument("<name>", "name of the circuit")
    .action((name: string, flags: TargetFlags) =>
      circuits(stateRootOf(flags), { ...flags, action: "remove", name }),
    );
}
