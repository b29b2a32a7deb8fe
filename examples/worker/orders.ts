/** Submits orders and books their proofs. Every function is safe to run twice, or at the same time as another. */
import type { ClientError, EndedTask } from "troika/client";
import { fingerprint, type SealedBody, seal } from "troika/client/sealed";
import { column, type Env, each, sql, troika } from "./env.ts";
import { eraseLateTasks } from "./users.ts";

export interface Order {
  readonly hash: string;
  readonly task_id: string | null;
  readonly status: "open" | "completed" | "failed" | "lost";
  readonly result: string;
}

const UNBOOKED = "status IN ('open', 'lost')";

export function readOrder(env: Env, tag: string, id: string): Promise<Order | null> {
  return sql(env, "SELECT * FROM orders WHERE tag = ? AND id = ?", tag, id).first<Order>();
}

async function sealOrder(env: Env, tag: string, id: string, input: object): Promise<SealedBody> {
  const circuit = await troika(env).circuits.get(env.CIRCUIT, { inputs: true });
  // With this secret, a repeated request gets the same task, but two orders never share one.
  const secret = await fingerprint({ tag, id }, env.ORDER_SECRET);
  const sealing = { recipient: env.POOL_KEY, public: env.PUBLIC_INPUTS, circuit, duplicate_secret: secret };
  return seal(env.CIRCUIT, { input, tags: [tag] }, sealing);
}

/** Submits a new or lost order, unless another input has taken its ID, or its user has been erased. */
export async function submit(env: Env, tag: string, id: string, hash: string, input: object): Promise<void> {
  const claimed = "WHERE tag = ?1 AND id = ?2 AND hash = ?3 AND status = 'lost'";
  const claim = `INSERT INTO orders (tag, id, hash) SELECT tag, ?2, ?3 FROM users WHERE tag = ?1 AND erased_at IS NULL
    ON CONFLICT DO UPDATE SET hash = hash ${claimed} RETURNING id`;
  const open = `UPDATE orders SET status = 'open', task_id = ?4, retry_until = NULL ${claimed}`;
  try {
    const request = await sealOrder(env, tag, id, input);
    if (!(await sql(env, claim, tag, id, hash).first())) return;
    const { task_id } = await troika(env).tasks.submit(env.CIRCUIT, request);
    await sql(env, open, tag, id, hash, task_id).run();
  } catch (error) {
    // Free the ID, so that the caller can correct its input, or adapt it to a new circuit.
    if ((error as ClientError).kind === "input")
      await sql(env, `DELETE FROM orders ${claimed}`, tag, id, hash).run();
    throw error;
  } finally {
    // If the user was erased during the submission, that erasure may have missed this task.
    await eraseLateTasks(env, [tag]);
  }
}

/**
 * Ends an order once. To add an effect such as a credit for a completed one, put it before this update in one D1
 * batch, under the same condition.
 */
async function end(env: Env, taskId: string, status: "completed" | "failed", result: object): Promise<void> {
  const update = `UPDATE orders SET status = ?, result = ? WHERE task_id = ? AND ${UNBOOKED}`;
  const json = JSON.stringify(result, (_, value) => (typeof value === "bigint" ? `${value}` : value));
  await sql(env, update, status, json, taskId).run();
}

async function lose(env: Env, taskId: string): Promise<void> {
  await sql(env, "UPDATE orders SET status = 'lost' WHERE task_id = ? AND status = 'open'", taskId).run();
}

/** Retries a failed task, until a day after the first retry. The bulk call skips it if its status has changed. */
export async function retry(env: Env, taskId: string): Promise<void> {
  const { tasks } = troika(env);
  const begin = `UPDATE orders SET retry_until = coalesce(retry_until, datetime('now', '+1 day'))
    WHERE task_id = ? RETURNING retry_until > datetime() AS is_due`;
  const filter = { tasks: [{ task_id: taskId, status: "failed" as const }] };
  const isDue = await sql(env, begin, taskId).first("is_due");
  if (isDue && (await tasks.bulk({ action: "retry", filter })).changed > 0) return;
  if ((await tasks.get(taskId)).status === "failed") await lose(env, taskId);
}

async function bookTask(env: Env, task: EndedTask, onFailure?: typeof retry): Promise<void> {
  if (task.status === "completed") {
    const { task_id, circuit, proof, public_inputs } = task;
    // Calldata needs the task, which expires, so store it now.
    const calldata = await troika(env).tasks.calldata(task_id);
    return end(env, task_id, "completed", { circuit, proof, public_inputs, calldata });
  }
  const { task_id, status } = task;
  if (status === "not-found" || status === "expired") return lose(env, task_id);
  if (status === "cancelled") return end(env, task_id, "failed", { error_code: status });
  if (task.error_code === "invalid-input")
    return end(env, task_id, "failed", { error_code: task.error_code });
  // Any other failure may be a broken machine's fault.
  await onFailure?.(env, task_id);
}

/** Books those of the tasks that have finished. We fetch them, because messages can arrive out of order. */
export async function book(env: Env, taskIds: readonly string[], onFailure?: typeof retry): Promise<void> {
  const ours = `SELECT task_id FROM orders WHERE task_id IN (SELECT value FROM json_each(?)) AND ${UNBOOKED}`;
  const finished = await troika(env).tasks.finished(await column(env, ours, JSON.stringify(taskIds)));
  await each(finished, (task) => bookTask(env, task, onFailure));
}
