/**
 * Proofs by commands of the pool's operator. Each runs in an empty directory with its input; what its end means:
 *
 *     exit code 0           proved
 *     exit code 65          the input has no proof: final (EX_DATAERR)
 *     another one, a signal `exit-N`, `killed-SIGKILL`: the task is tried again; `ProverError` says at whose cost
 */

import { mkdir, mkdtemp, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type SpareGuard, startSpareGuard } from "../../process/guarded.ts";
import { writeExactJson } from "../../src/proofs/exact-numbers.ts";
import { factsOf, hasResultFile, isVerified } from "../../src/proofs/systems/catalog.ts";
import type { ArtifactCache } from "../artifacts/cache.ts";
import { isFullAfter } from "../artifacts/workspaces.ts";
import { changeCosts, needsRestart, type Timings } from "./decisions.ts";
import type { PoolLog } from "../log.ts";
import type { WorkerProblem } from "../machine/problems.ts";
import { externalResult } from "../results/external-result.ts";
import { withInputFile } from "../prover/files/input-file.ts";
import type { Proved, ProveOptions } from "../contract/prover.ts";
import type { OpenProver, ThreadProver } from "../prover/thread-prover.ts";
import type { Measured } from "../failures/prover-error.ts";
import { ProverError } from "../failures/prover-error.ts";
import {
  fetchInput,
  filesOf,
  inputFileOf,
  inputOf,
  type RegisteredCircuit,
  threadJobOf,
} from "../prover/downloads/registered-circuit.ts";
import { fetchTaskFiles, INPUTS_FOLDER, OUTPUT_FILE } from "../prover/downloads/task-files.ts";
import type { Turn } from "../contract/turn.ts";
import { changeSince } from "../results/result-completeness.ts";
import type { ProofJob } from "../contract/proof-job.ts";
import { type Calculated, type CalculatorTrust, FULL_TRUST } from "./calculator-trust.ts";
import { failureOf, measurementsOf, type StepEnded, timeLimitText } from "./command-failure.ts";
import { entryFor } from "./entry-names.ts";
import type { FailedOutputs } from "./failed-outputs.ts";
import {
  assertWitnessFiles,
  checkTaskFiles,
  filled,
  missingFiles,
  placeholdersOf,
  taskFileValues,
} from "./placeholders.ts";
import { type Command, type CommandGroup, foreignGpus } from "./provers-file.ts";
import { type LongRunningJob, startLongRunning } from "./long-running-program.ts";
import { isPrintedResult, readResult } from "../subprocess/read-result.ts";
import { type CommandEnded, type Launch, runCommand, type Spectator } from "../subprocess/run-command.ts";
import { createSlots, stopLongRunning, type Slot } from "./slots.ts";
import { pathsWithoutFolder, whyNotStartable } from "./startable.ts";
import { otherProgramError, statementFields } from "./statement-fields.ts";
import { WITNESS_FILE } from "./witness-command.ts";

/** A circuit is not announced for so long after its command failed to start for a hidden reason, such as a missing loader. */
const NOT_STARTED_MS = 30_000;
const LOAD_S_DEFAULT = 600;
const WARNINGS = {
  unguarded:
    'this external circuit has neither "strict" nor "check" in the provers file, so a truncated result could complete a task. Add "strict": true to its entry, and test it with --try',
  ignored:
    'the pool ignored a line of JSON from the program, and is still waiting for a response. With "strict", report success with {} on its own line, the result itself, or the entry\'s "done" text. Write logs to stderr',
  undocumented:
    "the program printed a line that starts with { but isn't a recognized response, so the pool is waiting to confirm that the result is complete. Write logs to stderr",
  left_open:
    "the program responded without closing its result, so the pool had to wait and then stop it. Close the result before responding",
  left_running:
    'the prover reported success, but left a process running. If that process writes the result later, a truncated result could complete the task. Wait for the process, or add a "check"',
  one_shot:
    'the program exited with code 0 without responding, so the pool can\'t tell whether its result is complete. Respond to each job, or remove "job" from the entry',
} as const;
const MAY_QUOTE_SECRETS = "The reason is withheld, because the same program has proved sealed tasks.";

