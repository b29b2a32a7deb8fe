/**
 * Delivers results to the coordinator. Each request is repeated until the coordinator accepts or refuses it, also while there is
 * no leader or no network: the proof may have cost hours. Repetitions have no effect, because of the lease.
 */
import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { Completed, CompletionRequest, FailureRequest, LeaseOffer } from "../../src/api/workers.ts";
import { backoff } from "../../src/client/backoff.ts";
import { askedPause } from "../../src/client/errors.ts";
import { type Client, ClientError, type StoredFile, type TransferOptions } from "../../src/client/index.ts";
import type { PoolLog } from "./log.ts";
import type { Finished, Left, Spool } from "./spool.ts";

/** How long the client repeats a request. Then a warning is logged, and the request starts again. */
const ROUND_MS = 30_000;
/** Several, so that one result without an answer does not hold up the others. */
const SPOOLED_AT_ONCE = 8;

/** With these codes the coordinator refuses the lease or the proof. All other errors can be temporary. */
const DEFINITE: ReadonlySet<string> = new Set([
  "lease-unknown",
  "lease-superseded",
  "proof-mismatch",
  "proof-invalid",
  "worker-unknown",
  "boot-superseded",
  "invalid-request",
  "too-large",
]);

/** Repeats `attempt` until it succeeds, is refused with a {@link DEFINITE} code, or `signal` is aborted. */
export async function untilDefinite<Answer>(
  what: string,
  log: PoolLog,
  signal: AbortSignal,
  attempt: (options: { readonly signal: AbortSignal; readonly retry_for_ms: number }) => Promise<Answer>,
): Promise<Answer> {
  for (let failures = 0; ; failures++) {
    try {
      return await attempt({ signal, retry_for_ms: ROUND_MS });
    } catch (error) {
      signal.throwIfAborted();
      if (!(error instanceof ClientError) || DEFINITE.has(error.code)) throw error;
      log(`${what} has no answer yet`, { code: error.code, error: error.message }, "warn");
      await sleep(backoff(failures, { first_ms: 500, retry_after_ms: askedPause(error) }), undefined, {
        signal,
      });
    }
  }
}

export type Delivered =
  | { readonly type: "completed"; readonly answer: Completed }
  | { readonly type: "refused"; readonly code: string; readonly message: string; readonly sent: boolean };

export interface Delivery {
  readonly client: Client;
  readonly worker_id: string;
  readonly boot_id: string;
  readonly log: PoolLog;
  readonly signal: AbortSignal;
}

type Courier = Pick<Delivery, "client" | "log" | "signal">;

/**
 * With one key for all tries, also after a restart, the cluster holds the file once: it then goes as soon as its task does.
 * @throws {ClientError}
 */
async function uploadResult(
  { files }: Client,
  lease_id: string,
  path: string,
  options: TransferOptions,
): Promise<StoredFile> {
  const idempotency_key = createHash("sha256").update(lease_id).digest("hex");
  try {
    return await files.upload(path, { ...options, idempotency_key }).catch((error: ClientError) => {
      if (error.code !== "file-not-found" && error.code !== "idempotency-key-reused") throw error;
      return files.upload(path, options);
    });
  } catch (cause) {
    if (cause instanceof ClientError) throw cause;
    // A pool that shares the spool may have delivered and removed it. Other errors of the disk can pass.
    const retryable = (cause as NodeJS.ErrnoException).code !== "ENOENT";
    const message = `the result cannot be read: ${cause}`;
    throw new ClientError({
      code: retryable ? "internal" : "invalid-request",
      status: 0,
      message,
      retryable,
      cause,
    });
  }
}

/** @param next the pull that goes with the completion */
export async function deliverProof(
  { client, log, signal }: Courier,
  { worker_id, lease_id, proof, public_inputs, duration_ms, output }: Finished,
  next: () => CompletionRequest["next"] = () => undefined,
): Promise<Delivered> {
  try {
    // Programs have no public signals: their output is in the proof.
    const completion = { worker_id, proof, duration_ms, ...(public_inputs.length > 0 && { public_inputs }) };
    const answer = await untilDefinite("a completion", log, signal, async (options) => {
      if (output !== undefined)
        completion.proof = { file_id: (await uploadResult(client, lease_id, output, options)).file_id };
      return client.workers.complete(lease_id, { ...completion, next: next() }, options);
    });
    return { type: "completed", answer };
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return { type: "refused", code: error.code, message: error.message, sent: error.status !== 0 };
  }
}

/** Delivers what earlier pools have left, in their names. Never rejects: what gets no answer stays for the next start. */
export async function deliverSpool(courier: Courier, spool: Spool): Promise<void> {
  const { log, signal } = courier;
  const under_way = new Set<Promise<void>>();
  async function deliver(result: Left): Promise<void> {
    const { task_id, lease_id } = result;
    try {
      if (result.foreign && !(await knowsLease(courier, result))) return;
      const delivered = await deliverProof(courier, result);
      // For example with a token that no header can carry.
      if (delivered.type === "refused" && !delivered.sent) throw new Error(delivered.message);
      await spool.remove(result);
      const fields = { task_id, lease_id, spooled: "yes" };
      if (delivered.type === "completed") log("completed", fields);
      else log("proof not taken", { ...fields, code: delivered.code, error: delivered.message });
    } catch (error) {
      if (!signal.aborted) log("spooled proof not delivered", { task_id, error: String(error) }, "warn");
    }
  }
  await spool.sweep(signal);
  for await (const result of spool.left()) {
    if (signal.aborted) break;
    const delivering = deliver(result).finally(() => under_way.delete(delivering));
    under_way.add(delivering);
    if (under_way.size >= SPOOLED_AT_ONCE) await Promise.race(under_way);
  }
  await Promise.all(under_way);
  if (!signal.aborted) await spool.removeOld();
}

/** Another cluster must not see the result. A completion in a wrong name changes nothing, and its refusal tells. */
async function knowsLease(courier: Courier, { lease_id, task_id }: Finished): Promise<boolean> {
  const nothing = {
    lease_id,
    task_id,
    worker_id: crypto.randomUUID(),
    proof: {},
    public_inputs: [],
    duration_ms: 0,
  };
  const delivered = await deliverProof(courier, nothing);
  return delivered.type === "refused" && delivered.code === "lease-superseded";
}

/** If the lease has ended meanwhile, the report is not needed: the refusal is only logged. */
export async function deliverFailure(
  { client, worker_id, log, signal }: Delivery,
  lease: LeaseOffer,
  failure: Omit<FailureRequest, "worker_id">,
): Promise<void> {
  try {
    await untilDefinite("a failure", log, signal, (options) =>
      client.workers.fail(lease.lease_id, { worker_id, ...failure }, options),
    );
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    log("failure not needed", { task_id: lease.task_id, code: error.code });
  }
}

export async function giveBack(
  { client, worker_id, log, signal }: Delivery,
  lease: LeaseOffer,
): Promise<void> {
  try {
    await untilDefinite("a release", log, signal, (options) =>
      client.workers.release(lease.lease_id, { worker_id }, options),
    );
    log("released", { task_id: lease.task_id, lease_id: lease.lease_id });
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    log("release not needed", { task_id: lease.task_id, code: error.code });
  }
}
