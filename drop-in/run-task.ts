/** Runs one proving call as a task: submits it, waits for the result, and cleans up afterward. */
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
  /** The only inputs that a sealed task may send unencrypted. */
  readonly clear: Signals;
  readonly file?: { readonly name: "input" | "witness"; readonly source: FileSource };
}

/** How often a waiting call checks why its task hasn't finished, so that it can tell the user. */
const REPORT_MS = 10_000;
const PAUSE_MS = 1_000;
/**
 * How long to keep retrying while the token is rejected. A cluster that is being restored doesn't recognize
 * stored tokens until they are imported. After this long, we assume that the token was revoked.
 */
const RESTORE_MS = 3_600_000;
/** Options for cleanup requests, which are retried for long enough to outlast a leader election. */
const TIDY = { retry_for_ms: 10_000 };

/**
 * Retries requests while the cluster is down or full, and prints the reason for the delay whenever it
 * changes.
 */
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

  /**
   * Retries `request` until it succeeds or fails with a non-retryable error.
   *
   * @param refusal_ms How long to keep retrying after the first `unauthorized` error.
   */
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

/** Waits for the task to finish. Returns undefined if it no longer exists. */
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
  // Let the upload retry internally. Starting it over would add a second hold, which would keep the file
  // stored after the task is deleted.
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
  // `seal` also leaves an input named `return` unencrypted, but that input is only public in Noir.
  if (Object.keys(body.input).some((name) => !Object.hasOwn(clear, name)))
    throw new Error("Nothing was sent: `return` is not an input of the circuit.");
  return body;
}

/** Submits the task and waits for it to finish. Returns undefined if it needs to be resubmitted. */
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
      // After a definite rejection, there is nothing to clean up, because the client releases the uploaded
      // file.
      if (error instanceof ClientError && !isUncertain(error)) throw error;
      // The submission may have arrived anyway. Resend it with the same idempotency key to learn the task's
      // ID, so that we can delete the task.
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
  // We may be sharing the task with an identical call, which cancels it on its own timeout. If so, resubmit.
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
      // A sealed task's error omits the details. We have already validated the witness's format, so the
      // likely cause is a violated constraint.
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