export interface CommandProverOptions {
  readonly group: CommandGroup;
  readonly cache: ArtifactCache;
  /** Computes witnesses for commands that ask for `{witness}`. */
  readonly threads: Pick<ThreadProver, "writeWitness">;
  /** The pool's own environment, without its token. */
  readonly env: NodeJS.ProcessEnv;
  readonly log?: PoolLog;
  readonly failed_outputs?: FailedOutputs | undefined;
  readonly spectator?: Spectator;
  readonly trust?: CalculatorTrust;
}

export interface CommandProver extends OpenProver {
  /** The number of proofs that run at the same time. */
  readonly slots: number;
  /** Why commands cannot run on this machine now. */
  findProblems(): Promise<readonly WorkerProblem[]>;
}

/** What is on the disk before a proof takes its slot. */
interface Fetched {
  readonly circuit: RegisteredCircuit;
  readonly command: Command;
  readonly place: string;
  readonly input: string;
  readonly input_bytes: number;
  readonly files: Readonly<Record<string, string>>;
  readonly task_files: Readonly<Record<string, string>>;
}

/** One attempt in its slot. */
interface Run {
  readonly slot: Slot;
  readonly spare: SpareGuard | undefined;
  readonly load_allowance_ms: number | undefined;
  /** How its commands have ended. They stay until the verdict, so they lack stdout, which can have megabytes. */
  readonly ends: StepEnded[];
  /** Set once the witness command has calculated the witness. */
  calculated?: Calculated;
}

/** The devices of a group; undefined stands for a slot without one. */
function devicesOf({ commands }: CommandGroup): readonly (string | undefined)[] {
  const [first] = Object.values(commands);
  return first?.gpus?.map(String) ?? Array.from({ length: first?.slots ?? 1 }, () => undefined);
}

function loadAllowanceOf({ load_s = LOAD_S_DEFAULT }: Command): number {
  return Math.ceil(load_s * 1_000);
}

