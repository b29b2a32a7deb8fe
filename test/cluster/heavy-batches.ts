/**
 * Sends full batches while the router and three replicas share a 128 MB heap. Either their JSON takes
 * many times its size once it is parsed, or the backlog has already taken most of the memory.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { startMemoryBucket } from "../support/memory-bucket.ts";
import { untilReady } from "../support/troika.ts";
import { startWorkerd } from "../support/workerd.ts";

/** Leaves space for the other fields in a batch of 500 items. */
const CONTENT_BYTES = 5_150_000;
/** Takes 99% of the memory that the replicas allow for records. */
const BACKLOG_TASKS = 77_000;
/** The manual recommends this setting for large items of tiny objects, which don't fit next to the default backlog. */
const REDUCED_MEMORY = { MEMORY_MB: "96" };
/** Takes 99% of the memory that this setting allows for records. */
const REDUCED_BACKLOG_TASKS = 47_500;
const WITH_SPARE_MEMORY = "tiny objects with a full backlog and MEMORY_MB=96";
const ITEM_BYTES = 1_040_000;
const RETRY_FOR_MS = 120_000;

type Send = (method: string, path: string, body: string) => Promise<string>;
/** Returns JSON of about this many bytes. */
type Shape = (bytes: number) => string;

let unique = 36 ** 4;
const newName = (): string => (unique++).toString(36);
const repeated = (count: number, part: () => string): string => Array.from({ length: count }, part).join();

/** The first number can't be a double, so the router has to parse the list twice. */
function listOf(part: () => string): Shape {
  return (bytes) => `[12345678901234567891,${repeated(Math.floor(bytes / (part().length + 1)) - 8, part)}]`;
}

const text: Shape = (bytes) => `"${"x".repeat(bytes)}"`;
const empties: Shape = (bytes) => `[${repeated(Math.floor(bytes / 3), () => "{}")}]`;
const exactEmpties = listOf(() => "{}");
const nested = listOf(() => "[".repeat(20) + "]".repeat(20));
const keys = listOf(() => `{"${newName()}":0}`);

function operations(send: Send, count: number, shape: Shape): Promise<string> {
  const item = () =>
    `{"operation_id":"${newName()}","type":"t","ttl_ms":1000,"payload":${shape(CONTENT_BYTES / count)}}`;
  return send("POST", "/operations", `{"items":[${repeated(count, item)}]}`);
}

function tasks(send: Send, count: number, shape: Shape): Promise<string> {
  const item = () => `{"circuit":"x","input":{"id":"${newName()}","p":${shape(CONTENT_BYTES / count)}}}`;
  return send("POST", "/tasks/batch", `{"items":[${repeated(count, item)}]}`);
}

async function expectProblem(response: Promise<string>, code?: string): Promise<void> {
  const body = await response;
  if (/"code":"([^"]+)"/.exec(body)?.[1] !== code)
    throw new Error(`expected ${code ?? "no problem"}, but got ${body.slice(0, 400)}`);
}

/** Repeats a request while the router is busy, or the earlier operations haven't expired yet. */
async function untilAccepted(request: () => Promise<string>): Promise<void> {
  const until = Date.now() + RETRY_FOR_MS;
  let body = await request();
  while (body.includes('"code":"overloaded"') && Date.now() < until) {
    await sleep(1_000);
    body = await request();
  }
  await expectProblem(Promise.resolve(body));
}

async function fillBacklog(send: Send, count: number): Promise<void> {
  const item = () => `{"circuit":"noop","input":{"data":"${crypto.randomUUID()}"}}`;
  for (let sent = 0; sent < count; sent += 500)
    await expectProblem(send("POST", "/tasks/batch", `{"items":[${repeated(500, item)}]}`));
}

const CASES: Readonly<Record<string, (send: Send) => Promise<void>>> = {
  "tasks of empty objects": (send) => expectProblem(tasks(send, 500, empties)),
  "tasks of nested lists": (send) => expectProblem(tasks(send, 5, nested)),
  "tasks of distinct keys": (send) => expectProblem(tasks(send, 500, keys)),
  "operations of empty objects": (send) => expectProblem(operations(send, 500, exactEmpties)),
  "one oversized operation": (send) => expectProblem(operations(send, 1, exactEmpties), "too-large"),
  "operations with a full backlog": async (send) => {
    await fillBacklog(send, BACKLOG_TASKS);
    await Promise.all(
      [500, 500, 500, 6, 6].map((count) => untilAccepted(() => operations(send, count, text))),
    );
  },
  [WITH_SPARE_MEMORY]: async (send) => {
    await fillBacklog(send, REDUCED_BACKLOG_TASKS);
    for (const shape of [exactEmpties, nested, keys]) {
      const put = `{"type":"t","ttl_ms":1000,"payload":${shape(ITEM_BYTES)}}`;
      await untilAccepted(() => send("PUT", `/operations/${newName()}`, put));
      await untilAccepted(() => operations(send, 500, shape));
    }
    // Tasks come last, because they keep their memory.
    const task = `{"input":{"p":${nested(ITEM_BYTES)}}}`;
    await untilAccepted(() => send("POST", "/tasks/x", task));
  },
};

/** Runs each case on its own cluster, and throws if one doesn't survive. */
export async function heavyBatches(report: (survived: string) => void): Promise<void> {
  const bucket = await startMemoryBucket();
  try {
    for (const [name, run] of Object.entries(CASES)) {
      const variables = {
        BENCH: "on",
        ...bucket.variables,
        ...(name === WITH_SPARE_MEMORY && REDUCED_MEMORY),
      };
      const workerd = await startWorkerd(variables, [], undefined, ["--max-heap-size=128"]);
      const send: Send = async (method, path, body) =>
        (await fetch(`${workerd.url}/api/v1${path}`, { method, body })).text();
      try {
        await untilReady(workerd.url);
        await expectProblem(send("PUT", "/circuits/x", '{"system":"external"}'));
        await run(send);
        report(`survived ${name}`);
      } catch (error) {
        // Let the runtime's last words arrive.
        await sleep(500);
        const cause = workerd.logs.find((line) => line.includes("heap limit")) ?? error;
        throw new Error(`${name}: ${cause}`, { cause: error });
      } finally {
        await workerd.close();
      }
    }
  } finally {
    bucket.close();
  }
}
