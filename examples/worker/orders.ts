/**
 * Seals and stores orders, submits their tasks, and books the results. Every function here is safe to run twice, or
 * at the same time as another, because requests are retried and a Queue can deliver a message more than once.
 */
import { ClientError, parseExactJson, writeExactJson } from "troika/client";
import { seal } from "troika/client/sealed";
import { type Env, sql, troika } from "./env.ts";
import { eraseTasks } from "./erasure.ts";

interface Outcome {
  readonly status: "completed" | "failed";
  readonly proof?: unknown;
  readonly public_inputs?: unknown;
  readonly error_code?: string | undefined;
  readonly error?: string | undefined;
}

/** After these errors, the same envelope can never be proved. Any other error may be a broken machine's fault. */
const FINAL_ERRORS = /^(invalid-input|envelope-.*|result-to-missing|wrong-registration|wasm-mismatch)$/;

/** Returns an order with its proof, or undefined if there is no such order. It never includes the input. */
export async function readOrder(env: Env, user: string, id: string) {
  const row = await sql(
    env,
    `SELECT number, orders.id, circuit, task_id, status, proof, public_inputs, error_code, error
     FROM orders JOIN users USING (tag) WHERE users.id = ? AND orders.id = ?`,
    user,
    id,
  ).first<{ number: number; status: string; proof: string | null; public_inputs: string | null }>();
  if (row === null) return undefined;
  const parse = (json: string | null): unknown => JSON.parse(json ?? "null");
  return { ...row, proof: parse(row.proof), public_inputs: parse(row.public_inputs) };
}

/**
 * Stores an order, and returns whether it did. It doesn't if the ID is taken, or if the user is erased meanwhile.
 * Throws a `ClientError` of the kind `input` if the input doesn't fit the circuit.
 */
export async function placeOrder(env: Env, user: string, id: string, input: object): Promise<boolean> {
  const [, found] = await env.DB.batch<{ tag: string }>([
    sql(env, "INSERT INTO users (tag, id) VALUES (?, ?) ON CONFLICT DO NOTHING", crypto.randomUUID(), user),
    sql(env, "SELECT tag FROM users WHERE id = ?", user),
  ]);
  const tags = found?.results.map(({ tag }) => tag) ?? [];
  const circuit = await troika(env).circuits.get(env.CIRCUIT, { inputs: true });
  const sealing = { recipient: env.POOL_KEY, public: env.PUBLIC_INPUTS, circuit };
  const request = await seal(env.CIRCUIT, { input, tags }, sealing);
  const { meta } = await sql(
    env,
    `INSERT INTO orders (tag, id, circuit, request)
     SELECT tag, ?, ?, ? FROM users WHERE tag = ? AND id IS NOT NULL ON CONFLICT DO NOTHING`,
    id,
    env.CIRCUIT,
    writeExactJson(request),
    tags[0],
  ).run();
  return meta.changes > 0;
}

/** Ends an order. The condition on its status is what makes this happen only once. */
async function end(env: Env, number: number, outcome: Outcome): Promise<void> {
  const json = (value: unknown) => (value === undefined ? null : JSON.stringify(value));
  await sql(
    env,
    `UPDATE orders SET status = ?, proof = ?, public_inputs = ?, error_code = ?, error = ?, request = NULL
     WHERE number = ? AND status = 'open'`,
    outcome.status,
    json(outcome.proof),
    json(outcome.public_inputs),
    outcome.error_code ?? null,
    outcome.error ?? null,
    number,
  ).run();
}

/** Fails an order if the cluster will never accept its task, and rethrows any other error. */
async function endIfRejected(env: Env, number: number, circuit: string, error: unknown): Promise<void> {
  if (!(error instanceof ClientError)) throw error;
  const isOutdated = error.code === "circuit-retired" && circuit !== env.CIRCUIT;
  // An outage or a mistake in our configuration leaves the order open, so that it succeeds after the repair.
  if (error.kind !== "input" && !isOutdated) throw error;
  await end(env, number, { status: "failed", error_code: error.code, error: error.message });
}

/** Submits an open order's task, and returns its ID. The same envelope always gives the same task. */
async function submit(env: Env, number: number): Promise<string | undefined> {
  // Record the submission first, because it can create a task even if we never get the response.
  const { token } = await troika(env).session();
  await sql(
    env,
    "INSERT OR IGNORE INTO submissions SELECT tag, ?, circuit FROM orders WHERE number = ?",
    token,
    number,
  ).run();
  // Read the input only now, because its task may be missing for the very reason that its user was erased.
  const order = await sql(
    env,
    "SELECT tag, circuit, request FROM orders WHERE number = ? AND status = 'open'",
    number,
  ).first<{ tag: string; circuit: string; request: string }>();
  if (order === null) return undefined;
  try {
    const { task_id } = await troika(env).tasks.submit(
      order.circuit,
      parseExactJson(order.request) as object,
    );
    await sql(
      env,
      "UPDATE orders SET task_id = ? WHERE number = ? AND status = 'open'",
      task_id,
      number,
    ).run();
    return task_id;
  } catch (error) {
    await endIfRejected(env, number, order.circuit, error);
    return undefined;
  } finally {
    // If the user was erased during the submission, the erasure may have missed this task.
    const erased = await sql(env, "SELECT 1 FROM users WHERE tag = ? AND id IS NULL", order.tag).first();
    if (erased !== null) await eraseTasks(env, order.tag);
  }
}

async function findTask(env: Env, taskId: string | null | undefined) {
  try {
    return taskId ? await troika(env).tasks.get(taskId) : undefined;
  } catch (error) {
    if (error instanceof ClientError && error.code === "task-not-found") return undefined;
    throw error;
  }
}

/**
 * Brings the open order with this number or task up to date. We fetch the task instead of trusting a message,
 * because messages can arrive out of order.
 */
export async function checkOrder(
  env: Env,
  column: "number" | "task_id",
  value: number | string,
): Promise<void> {
  const order = await sql(
    env,
    `SELECT number, task_id FROM orders WHERE ${column} = ? AND status = 'open'`,
    value,
  ).first<{ number: number; task_id: string | null }>();
  if (order === null) return;
  // A new order has no task yet, and a restore can lose one. We also fetch a task that we have just submitted,
  // because its message may have arrived before we stored its ID.
  const task = (await findTask(env, order.task_id)) ?? (await findTask(env, await submit(env, order.number)));
  if (task === undefined) return;
  const { status, proof, public_inputs, error_code = status, error } = task;
  if (status === "completed") return end(env, order.number, { status, proof, public_inputs });
  if (status === "cancelled" || (status === "failed" && FINAL_ERRORS.test(error_code)))
    return end(env, order.number, { status: "failed", error_code, error });
  // Leave the retry to the sweep. If the task's own message caused it, a broken machine would keep us in a loop.
  if ((status !== "failed" && status !== "expired") || column === "task_id") return;
  console.error(`retrying task ${task.task_id} after the error ${error_code}`);
  await troika(env)
    .tasks.retry(task.task_id)
    .catch((thrown) => endIfRejected(env, order.number, task.circuit, thrown));
}