export function createCommandProver(options: CommandProverOptions): CommandProver {
  const { group, cache, threads, env, log, failed_outputs, spectator, trust = FULL_TRUST } = options;
  const entryOf = (circuit: string) => entryFor(Object.keys(group.commands), circuit) ?? "";
  const commandOf = (circuit: string): Command | undefined => group.commands[entryOf(circuit)];
  const circuits = new Map<string, RegisteredCircuit>();
  const slots = createSlots(devicesOf(group), (circuit) => circuits.has(circuit));
  const over = new AbortController();
  const running = new Set<Promise<unknown>>();
  const timings = new Map<string, Timings>();
  const not_started = new Map<string, { readonly reason: string; readonly until: number }>();
  /** Each warning is logged once for a circuit. */
  const warned = new Set<string>();
  /** The circuits whose resident programs have answered a job. */
  const answering = new Set<string>();
  /** The circuits whose program has reported a success with a documented answer. */
  const documented = new Set<string>();
  const missing_scripts = new Map<string, string>();
  /** The names of the files that tasks of each circuit have had, among those that its command needs. */
  const seen_files = new Map<string, Set<string>>();
  for (const [circuit, command] of Object.entries(group.commands)) {
    const { witness = [], run, check = [] } = command;
    const foreign = foreignGpus(command, env);
    if (foreign !== undefined) log?.(foreign, { circuit }, "warn");
    const found = [witness, run, check].flatMap((line) =>
      group.folder ? pathsWithoutFolder(line, group.folder) : [],
    );
    for (const { reason, certain } of found) {
      log?.(reason, { circuit }, "warn");
      if (certain) missing_scripts.set(circuit, reason);
    }
  }

  function warnOnce(circuit: string, about: keyof typeof WARNINGS): void {
    if (warned.has(`${circuit} ${about}`)) return;
    warned.add(`${circuit} ${about}`);
    log?.(WARNINGS[about], { circuit }, "warn");
  }

  /** Gives a job to the resident program of the slot, which is started if there is none. */
  async function askResident(
    slot: Slot,
    { circuit, sealed }: ProofJob,
    system: string,
    launch: Omit<Launch, "directory">,
    asked: Omit<LongRunningJob, "must_answer" | "answers_as_documented">,
  ) {
    if (slot.resident === undefined) {
      const directory = await mkdtemp(join(cache.scratch, "program-"));
      const { done, strict } = commandOf(circuit) ?? {};
      const answers = {
        isResult: (object: unknown) => isPrintedResult(system, object),
        onIgnored: () => warnOnce(circuit, "ignored"),
      };
      const program = startLongRunning({ ...launch, directory }, done, strict ? answers : undefined);
      slot.resident = { circuit, directory, program, failed_at: [], used: false };
    }
    const { resident } = slot;
    if (sealed !== undefined) resident.knows_secrets = true;
    const asked_ms = performance.now();
    const is_helper = commandOf(circuit)?.job?.trim() === "{job}" && !circuits.get(circuit)?.artifacts.job;
    const answered = await resident.program.prove({
      ...asked,
      must_answer: is_helper || answering.has(circuit),
      answers_as_documented: documented.has(circuit),
    });
    if (resident.program.answers_jobs) answering.add(circuit);
    if (answered.documented) documented.add(circuit);
    for (const conduct of ["undocumented", "left_open", "one_shot"] as const)
      if (answered[conduct]) warnOnce(circuit, conduct);
    const timing = { [resident.used ? "later_ms" : "first_ms"]: performance.now() - asked_ms };
    if ((answered.code === 0 && !answered.retired) || !resident.used)
      timings.set(circuit, { ...timings.get(circuit), ...timing });
    // A program may refuse a task before it loads its key.
    resident.used ||= answered.code === 0;
    return answered;
  }

  async function fetchInto(place: string, job: ProofJob, signal: AbortSignal, turn?: Turn): Promise<Fetched> {
    const { circuit: name } = job;
    const circuit = circuits.get(name);
    const command = commandOf(name);
    if (circuit === undefined || command === undefined) {
      throw new ProverError("unknown-circuit", `this prover does not serve ${JSON.stringify(name)}`);
    }
    checkTaskFiles(command, circuit, job, seen_files.get(name) ?? new Set());
    const task_files = await fetchTaskFiles(cache, job, place, signal, turn);
    const names = placeholdersOf(command, circuit);
    if (names.includes("files")) await mkdir(join(place, INPUTS_FOLDER), { recursive: true, mode: 0o700 });
    const readsInput =
      names.includes("input") || !names.some((used) => ["witness", "file:input", "files"].includes(used));
    const signals_file =
      readsInput && factsOf(circuit.system)?.input === "signals" ? task_files.input : undefined;
    const input = await withInputFile(inputOf(circuit, job), signals_file, !("wasm" in circuit.artifacts));
    const input_file = inputFileOf(circuit, job);
    const files = await filesOf(circuit, cache);
    const path = join(place, input_file === undefined ? "input.json" : "input.bin");
    if (input_file === undefined) await writeFile(path, writeExactJson(input), { mode: 0o600 });
    else await fetchInput(cache, input_file, path, signal, turn);
    let input_bytes = input_file?.bytes ?? 0;
    for (const fetched of Object.values(task_files)) input_bytes += (await stat(fetched)).size;
    return { circuit, command, place, input: path, input_bytes, files, task_files };
  }

  async function proveIn(
    run: Run,
    { circuit, command, place, input, input_bytes, files, task_files }: Fetched,
    job: ProofJob,
    { signal, onProgress, turn }: ProveOptions & { readonly signal: AbortSignal },
  ): Promise<Proved> {
    const { circuit: name, task_id, attempt } = job;
    const { slot, spare, ends } = run;
    let { load_allowance_ms = 0 } = run;
    const began_ms = performance.now();
    const output = hasResultFile(circuit.system) ? join(place, OUTPUT_FILE) : undefined;
    const paths = {
      input,
      witness: join(place, WITNESS_FILE),
      proof: join(place, "proof.json"),
      public: join(place, "public.json"),
      ...(output && { output }),
      directory: place,
    };
    const folder = join(place, INPUTS_FOLDER);
    const values: Readonly<Record<string, string>> = {
      job: JSON.stringify({
        task_id,
        input,
        files: folder,
        artifacts: files,
        output: join(place, OUTPUT_FILE),
        proof: paths.proof,
        public: paths.public,
        ...statementFields(circuit, job),
      }),
      files: folder,
      ...files,
      ...paths,
      ...taskFileValues(task_files),
    };
    const withPaths = ([program = "", ...args]: readonly string[]) =>
      [filled(program, values), ...args.map((part) => filled(part, values))] as const;
    const launch = {
      run: withPaths(command.run),
      grace_ms: command.grace_s * 1_000,
      spectator,
      env: {
        ...env,
        TROIKA_CIRCUIT: name,
        ...(slot.device === undefined ? {} : { CUDA_VISIBLE_DEVICES: slot.device }),
      },
    };
    const taskLimit = () => (turn ? turn.limit() : job.max_runtime_ms) ?? Infinity;
    const limits = {
      directory: place,
      disk_bytes_max: command.disk_gb * 1e9 + input_bytes,
      runtimeLimit: () => taskLimit() + load_allowance_ms,
      signal,
      onProgress,
    };
    const ofTask = { TROIKA_TASK_ID: task_id, TROIKA_ATTEMPT: String(attempt ?? 1) };
    const once = { ...launch, ...limits, env: { ...launch.env, ...ofTask } };
    if (placeholdersOf(command, circuit).includes("witness")) {
      const { witness } = command;
      const order = { ...threadJobOf(circuit, job, { zkey: "", ...files }), task_files };
      if (witness === undefined || task_files.witness !== undefined)
        await threads.writeWitness({ ...order, witness_file: paths.witness }, signal);
      else {
        run.calculated = await trust.calculate({
          command: { ...command, witness },
          job: order,
          attempt,
          calculators: job.calculators,
          files,
          threads,
          launch: { ...once, runtimeLimit: taskLimit, onProgress: undefined },
          onEnded: (ended) => ends.push(ended),
        });
      }
    }
    const expected = {
      paths: output === undefined ? [paths.proof, paths.public] : [output],
      strict: command.strict,
      read: (stdout: string) =>
        output === undefined
          ? readResult(circuit.system, paths, stdout)
          : externalResult(output, command.empty_output === true),
    };
    let ended: CommandEnded;
    if (command.job === undefined) {
      ended = await runCommand({ ...once, spare, expected });
    } else {
      const asked = { ...limits, expected, line: filled(command.job, { ...values, task_id }) };
      let answered = await askResident(slot, job, circuit.system, launch, asked);
      if (answered.retired && answered.stopped === undefined) {
        await stopLongRunning(slot);
        for (const path of expected.paths) await rm(path, { recursive: true, force: true });
        load_allowance_ms = loadAllowanceOf(command);
        turn?.loads(load_allowance_ms);
        answered = await askResident(slot, job, circuit.system, launch, asked);
      }
      ended = answered;
    }
    signal.throwIfAborted();
    ends.push({ ...ended, stdout: "", field: "run" });
    const limit = timeLimitText(taskLimit(), load_allowance_ms);
    const failure =
      otherProgramError(circuit, ended.program_vkey) ?? failureOf(ended, command, limit) ?? ended.flaw;
    if (failure !== undefined) throw failure;
    if (command.strict && !command.check && ended.evidence?.left_running) warnOnce(name, "left_running");
    // A script does not notice that the last program of a pipe has failed.
    if (output !== undefined && (await isFullAfter(ended.stderr, place)))
      throw new ProverError("no-proof", `The disk is full, so the result may be truncated. ${ended.stderr}`, {
        output: ended.stderr,
        fault: "machine",
      });
    const result = await expected.read(ended.stdout);
    if (command.check !== undefined) {
      const checked = await runCommand({ ...once, run: withPaths(command.check), onProgress: undefined });
      signal.throwIfAborted();
      ends.push({ ...checked, stdout: "", field: "check" });
      const refusal = failureOf(checked, { ...command, run: command.check }, limit, "check");
      if (refusal !== undefined)
        throw new ProverError("check-failed", refusal.message, { cause: refusal, fault: refusal.fault });
    }
    const change = command.strict && ended.evidence && (await changeSince(ended.evidence, expected));
    if (change) throw change;
    return { ...result, duration_ms: Math.round(performance.now() - began_ms) };
  }

  /** Counts a failure or a refused proof against the program and its GPU. Returns whether the GPU rests now. */
  function suspect(slot: Slot, resident: Slot["resident"], fault: ProverError["fault"]): boolean {
    const rests = fault !== "transient" && slots.failed(slot);
    if (resident === undefined) return rests;
    resident.failed_at = [...resident.failed_at, performance.now()];
    if (needsRestart(fault, resident.failed_at.length) || rests) resident.broken = true;
    return rests;
  }

  const measure = ({ ends }: Run, is_secret: boolean, failed: boolean): Promise<Measured> =>
    measurementsOf(ends, is_secret, failed ? failed_outputs : undefined);

  async function fetchAndProve(
    place: string,
    job: ProofJob,
    options: ProveOptions & { readonly signal: AbortSignal },
  ): Promise<Proved> {
    const { signal, turn } = options;
    const fetched = await fetchInto(place, job, signal, turn);
    const spare = turn && fetched.command.job === undefined ? startSpareGuard(env) : undefined;
    try {
      await turn?.slot();
      return await proveInSlot(fetched, job, options, spare);
    } finally {
      spare?.discard();
      // The next proof does not wait until large files are removed.
      turn?.end();
    }
  }

  function proveInSlot(
    fetched: Fetched,
    job: ProofJob,
    options: ProveOptions & { readonly signal: AbortSignal },
    spare: SpareGuard | undefined,
  ): Promise<Proved> {
    const { signal, turn } = options;
    return slots.with({ circuit: job.circuit, signal, onWait: turn?.stalled }, async (slot) => {
      const loads = fetched.command.job !== undefined && !slot.resident?.used;
      const run: Run = {
        slot,
        spare,
        ends: [],
        load_allowance_ms: loads ? loadAllowanceOf(fetched.command) : undefined,
      };
      await turn?.begin(run.load_allowance_ms);
      const result = await proveIn(run, fetched, job, options).catch((error: unknown) => {
        if (error instanceof ProverError) return error;
        throw error;
      });
      const { resident } = slot;
      const is_secret = job.sealed !== undefined || resident?.knows_secrets === true;
      const measured = await measure(run, is_secret, result instanceof ProverError);
      if (result instanceof ProverError) throw Object.assign(afterFailure(slot, job, result), { measured });
      const proved_at = performance.now();
      async function onVerdict(accepted: boolean): Promise<Measured> {
        if (accepted) run.calculated?.onAccepted?.();
        if (accepted) slots.accepted(slot, proved_at);
        else suspect(slot, resident, "task");
        return measure(run, is_secret, !accepted);
      }
      const calculator = run.calculated?.calculator;
      return { ...result, ...(calculator && { calculator }), measured, onVerdict };
    });
  }

  /** Returns the failure as the cluster may see it. */
  function afterFailure(slot: Slot, { circuit, sealed }: ProofJob, error: ProverError): ProverError {
    // The program works, and a restart would only load the same key again.
    if (error.code === "other-program" || error.code === "input-unconfirmed") return error;
    const { resident } = slot;
    if (error.code === "not-started")
      not_started.set(circuit, { reason: error.message, until: Date.now() + NOT_STARTED_MS });
    // A program that has answered too early may answer again, which would be taken for the success of its next job.
    if (resident && commandOf(circuit)?.strict && error.code === "no-proof") resident.broken = true;
    // That an input has no proof says nothing about the program or its GPU.
    const rests = error.retryable && suspect(slot, resident, error.fault);
    const message = resident?.knows_secrets && sealed === undefined ? MAY_QUOTE_SECRETS : error.message;
    // Otherwise a task could spend all its attempts on a dead GPU, while the others are busy.
    return error.withMessage(message, rests ? "machine" : error.fault);
  }

  async function entryProblem(entry: string): Promise<string | undefined> {
    if (missing_scripts.has(entry)) return missing_scripts.get(entry);
    for (const field of ["witness", "run", "check"] as const) {
      const obstacle = await whyNotStartable(group.commands[entry]?.[field] ?? [], field, env.PATH);
      if (obstacle) return obstacle;
    }
    return undefined;
  }

  return {
    slots: slots.count,
    get resting() {
      return slots.resting.length;
    },
    async findProblems() {
      const reason = await cache.diskProblem();
      if (reason !== undefined) return [{ reason }];
      const problems: WorkerProblem[] = Array.from(new Set(slots.resting), (gpu) => ({
        reason: `GPU ${gpu} is temporarily disabled, because it failed three times in a row while another GPU kept working. The pool will try it again within ten minutes.`,
        partial: true,
      }));
      const of_entries = new Map<string, string | undefined>();
      for (const circuit of [...circuits.keys()]) {
        const entry = entryOf(circuit);
        if (!of_entries.has(entry)) of_entries.set(entry, await entryProblem(entry));
        // An entry's problem can be checked, so the circuit returns as soon as it is gone.
        if (of_entries.get(entry) !== undefined) not_started.delete(circuit);
        const failed = not_started.get(circuit);
        const reason =
          of_entries.get(entry) ?? (failed && Date.now() < failed.until ? failed.reason : undefined);
        if (reason !== undefined) problems.push({ circuit, reason });
      }
      return problems;
    },
    takesTurn: () => true,
    changeCosts(coming) {
      const staying = [...circuits.keys()].filter((name) => commandOf(name)?.job !== undefined);
      if (circuits.size < 2 || staying.length === 0) return {};
      const known = new Map(staying.map((name) => [name, timings.get(name) ?? {}]));
      const costs = changeCosts(known, [...slots.loaded, ...coming], slots.count);
      // Only a proof that is about to measure a change is worth waiting for.
      return costs ?? (coming.length === 0 || coming.some((name) => known.has(name)) ? undefined : {});
    },
    get circuits() {
      return Array.from(circuits.values(), ({ name, vk_hash }) => ({ name, vk_hash }));
    },
    add(circuit) {
      const command = commandOf(circuit.name);
      if (command === undefined) throw new Error(`no command for ${circuit.name}`);
      assertWitnessFiles(command, circuit);
      const missing = missingFiles(command, circuit);
      if (missing.length > 0) {
        throw new ProverError(
          "files-missing",
          `the command needs {${missing[0]}}, but the circuit was registered without that file`,
        );
      }
      circuits.set(circuit.name, circuit);
      seen_files.set(circuit.name, seen_files.get(circuit.name) ?? new Set());
      if (!isVerified(circuit.system) && !command.strict && !command.check)
        warnOnce(circuit.name, "unguarded");
    },
    remove(name) {
      circuits.delete(name);
      slots.endRetired();
    },
    async prove(job, { signal: asked, ...options } = {}) {
      const signal = asked === undefined ? over.signal : AbortSignal.any([asked, over.signal]);
      const proving = cache.attempt((place) => fetchAndProve(place, job, { ...options, signal }));
      running.add(proving);
      return proving.finally(() => running.delete(proving));
    },
    async close() {
      over.abort();
      await Promise.allSettled(running);
      await slots.close();
    },
  };
}
