/** Sends the requests that take the most memory to a cluster with 128 MB, on top of a backlog. */
import { setTimeout as sleep } from "node:timers/promises";
import { Random } from "../raft/simulation/random.ts";
import { newName, repeated, SHAPES, type Shape } from "./json-shapes.ts";
import { type Sender, type Sent, underLoad } from "./limited-cluster.ts";

/** The backlog that three replicas in one isolate must hold. It takes 96% of their memory for records. */
export const FULL_BACKLOG_TASKS = 50_000;
/** These sizes leave space for the other fields. */
const [SMALL_BYTES, ITEM_BYTES, BATCH_BYTES] = [64_000, 1_048_000, 5_150_000];
const MIX_CLIENTS = 40;
const MIX_REQUESTS_EACH = 4;
const UNAWAITED_CLIENTS = 6;
const UNAWAITED_EACH = 4;
const WAITS = 1_000;
const WAITING_MS_MIN = 30_000;
const SLOW_MESSAGE_MS = 300;
const REPLICAS = ["coordinator-1", "coordinator-2", "coordinator-3"];

const post = (path: string, body: NonNullable<Sent["body"]>): Sent => ({
  method: "POST",
  path: `/api/v1${path}`,
  body,
});
const input = (content: string): string => `"input":{"id":"${newName()}","p":${content}}`;
const payload = (content: string): string => `"type":"t","ttl_ms":1000,"payload":${content}`;

const task = (content: string): Sent => post("/tasks/unproved", `{${input(content)}}`);
const operation = (content: string): Sent => ({
  ...post(`/operations/${newName()}`, `{${payload(content)}}`),
  method: "PUT",
});
const event = (content: string): Sent => ({
  method: "POST",
  path: "/events",
  body: `{"event":{"Critical":{"K":{"p":${content}}}}}`,
});

function tasks(count: number, shape: Shape, bytes = BATCH_BYTES): Sent {
  const item = () => `{"circuit":"unproved",${input(shape(Math.floor(bytes / count)))}}`;
  return post("/tasks/batch", `{"items":[${repeated(count, item)}]}`);
}

function operations(count: number, shape: Shape, bytes = BATCH_BYTES): Sent {
  const item = () => `{"operation_id":"${newName()}",${payload(shape(Math.floor(bytes / count)))}}`;
  return post("/operations", `{"items":[${repeated(count, item)}]}`);
}

const invalid = (sent: Sent): Sent => ({ ...sent, rejected: "invalid-request" });
const tooLarge = (sent: Sent): Sent => ({ ...sent, rejected: "too-large" });
const times = (count: number, build: () => Sent): Sent[] => Array.from({ length: count }, build);
const list = (count: number, text: string): string => `[${repeated(count, () => text)}]`;
const { text, decimals, digits, "empty objects": empties, "nested lists": nested } = SHAPES;

/** A 224 × 224 × 3 image, and a rollup's input with 155,000 values. */
const realInputs = (): Sent[] => [
  task(list(224, list(224, "[255,255,255]"))),
  task(list(155, list(1_000, '"123"'))),
];

function withEachShape(
  name: string,
  build: (shape: Shape) => readonly Sent[],
): [string, () => readonly Sent[]][] {
  return Object.entries(SHAPES).map(([of, shape]) => [`${name} of ${of}`, () => build(shape)]);
}

/** Each case sends all of its requests at once. */
const CASES: readonly (readonly [name: string, build: () => readonly Sent[]])[] = [
  ["200 small tasks of text", () => times(200, () => task(text(SMALL_BYTES)))],
  ["50 tasks of 40,000 empty objects", () => times(50, () => task(list(40_000, "{}")))],
  ["100 small tasks of nested lists", () => times(100, () => task(nested(SMALL_BYTES)))],
  ["six full tasks of nested lists", () => times(6, () => task(nested(ITEM_BYTES)))],
  ["six full operations of wide text", () => times(6, () => operation(SHAPES["wide text"](ITEM_BYTES)))],
  ["an operation of decimals", () => [operation(decimals(ITEM_BYTES))]],
  ["real inputs", realInputs],
  [
    "a batch with too many items",
    () => [invalid(post("/tasks/batch", `{"items":${list(1_700_000, "{}")}}`))],
  ],
  ["a list as a batch", () => [tooLarge(post("/tasks/batch", list(1_700_000, "{}")))]],
  [
    "a batch with a mistake at its end",
    () => [invalid(post("/operations", `${operations(500, empties).body}?`))],
  ],
  ["a truncated batch", () => [invalid(post("/operations", `${operations(1, empties).body}`.slice(0, -9)))]],
  [
    "a batch in UTF-16",
    () => [post("/operations", Buffer.from(`\uFEFF${operations(500, empties, 2_500_000).body}`, "utf16le"))],
  ],
  ["blank lines before a mistake", () => [invalid(post("/operations", `${"\n".repeat(BATCH_BYTES)}?`))]],
  ["unclosed lists", () => [invalid(post("/proofs/verify", "[".repeat(BATCH_BYTES)))]],
  [
    "a list of invalid values",
    () => [
      invalid(post("/tasks/merkle", `{"leaves":${list(500_000, "0")}}`)),
      invalid(post("/tasks/batch/wait", `{"task_ids":${list(130_000, "0")}}`)),
      invalid(post("/workers/w/heartbeat", `{"boot_id":"b","leases":${list(340_000, "{}")}}`)),
    ],
  ],
  [
    "a record of invalid values",
    () => [invalid(post("/tasks/unproved", `{"files":${SHAPES["one large object"](ITEM_BYTES)}}`))],
  ],
  ["six full batches without a length", () => times(6, () => ({ ...operations(500, text), chunked: true }))],
  ...withEachShape("full items", (shape) =>
    [task, operation, event].map((build) => build(shape(ITEM_BYTES))),
  ),
  ...withEachShape("full batches", (shape) => [tasks(500, shape), tasks(5, shape), operations(5, shape)]),
  ...withEachShape("an oversized item", (shape) =>
    [tasks, operations].map((of) => tooLarge(of(1, shape, 2_600_000))),
  ),
  [
    "the heaviest proofs",
    () =>
      [digits(ITEM_BYTES), empties(1_570_000), SHAPES["one large object"](2_600_000)].map((proof) => {
        const filler = SHAPES["wide text"](BATCH_BYTES - proof.length);
        return post("/proofs/verify", `{"circuit":"merkle","public_inputs":[${filler}],"proof":${proof}}`);
      }),
  ],
];

