/** A Worker that proves statements about its users' private data, and erases a user on request. */
import { ClientError, type FinishedMessage, parseExactJson } from "troika/client";
import { fingerprint } from "troika/client/sealed";
import { column, type Env, each } from "./env.ts";
import { book, readOrder, retry, submit } from "./orders.ts";
import { authenticate, eraseLateTasks, eraseTasks, eraseUser, tagOf } from "./users.ts";

const ROUTE = /^(?:GET|PUT) \/me\/orders\/([\w-]{1,64})$|^DELETE \/me$/;
/** Sealing adds a third, and the cluster accepts 1 MiB. Send larger inputs as sealed files. */
const INPUT_BYTES_MAX = 700_000;

const problem = (status: number, error: string): Response => Response.json({ error }, { status });

async function readInput({ body }: Request): Promise<object> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of body ?? []) {
    bytes += chunk.length;
    if (bytes > INPUT_BYTES_MAX) throw new Error(`it is larger than ${INPUT_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  // Unlike JSON.parse, this never rounds a number.
  return parseExactJson(await new Blob(chunks).bytes());
}

async function getOrder(env: Env, tag: string, id: string, hash?: string): Promise<Response> {
  const { task_id } = (await readOrder(env, tag, id)) ?? {};
  // The task may have finished before we stored its ID, and then no further message comes.
  if (task_id) await book(env, [task_id]);
  const order = await readOrder(env, tag, id);
  if (!order) return hash ? problem(410, "the user is being erased") : problem(404, "there is no such order");
  if (hash && hash !== order.hash) return problem(409, "this order has a different input");
  return Response.json({ status: order.status, ...JSON.parse(order.result) });
}

async function putOrder(request: Request, env: Env, tag: string, id: string): Promise<Response> {
  const input = await readInput(request).catch((error: Error) => error);
  if (input instanceof Error) return problem(400, `the body can't be read as JSON: ${input.message}`);
  const hash = await fingerprint({ tag, id, input }, env.ORDER_SECRET);
  const order = await readOrder(env, tag, id);
  if (!order || (order.status === "lost" && order.hash === hash)) await submit(env, tag, id, hash, input);
  return getOrder(env, tag, id, hash);
}

async function route(request: Request, env: Env): Promise<Response> {
  const { pathname } = new URL(request.url);
  // `wrangler dev` serves only this Worker, so in development we let pools, the CLI and the dashboard through.
  if (env.TROIKA_LOCAL_URL && !/^\/me\b/.test(pathname)) return env.TROIKA.fetch(request);
  const [matched, id] = ROUTE.exec(`${request.method} ${pathname}`) ?? [];
  if (!matched)
    return problem(404, "use DELETE /me, or PUT or GET /me/orders/ID with 1 to 64 of A-Za-z0-9_-");
  const user = await authenticate(request, env);
  if (!user) return problem(401, "the caller isn't authenticated");
  // Read the tag before the body, or a slow upload could recreate a user who was erased meanwhile.
  const tag = await tagOf(env, user, request.method === "PUT");
  if (request.method === "DELETE") {
    if (tag) await eraseUser(env, tag);
    return new Response(null, { status: 204 });
  }
  if (!tag) return problem(404, "there is no such order");
  return request.method === "PUT" ? putOrder(request, env, tag, id) : getOrder(env, tag, id);
}

export default {
  fetch: (request, env) =>
    route(request, env).catch((error) => {
      if (error instanceof ClientError && error.kind === "input") return problem(422, error.message);
      console.error(`could not handle a request: ${error}`);
      return problem(503, "the service is unavailable: send the request again");
    }),

  async queue({ messages }, env) {
    const tags = messages.flatMap(({ body }) => body.tags ?? []);
    const taskIds = messages.map(({ body }) => body.task_id);
    // A restore announces the tasks that it revives, including those of erased users.
    await eraseLateTasks(env, tags);
    await book(env, taskIds);
  },

  /** Makes up for lost messages and dead requests. The order is random, so that no row can starve the others. */
  async scheduled(_controller, env) {
    const tags = await column(env, "SELECT tag FROM users WHERE erase_until NOT NULL ORDER BY random()");
    await each(tags, (tag) => eraseTasks(env, tag));
    const open = await column(env, "SELECT task_id FROM orders WHERE status = 'open' ORDER BY random()");
    // Only the cron retries tasks. If their own messages did, a broken machine would keep us in a loop.
    while (open.length > 0) await book(env, open.splice(0, 500), retry);
  },
} satisfies ExportedHandler<Env, FinishedMessage>;
