/** A Worker that proves statements about its users' private data, and erases a user on request. */
import { ClientError, parseExactJson } from "troika/client";
import { type Check, type Env, sql } from "./env.ts";
import { eraseTasks, eraseUser, findObstacle } from "./erasure.ts";
import { checkOrder, placeOrder, readOrder } from "./orders.ts";

const ROUTE = /^\/users\/([^/]+)(?:\/orders\/([^/]+))?$/;
const ID = /^[\w-]{1,64}$/;
/** Sealing adds a third, and the cluster accepts 1 MiB. Send larger inputs as sealed files. */
const INPUT_BYTES_MAX = 700_000;
const RETRY_DELAY_S = 30;
/** A Queue accepts at most 100 messages in one call. */
const PAGE_ROWS = 100;

const problem = (status: number, error: string): Response => Response.json({ error }, { status });

/** Returns the request's JSON, or the response that rejects it. */
async function readInput(request: Request): Promise<object | Response> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of request.body ?? []) {
    bytes += chunk.length;
    if (bytes > INPUT_BYTES_MAX) return problem(413, `the input is larger than ${INPUT_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  try {
    // Unlike JSON.parse, this never rounds a number.
    return parseExactJson(await new Blob(chunks).bytes()) as object;
  } catch {
    return problem(400, "the body must be JSON");
  }
}

async function getOrder(env: Env, user: string, id: string, status = 200): Promise<Response> {
  const found = await readOrder(env, user, id);
  if (found === undefined) return problem(404, "there is no such order");
  // The number would tell a user how many orders the others have placed.
  const { number: _, ...order } = found;
  return Response.json(order, { status });
}

/** Responds with 201 for a new order. An existing one keeps its first input, so a caller can always retry. */
async function putOrder(request: Request, env: Env, user: string, id: string): Promise<Response> {
  const input = await readInput(request);
  if (input instanceof Response) return input;
  try {
    const isNew = !(await readOrder(env, user, id)) && (await placeOrder(env, user, id, input));
    const order = await readOrder(env, user, id);
    if (order?.status === "open") await env.CHECKS.send({ order: order.number });
    return await getOrder(env, user, id, isNew ? 201 : 200);
  } catch (error) {
    if (error instanceof ClientError && error.kind === "input") return problem(422, error.message);
    console.error(`could not place an order: ${error}`);
    return problem(503, "the service is unavailable: send the request again");
  }
}

/** Responds with 204 once everything is erased, or with 202 if the cluster's part has to wait. */
async function deleteUser(env: Env, user: string): Promise<Response> {
  const found = await sql(env, "SELECT tag FROM users WHERE id = ?", user).first<{ tag: string }>();
  if (found === null) return problem(404, "there is no such user");
  const { tag } = found;
  // Check before erasing the ID, so that a retry doesn't get a 404. After an outage, `eraseTasks` checks again.
  const obstacle = await findObstacle(env, tag).catch(() => undefined);
  if (obstacle) {
    console.error(obstacle);
    return problem(
      503,
      "nothing was erased, because the service is misconfigured: send the request again later",
    );
  }
  await eraseUser(env, tag);
  try {
    await eraseTasks(env, tag);
    return new Response(null, { status: 204 });
  } catch (error) {
    console.error(`could not erase the tasks with the tag ${tag}, so the sweep will: ${error}`);
    return new Response(null, { status: 202 });
  }
}

function check(env: Env, message: Check): Promise<void> {
  if ("erased_tag" in message) return eraseTasks(env, message.erased_tag);
  if ("order" in message) return checkOrder(env, "number", message.order);
  return checkOrder(env, "task_id", message.task_id);
}

/** Sends a message for each row. The query must select one value, and return those after its parameter in order. */
async function sendEach(env: Env, query: string, first: number | string): Promise<void> {
  for (let after: unknown = first; ;) {
    const { results } = await sql(env, `${query} LIMIT ${PAGE_ROWS}`, after).all<Check>();
    if (results.length === 0) return;
    await env.CHECKS.sendBatch(results.map((body) => ({ body })));
    [after] = Object.values(results.at(-1) ?? {});
  }
}

export default {
  async fetch(request, env) {
    // Authenticate the caller here, and check that they may act for this user.
    const [, user, id] = ROUTE.exec(new URL(request.url).pathname) ?? [];
    if ([user, id].some((part) => part && !ID.test(part)))
      return problem(400, "an ID must have 1 to 64 characters from A-Z, a-z, 0-9, _ and -");
    if (user && id && request.method === "PUT") return putOrder(request, env, user, id);
    if (user && id && request.method === "GET") return getOrder(env, user, id);
    if (user && !id && request.method === "DELETE") return deleteUser(env, user);
    // `wrangler dev` serves only this Worker, so in development we let pools, the CLI and the dashboard through.
    if (env.TROIKA_LOCAL_URL) return env.TROIKA.fetch(request);
    return problem(404, "use PUT or GET /users/USER/orders/ID, or DELETE /users/USER");
  },

  async queue({ messages }, env) {
    for (const message of messages) {
      try {
        await check(env, message.body);
        message.ack();
      } catch (error) {
        // If the Queue gives up on this message, the sweep sends another.
        console.error(`could not handle message ${message.id}: ${error}`);
        message.retry({ delaySeconds: RETRY_DELAY_S });
      }
    }
  },

  /** The sweep recovers from crashes, lost messages, broken provers and restores. No order can stop it. */
  async scheduled(_controller, env) {
    await sendEach(env, "SELECT tag AS erased_tag FROM users WHERE id IS NULL AND tag > ? ORDER BY tag", "");
    await sendEach(
      env,
      `SELECT number AS "order" FROM orders WHERE status = 'open' AND number > ? ORDER BY number`,
      0,
    );
  },
} satisfies ExportedHandler<Env, Check>;
