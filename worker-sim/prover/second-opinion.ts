/**
 * Rejecting an input fails its task permanently, but this machine could be at fault. These functions check
 * whether other workers agree, or could still give a second opinion.
 */
import { ignoring } from "../../src/client/errors.ts";
import { type Client, ClientError } from "../../src/client/index.ts";
import { pagesOf } from "../../src/client/pages.ts";
import type { ProofJob } from "../contract/proof-job.ts";

export const UNCONFIRMED = "input-unconfirmed";
/**
 * The capability that a worker advertises if it has neither a prover command nor a witness command, and
 * therefore depends on the circuit's wasm.
 */
export const WASM_ONLY = "wasm-only";

type Task = Pick<ProofJob, "circuit" | "task_id" | "attempt">;

/** This machine's evidence that a task's witness is wrong. */
export interface Rejection extends Task {
  readonly fingerprint: string;
  /**
   * Omitted if the task supplied its own witness. It is "mismatched" if another task has already shown that
   * the wasm doesn't match the zkey, and "suspect" otherwise.
   */
  readonly wasm?: "suspect" | "mismatched";
}

export interface Opinions {
  /**
   * The workers that rejected the task in earlier attempts. Undefined if tenant isolation hides the attempts.
   */
  readonly rejected_by: readonly string[] | undefined;
  /**
   * Whether a worker that rejected the task is still online on a different machine. A different worker ID
   * isn't enough, because a restarted pool has a new ID but the same faults.
   */
  readonly is_rejected_elsewhere: boolean;
  /** Whether another worker can take the task, and has not rejected it yet. */
  readonly has_second_opinion: boolean;
  /** Whether one of those workers may be able to prove the task without the circuit's wasm. */
  readonly mayBypassWasm: boolean;
}

/**
 * Queries the cluster for the workers that have rejected the task, and for those that could still try it.
 *
 * @param skips_failed Whether to stop waiting for workers that failed to produce a valid proof without
 *   identifying the cause.
 */
async function readOpinions(
  client: Client,
  worker_id: string,
  { circuit, task_id, attempt = 1 }: Task,
  signal: AbortSignal,
  skips_failed = false,
): Promise<Opinions> {
  const [task, attempts] = await Promise.all([
    client.tasks.get(task_id, { signal }).catch(ignoring("task-not-found")),
    client.tasks.attempts(task_id, { signal }).catch(ignoring("task-not-found")),
  ]);
  const rejected_by = attempts?.items
    .filter(({ error }) => error?.startsWith(UNCONFIRMED))
    .map((rejected) => rejected.worker_id);
  if (task === undefined) {
    // Tenant isolation hides other tokens' attempts and workers, so go by the number of provers. Allow two
    // attempts for each other worker, because one may be lost.
    const provers = (await client.overview({ signal })).circuits?.[circuit]?.provers;
    if (provers !== undefined) {
      const othersRemain = attempt <= 2 * (provers - 1);
      return {
        rejected_by,
        is_rejected_elsewhere: false,
        has_second_opinion: othersRemain,
        mayBypassWasm: othersRemain,
      };
    }
  }
  const asked = new Set([worker_id, ...(rejected_by ?? [])]);
  const failed = (skips_failed ? (attempts?.items ?? []) : [])
    .filter(({ outcome, error }) => outcome === "proof-invalid" || error?.startsWith("no-proof"))
    .filter(({ cause, excused }) => cause === undefined || excused)
    .map((tried) => tried.worker_id);
  const { sealed_to, requires = {} } = task ?? {};
  const filter = { circuit, state: "active,suspect", signal };
  const online = [];
  for await (const { items } of pagesOf((from) => client.workers.list({ ...filter, ...from })))
    online.push(...items);
  const own_host = online.find((worker) => worker.worker_id === worker_id)?.labels.host;
  const is_rejected_elsewhere = online.some(
    ({ worker_id: other, labels: { host } }) =>
      other !== worker_id && asked.has(other) && (host === undefined || host !== own_host),
  );
  const untried = online.filter(({ worker_id: other, draining, labels, capabilities = [] }) => {
    // We can't see the labels of another token's worker, so assume that a worker without labels qualifies.
    const has_labels =
      Object.keys(labels).length === 0 ||
      Object.entries(requires).every(([name, value]) => labels[name] === value);
    const has_key = sealed_to === undefined || capabilities.includes(sealed_to);
    return !asked.has(other) && !failed.includes(other) && !draining && has_labels && has_key;
  });
  return {
    rejected_by,
    is_rejected_elsewhere,
    has_second_opinion: untried.length > 0,
    mayBypassWasm: untried.some(({ capabilities }) => !capabilities?.includes(WASM_ONLY)),
  };
}

/**
 * Like `readOpinions`, but if a request fails, it assumes that a second opinion is available, so that the
 * task isn't failed permanently.
 */
export function opinionsOn(...question: Parameters<typeof readOpinions>): Promise<Opinions> {
  return readOpinions(...question).catch((cause: unknown) => {
    if (cause instanceof ClientError)
      return { rejected_by: [], is_rejected_elsewhere: false, has_second_opinion: true, mayBypassWasm: true };
    throw cause;
  });
}

/**
 * How many attempts to wait for a second opinion when the attempt history is hidden, regardless of the
 * fleet's size.
 */
const HIDDEN_ATTEMPTS_MAX = 4;
const REMEMBERED_MAX = 10_000;
/** The fingerprint with which a worker of this process last rejected each task's witness, oldest first. */
const rejected_here = new Map<string, string>();

/**
 * Decides whether a witness that was just rejected is definitely wrong. That requires two rejections, each
 * from a separate download of the witness. The second must come from a different machine if one is available,
 * and must otherwise have the same fingerprint as the first. We don't wait for more workers, because each
 * rejection costs two proofs.
 */
export async function confirmsWrongWitness(
  client: Client,
  worker_id: string,
  task: Rejection,
  signal: AbortSignal,
): Promise<boolean> {
  const { task_id, attempt = 1, fingerprint, wasm } = task;
  // A pool that can't confirm a wrong witness, such as one with rapidsnark, only ever produces an invalid proof or none.
  const opinions = await opinionsOn(client, worker_id, task, signal, true);
  const key = `${worker_id} ${task_id}`;
  const is_repeated = wasm === "mismatched" || rejected_here.get(key) === fingerprint;
  const [oldest = ""] = rejected_here.set(key, fingerprint).keys();
  if (rejected_here.size > REMEMBERED_MAX) rejected_here.delete(oldest);
  // A bad wasm says nothing about the input, so a worker with its own calculator may still succeed.
  if (wasm !== undefined && opinions.mayBypassWasm) return false;
  const has_waited = opinions.rejected_by === undefined && attempt > HIDDEN_ATTEMPTS_MAX;
  return opinions.is_rejected_elsewhere || (is_repeated && (!opinions.has_second_opinion || has_waited));
}
