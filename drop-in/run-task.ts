/** Runs one call as a task: submits it, waits for it, and removes what the call has created. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { RegisteredCircuit } from "../src/api/circuits.ts";
import { endedStatuses } from "../src/api/constants.ts";
import type { TaskAnswer } from "../src/api/tasks.ts";
import { backoff } from "../src/client/backoff.ts";
import { hasCode, ignoring, isUncertain } from "../src/client/errors.ts";
import { type Client, ClientError, type FileSource } from "../src/client/index.ts";
import { type SealedFile, seal, sealFile } from "../src/client/sealed.ts";
import { printable } from "../src/telemetry/printable.ts";
import type { Signals } from "./clear-inputs.ts";
import { assertUnchanged } from "./find-circuit.ts";
import type { Settings } from "./settings.ts";
import { say } from "./stderr.ts";

export interface Order {
  readonly circuit: RegisteredCircuit;
  readonly input: Signals;
  /** The only inputs that a sealed task may have outside its envelope. */
  readonly clear: Signals;
  readonly file?: { readonly name: "input" | "witness"; readonly source: FileSource };
}

/** A call that has waited this long says why, and looks at the reason again at this interval. */
const REPORT_MS = 10_000;
const PAUSE_MS = 1_000;
/** A new cluster knows no stored token until its import. A refusal that lasts longer than this is a revocation. */
const RESTORE_MS = 3_600_000;
/** The time for each request that removes something. It covers an election. */
const TIDY = { retry_for_ms: 10_000 };

/** Reports each new reason for a wait, and repeats requests while the cluster is down or full. */
class Patience {
  readonly #circuit: string;
  readonly signal: AbortSignal;
  #reason: string | undefined;

  constructor(circuit: string, signal: AbortSignal) {
    this.#circuit = circuit;
    this.signal = signal;
  }