/** Returns a request of a random kind and shape. Each order of magnitude of its size is equally likely. */
function randomRequest(random: Random): Sent {
  const shape = random.pick(Object.values(SHAPES)) ?? text;
  const bytesUpTo = (max: number): number => Math.floor(2_000 * (max / 2_000) ** random.next());
  const chunked = random.chance(0.2);
  if (random.chance(0.8))
    return { ...random.pick([task, operation, event])(shape(bytesUpTo(ITEM_BYTES))), chunked };
  return {
    ...random.pick([tasks, operations])(random.pick([5, 20]), shape, bytesUpTo(BATCH_BYTES)),
    chunked,
  };
}

async function sendMix(sender: Sender, seed: number): Promise<void> {
  const sendAll = async (_: unknown, client: number): Promise<void> => {
    const random = new Random(seed * MIX_CLIENTS + client);
    for (let nth = 0; nth < MIX_REQUESTS_EACH; nth++) await sender.send(randomRequest(random));
  };
  await Promise.all(Array.from({ length: MIX_CLIENTS }, sendAll));
}

async function readMany(sender: Sender): Promise<void> {
  const content = SHAPES["wide text"](ITEM_BYTES);
  const put = { ...operation(content), body: `{"type":"t","payload":${content}}` };
  await sender.send(put);
  await Promise.all(Array.from({ length: 200 }, () => sender.send({ method: "GET", path: put.path })));
}

/** Has a thousand clients wait for a task while full batches arrive. */
async function waitMany(sender: Sender): Promise<void> {
  const path = `/api/v1/tasks/${(await sender.send(task("0"))).task_id}`;
  let isLoaded = true;
  async function wait(_: unknown, nth: number): Promise<void> {
    await sleep(10 * nth);
    while (isLoaded) {
      const { status } = await sender.send({ method: "GET", path: `${path}?wait=25` });
      if (status !== "pending") throw new Error(`a wait returned the status ${status}`);
    }
  }
  async function load(): Promise<void> {
    await sleep(WAITING_MS_MIN);
    await Promise.all(times(2, () => operations(500, text)).map((sent) => sender.send(sent)));
    isLoaded = false;
  }
  await Promise.all([load(), ...Array.from({ length: WAITS }, wait)]);
}

/**
 * Puts large operations without waiting for them, while the replicas' messages are delayed. The replicas then hold
 * each command for longer than its request lasts.
 */
async function outpaceReplicas(sender: Sender, slow: readonly string[]): Promise<void> {
  const inject = (fault: object) =>
    Promise.all(slow.map((name) => sender.post(`/api/v1/faults/${name}`, fault)));
  const content = SHAPES["wide text"](ITEM_BYTES);
  const putAll = async (): Promise<void> => {
    for (let nth = 0; nth < UNAWAITED_EACH; nth++) {
      const put = operation(content);
      await sender.send({ ...put, path: `${put.path}?wait=0` });
    }
  };
  // Both ends of a link delay its messages.
  await inject({ action: "degrade", delay_ms: SLOW_MESSAGE_MS / Math.min(2, slow.length) });
  await Promise.all(Array.from({ length: UNAWAITED_CLIENTS }, putAll));
  await inject({ action: "heal" });
}

/** Runs the cases whose names match, one after another on the same cluster. Throws if it doesn't survive one. */
export function heavyRequests(
  { backlog, only, seed }: { readonly backlog: number; readonly only: RegExp; readonly seed: number },
  report: (survived: string) => void = () => {},
): Promise<string> {
  return underLoad(async (sender) => {
    const waiting = () => `{"circuit":"noop","input":{"data":"${crypto.randomUUID()}"}}`;
    for (let sent = 0; sent < backlog; sent += 500)
      await sender.send(post("/tasks/batch", `{"items":[${repeated(500, waiting)}]}`));
    const run = async (name: string, send: () => Promise<unknown>): Promise<void> => {
      if (!only.test(name)) return;
      await send();
      // Otherwise, these tasks would add up, until the cluster rejected the next case's requests.
      await sender.post("/api/v1/tasks/bulk", { action: "cancel", filter: { circuit: "unproved" } });
      report(`survived ${name}`);
    };
    for (const [name, build] of CASES)
      await run(name, () => Promise.all(build().map((sent) => sender.send(sent))));
    await run("many reads of a large record", () => readMany(sender));
    await run("a thousand waits", () => waitMany(sender));
    await run("unawaited writes to slow replicas", () => outpaceReplicas(sender, REPLICAS));
    for (const name of REPLICAS)
      await run(`unawaited writes while ${name} is slow`, () => outpaceReplicas(sender, [name]));
    await run(`mix ${seed}`, () => sendMix(sender, seed));
  });
}
