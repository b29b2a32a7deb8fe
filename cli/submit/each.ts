/**
 * `submit --each`: submits many inputs, and saves each result as it arrives. A later run leaves out the saved ones and submits the
 * others again, to which the cluster answers with the tasks that it has. Sealed tasks are found in the journal instead.
 */

import { worded } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import type { CircuitAnswer } from "../../src/api/circuits.ts";
import { headline } from "../../src/api/headline.ts";
import { backoff } from "../../src/client/backoff.ts";
import { pause } from "../../src/client/channel.ts";
import { type Client, ClientError, type FileProgress, type StoredFile } from "../../src/client/index.ts";
import type { SealedFile, Sealing } from "../../src/client/sealed.ts";
import { hasEnded } from "../../src/state-machine/task-status.ts";
import { print, printJson, shellWord } from "../commands/output.ts";
import { clientFor, explained, orProblem, type Target } from "../commands/target.ts";
import { errorWithCause } from "../commands/task-error.ts";
import { missingWorker, WORKER_MISSING_MS } from "../commands/watch.ts";
import { megabytes, reportingTo, withProgress } from "../progress.ts";
import type { NamedPaths } from "../transfers.ts";
import { noteUpload } from "../uploads.ts";
import { examineInputFile } from "./input-file.ts";
import { INPUT_REFUSALS, Journal, type Sent } from "./journal.ts";
import { type Input, type Plan, planRun } from "./plan.ts";
import { progressBar } from "./progress-bar.ts";
import { requestBody, requireFits, type TaskFlags } from "./request.ts";
import { ResultUnopened, saveResult } from "./result.ts";
import { ResultFolder } from "./result-folder.ts";
import { type SealFlags, sealFiles, sealingOf } from "./sealing.ts";

export interface EachOptions extends Target, TaskFlags, SealFlags {
  readonly circuit: string;
  /** A file with one input on each line, a JSON list, or a folder. */
  readonly each: string;
  /** The folder for the results is required with `wait`. */
  readonly out?: string;
  readonly wait: boolean;
  readonly json: boolean;
  /** Without a timeout, the run waits as long as it takes. */
  readonly timeout_ms: number | undefined;
}

interface Failure {
  readonly input: string;
  /** An input that the cluster has refused has no task. */
  readonly task_id?: string;
  readonly error: string;
}

type Files = Readonly<Record<string, StoredFile>>;

interface RunParts {
  readonly client: Client;
  readonly circuit: CircuitAnswer;
  readonly plan: Plan;
  readonly flags: TaskFlags & SealFlags;
  readonly sealing: Sealing | undefined;
  readonly returned: unknown;
  readonly journal: Journal | undefined;
  readonly signal: AbortSignal;
}

/** So many submissions are enough for the leader to write several together. */
const SUBMISSIONS_AT_ONCE = 8;
const SIGNALS = ["SIGINT", "SIGTERM"] as const;
const GOES_ON = "The submitted tasks go on, and the same command continues the run.";
const FAULT_CHECK_MS = { first_ms: 2_000, max_ms: 30_000 };
const PAUSE_MS = { first_ms: 250, max_ms: 10_000 };

/** Has at most `limit` calls under way, and yields each result as it comes. */
async function* mapAhead<Item, Result>(
  items: AsyncIterable<Item>,
  limit: number,
  call: (item: Item) => Promise<Result>,
): AsyncGenerator<Result> {
  const settled: Promise<Result>[] = [];
  let unyielded = 0;
  let wake = (): void => undefined;
  async function* downTo(count: number): AsyncGenerator<Result> {
    for (; unyielded > count; unyielded--) {
      while (settled.length === 0)
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      yield* settled.splice(0, 1);
    }
  }
  for await (const item of items) {
    const result = call(item);
    const settle = (): void => {
      settled.push(result);
      wake();
    };
    result.then(settle, settle);
    unyielded++;
    yield* downTo(limit - 1);
  }
  yield* downTo(0);
}