  report(reason: string): void {
    if (reason !== this.#reason) say(`still waiting for a proof of ${this.#circuit}. ${reason}`);
    this.#reason = reason;
  }

  /** @param refusal_ms how long the cluster may refuse the token */
  async repeat<Answer>(request: () => Promise<Answer>, refusal_ms = 0): Promise<Answer> {
    for (let refused_since = Infinity; ; ) {
      try {
        return await request();
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        const is_refused = error.code === "unauthorized";
        if (is_refused) refused_since = Math.min(refused_since, performance.now());
        if (is_refused ? performance.now() - refused_since >= refusal_ms : !error.retryable) throw error;
        this.report(`The last request failed: ${error.message}.`);
        await sleep(PAUSE_MS, undefined, { signal: this.signal });
      }
    }
  }
}

/** Returns undefined if the task has vanished. */
async function ended(client: Client, task_id: string, patience: Patience): Promise<TaskAnswer | undefined> {
  const options = { timeout_ms: REPORT_MS, signal: patience.signal };
  for (;;) {
    const task = await patience.repeat(
      () => client.tasks.wait(task_id, options).catch(ignoring("task-not-found")),
      RESTORE_MS,
    );
    if (task === undefined || endedStatuses.has(task.status)) return task;
    patience.report(`${task.waiting?.reason ?? `The task is ${task.status}.`} (task ${task_id})`);
  }
}

async function removeTask(client: Client, task_id: string, is_open: boolean): Promise<void> {
  try {
    if (is_open) await client.tasks.cancel(task_id, TIDY).catch(ignoring("task-conflict"));
    await client.tasks.delete(task_id, TIDY);
  } catch (error) {
    if (!hasCode(error, "task-not-found"))
      say(
        `couldn't delete task ${task_id} (${(error as Error).message}). Remove it with \`troika delete ${task_id}\`.`,
      );
  }
}

/** Uploads the order's file, and returns the body of the submission. */
async function bodyOf(
  { client, recipient }: Settings,
  { circuit, input, clear, file }: Order,
  sealed_file: SealedFile | undefined,
  patience: Patience,
): Promise<{ readonly files?: Readonly<Record<string, { readonly file_id: string }>> }> {
  const onTrouble = (reason: string) => patience.report(`Retrying the upload: ${reason}.`);
  // A second upload would put a second hold on the file, which would outlast the task.
  const options = {
    signal: patience.signal,
    keep_ms: 0,
    resumable: false,
    retry_for_ms: Infinity,
    onTrouble,
  };
  if (recipient === undefined) {
    const stored = file && (await client.files.upload(file.source, options));
    const body = { input, ...(file && stored && { files: { [file.name]: { file_id: stored.file_id } } }) };
    return body;
  }
  const stored = await sealed_file?.upload(client, options);
  const request = { input, ...(file && stored && { files: { [file.name]: stored } }) };
  const body = await seal(circuit.name, request, { recipient, public: Object.keys(clear) });
  // `seal` also shows an input called `return`, which is public only in Noir.
  if (Object.keys(body.input).some((name) => !Object.hasOwn(clear, name)))
    throw new Error("Nothing was sent: `return` is not an input of the circuit.");
  return body;
}

/** Returns undefined if the call must submit again. */
async function attempt(
  client: Client,
  circuit: RegisteredCircuit,
  body: Awaited<ReturnType<typeof bodyOf>>,
  patience: Patience,
): Promise<TaskAnswer | undefined> {
  const idempotency_key = randomUUID();
  const submit = (options: object) =>
    client.tasks.submit(circuit.name, body, { idempotency_key, ...options });
  const { task_id, status } = await patience
    .repeat(() => submit({ signal: patience.signal }))
    .catch(async (error: unknown) => {
      // The client ends the hold of a file itself after a refusal.
      if (error instanceof ClientError && !isUncertain(error)) throw error;
      // The submission may have arrived. Its repetition returns the task's id.
      const late = await submit({ retry_for_ms: 0, signal: AbortSignal.timeout(PAUSE_MS) }).catch(
        () => undefined,
      );
      if (late !== undefined && late.status !== "cached") await removeTask(client, late.task_id, true);
      for (const { file_id } of late === undefined ? Object.values(body.files ?? {}) : [])
        await client.files.release(file_id, { retry_for_ms: 0 }).catch(() => {});
      if (late === undefined)
        say(
          `the cluster didn't confirm a submission, so a task for ${circuit.name} may be left behind. Check \`troika tasks\`.`,
        );
      throw error;
    });
  const is_own = status !== "cached";
  let task: TaskAnswer | undefined;
  try {
    // A reload discards all tasks. So if the task still exists after this check, it belongs to this build.
    await patience.repeat(() => assertUnchanged(client, circuit, patience.signal), RESTORE_MS);
    task = await ended(client, task_id, patience);
  } finally {
    if (is_own) await removeTask(client, task_id, task === undefined);
  }
  // The call that has created a shared task cancels it at its own time limit.
  return !is_own && (task?.status === "cancelled" || task?.status === "expired") ? undefined : task;
}

/** Returns the completed task, or throws its error. */
export async function runTask(settings: Settings, order: Order, signal: AbortSignal): Promise<TaskAnswer> {
  const { circuit, file } = order;
  const patience = new Patience(circuit.name, signal);
  const sealed_file =
    file && settings.recipient !== undefined ? await sealFile(file.source, { signal }) : undefined;
  try {
    for (let round = 0; ; round++) {
      if (round > 1) await sleep(backoff(round - 2, { max_ms: PAUSE_MS }), undefined, { signal });
      const body = await bodyOf(settings, order, sealed_file, patience);
      const task = await attempt(settings.client, circuit, body, patience);
      if (task?.status === "completed") return task;
      if (task === undefined) continue;
      const { error = `its task is ${task.status}` } = task;
      // A sealed task withholds the reason, but the call has already checked the witness's format.
      const is_witness = file?.name === "witness" && error.startsWith("invalid-input");
      const advice = is_witness
        ? " (To find the constraint that the witness violates, run `snarkjs wtns check`.)"
        : "";
      throw new Error(printable(`Couldn't prove ${circuit.name}: ${error}${advice}`));
    }
  } finally {
    await sealed_file?.close();
  }
}