class Run {
  readonly failures: Failure[] = [];
  /** Inputs whose result this run has saved; without waiting, those that it has submitted. */
  succeeded = 0;
  report: (state: string) => void = () => undefined;
  note: (line: string) => void = () => undefined;
  readonly #parts: RunParts;
  /** The inputs that wait for a result, by task. Equal inputs share a task. */
  readonly #awaited = new Map<string, Omit<Input, "given">[]>();
  readonly #noted = new Set<string>();
  readonly #began = Date.now();
  #pace = { tasks: 0, ms: 0 };
  /** The uploads of `--file` take turns, so that only the first sends the bytes. */
  #uploading: Promise<unknown> = Promise.resolve();
  /** The files of `--file` are encrypted once, for all tasks of the run. */
  #sealed_files: Readonly<Record<string, SealedFile>> | undefined;

  constructor(parts: RunParts) {
    this.#parts = parts;
  }

  get done(): number {
    return this.#parts.plan.saved + this.succeeded + this.failures.length;
  }

  async close(): Promise<void> {
    for (const file of Object.values(this.#sealed_files ?? {})) await file.close();
  }

  async submitAll(): Promise<void> {
    for await (const _ of this.#submitted()) {
      this.succeeded++;
      this.#awaited.clear();
      this.#show();
    }
  }

  async proveAll(results: ResultFolder): Promise<void> {
    const over = new AbortController();
    this.#noteFaults(over.signal).catch(() => undefined);
    await this.#saveAll(results).finally(() => over.abort());
  }

  /** The tasks of a broken prover do not end, so the run would show nothing. This looks at the oldest one, and notes the first fault. */
  async #noteFaults(signal: AbortSignal): Promise<void> {
    for (let checks = 0; ; checks++) {
      await pause(backoff(checks, FAULT_CHECK_MS), signal);
      const [task_id] = this.#awaited.keys();
      if (task_id === undefined) continue;
      const task = await this.#parts.client.tasks.get(task_id, { signal }).catch(() => undefined);
      if (task?.waiting?.fault !== undefined)
        return this.note(`${task.waiting.reason} Last error: ${headline(task.error ?? "")}`);
    }
  }

  async #saveAll(results: ResultFolder): Promise<void> {
    const { client, flags, signal } = this.#parts;
    const options = { signal, retry_for_ms: Number.POSITIVE_INFINITY };
    for await (const task of client.tasks.waitMany(this.#submitted(), options)) {
      const { task_id } = task;
      const inputs = this.#awaited.get(task_id) ?? [];
      this.#awaited.delete(task_id);
      for (const input of inputs) {
        const fail = (error: string) => this.failures.push({ input: input.place, task_id, error });
        if (task.status === "not-found") fail("the cluster no longer has the task");
        else if (task.status !== "completed") fail((await errorWithCause(client, task)) ?? task.status);
        else {
          const write = (directory: string) =>
            this.#persist(() => saveResult(client, task, directory, flags));
          await results.save({ ...input, task_id }, write).then(
            () => this.succeeded++,
            (error: unknown) => {
              if (error instanceof ResultUnopened) return fail(error.message);
              if (error instanceof ClientError && error.code === "file-lost")
                return fail(
                  "the store has lost the result: restore it, or delete the task to prove it again",
                );
              if (error instanceof Error && "syscall" in error)
                throw new Problem(`${results.pathOf(input.name)} cannot be written: ${error.message}.`);
              // The task may have been deleted just now.
              if (!(error instanceof ClientError && error.status === 404)) throw error;
              return fail(explained(error));
            },
          );
        }
      }
      if (task.status !== "not-found" && Date.parse(task.completed_at ?? "") >= this.#began)
        this.#pace = { tasks: this.#pace.tasks + inputs.length, ms: Date.now() - this.#began };
      this.#show();
    }
  }

  async *#submitted(): AsyncGenerator<string> {
    this.#show();
    const inputs = this.#parts.plan.remaining();
    for await (const task_id of mapAhead(inputs, SUBMISSIONS_AT_ONCE, (input) => this.#submit(input)))
      if (task_id !== undefined) yield task_id;
  }

  /** Returns the id of the task, or undefined if the input is refused. */
  async #submit({ given, ...input }: Input): Promise<string | undefined> {
    try {
      const task_id = await this.#taskOf({ given, ...input });
      const sharing = this.#awaited.get(task_id) ?? [];
      sharing.push(input);
      this.#awaited.set(task_id, sharing);
      this.#show();
      return task_id;
    } catch (error) {
      if (!(error instanceof ClientError && INPUT_REFUSALS.includes(error.code))) throw error;
      this.failures.push({ input: input.place, error: error.message });
      this.#show();
      return undefined;
    }
  }

  async #taskOf({ given, digest, place }: Input): Promise<string> {
    const { client, circuit, flags, sealing, returned, journal, signal } = this.#parts;
    const options = { signal, retry_for_ms: 0 };
    const prepare = async (): Promise<Sent> => ({
      body: await requestBody(given, {
        client,
        circuit,
        flags,
        sealing,
        place,
        returned,
        upload: (paths) => this.#hold(paths),
      }),
      idempotency_key: crypto.randomUUID(),
    });
    const send = async ({ body, idempotency_key }: Sent): Promise<string> =>
      (await this.#persist(() => client.tasks.submit(circuit.name, body, { ...options, idempotency_key })))
        .task_id;
    const isAlive = (task_id: string): Promise<boolean> =>
      this.#persist(() => client.tasks.get(task_id, options)).then(
        ({ status }) => status === "completed" || !hasEnded(status),
        (error: unknown) =>
          error instanceof ClientError && error.status === 404 ? false : Promise.reject(error),
      );
    return journal?.taskOf(digest, { prepare, send, isAlive }) ?? send(await prepare());
  }

  /** Takes a hold on each file for one task. Once the cluster has the bytes, that costs one request for each file. */
  #hold(paths: NamedPaths): Promise<Files> {
    const { client, plan, sealing, signal } = this.#parts;
    const held = this.#uploading.then(async () => {
      if (sealing !== undefined) this.#sealed_files ??= await sealFiles(paths);
      const files: Record<string, StoredFile> = {};
      for (const [name, path] of Object.entries(paths)) {
        const onProgress = ({ phase, done, total }: FileProgress): void => {
          if (done < total) this.report(`${path}, ${phase}, ${megabytes(done)} of ${megabytes(total)}`);
        };
        const sha256 = plan.hashes[name] ?? "";
        const { onTrouble } = reportingTo((state) => this.report(`${path}, ${state}`));
        const options = { signal, onProgress, onTrouble, idempotency_key: crypto.randomUUID() };
        const sealed = this.#sealed_files?.[name];
        const file = await this.#persist<StoredFile>(
          () => sealed?.upload(client, options) ?? client.files.upload(path, { ...options, sha256 }),
        );
        noteUpload(file.file_id);
        files[name] = file;
      }
      return files;
    });
    this.#uploading = held;
    return held;
  }

  /** Waits out a full backlog or an outage, and prints each kind of reason once. */
  async #persist<Result>(call: () => Promise<Result>): Promise<Result> {
    for (let failures = 0; ; failures++) {
      try {
        return await call();
      } catch (error) {
        if (!(error instanceof ClientError && error.retryable)) throw error;
        if (!this.#noted.has(error.code)) this.note(`Waiting, because ${error.message}.`);
        this.#noted.add(error.code);
        const { retry_after_ms } = error;
        await pause(backoff(failures, { ...PAUSE_MS, retry_after_ms }), this.#parts.signal);
      }
    }
  }

  #show(): void {
    const { total } = this.#parts.plan;
    this.report(progressBar({ total, done: this.done, failed: this.failures.length, pace: this.#pace }));
  }
}

/** Prints advice later if no worker proves the circuit. Returns the function that cancels this. */
function adviseOnWaiting(client: Client, circuit: CircuitAnswer, note: (line: string) => void): () => void {
  if (circuit.paused) note(`The tasks wait until the circuit ${circuit.name} is resumed.`);
  const timer = setTimeout(async () => {
    const advice = await missingWorker(client, circuit.name);
    if (advice !== undefined) note(`Waiting, because ${advice}.`);
  }, WORKER_MISSING_MS);
  return () => clearTimeout(timer);
}

function summarize(
  { total, saved }: Plan,
  { succeeded, failures }: Run,
  { json, wait, out }: EachOptions,
): void {
  failures.sort((a, b) => a.input.localeCompare(b.input, "en", { numeric: true }));
  if (json) {
    printJson({ total, saved_before: saved, [wait ? "saved" : "submitted"]: succeeded, failures });
    return;
  }
  for (const { input, task_id, error } of failures)
    print(`${input}: ${headline(error)} (${task_id === undefined ? "refused" : `task ${task_id}`})`);
  const before = saved === 0 ? "" : `, ${saved} of them from an earlier run`;
  if (wait) print(`${saved + succeeded} of ${total} results are in ${out}${before}.`);
  else print(`${saved + succeeded} of ${total} inputs are submitted${before}.`);
}

function cancelAdvice({ circuit, tag: [tag] = [] }: EachOptions): string {
  const [which, flag] = tag === undefined ? ["", ""] : [" with this tag", ` --tag ${shellWord(tag)}`];
  return `To cancel all tasks of the circuit${which}: npm run troika -- cancel --circuit ${shellWord(circuit)}${flag}`;
}

export async function submitEach(stateRoot: string, options: EachOptions): Promise<void> {
  const { each, file, out, wait, timeout_ms } = options;
  const client = clientFor(options, stateRoot);
  const circuit = await orProblem("The circuit cannot be read", client.circuits.get(options.circuit));
  requireFits(options, circuit);
  const results = out === undefined ? undefined : new ResultFolder(out);
  const sealing = await sealingOf(options, circuit);
  const journal = sealing && results && new Journal(results.records, sealing);
  const plan = await orProblem(
    "Nothing was submitted",
    planRun({ parents: options.after, each, circuit, file, results }),
  );
  await orProblem("Nothing was submitted", Promise.resolve(results?.create()));
  const returned = await examineInputFile(file?.input, circuit);

  const stop = new AbortController();
  const late = () => stop.abort(new Problem(`The run has not ended after ${Number(timeout_ms) / 1_000} s.`));
  const timer = timeout_ms === undefined ? undefined : setTimeout(late, timeout_ms);
  const run = new Run({
    client,
    circuit,
    plan,
    flags: options,
    sealing,
    returned,
    journal,
    signal: stop.signal,
  });
  const work = withProgress(wait ? "Proving" : "Submitting", (report, note) => {
    run.report = report;
    run.note = note;
    if (!wait || results === undefined) return run.submitAll();
    return run.proveAll(results).finally(adviseOnWaiting(client, circuit, note));
  });
  // Results and journal survive an end at any moment, so the command says its last words and ends by the signal.
  const interrupted = (signal: NodeJS.Signals): void => {
    run.note(`The run was interrupted. ${GOES_ON}`);
    run.note(worded(cancelAdvice(options)));
    summarize(plan, run, options);
    for (const name of SIGNALS) process.off(name, interrupted);
    process.kill(process.pid, signal);
  };
  for (const name of SIGNALS) process.on(name, interrupted);
  try {
    await orProblem("The run has stopped", work);
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    throw new Problem(`${error.message}\n${GOES_ON}`);
  } finally {
    for (const name of SIGNALS) process.off(name, interrupted);
    clearTimeout(timer);
    stop.abort();
    summarize(plan, run, options);
    await run.close();
  }
  const { length: failed } = run.failures;
  if (failed > 0)
    throw new Problem(`${failed} of ${plan.total} inputs failed. The same command tries only those again.`);
}
