/** A shop that orders proofs. It wraps the client, fakes it in its tests, and retries waits that time out. */
import { type Client, ClientError, createClient, type TaskCalls } from "troika-client";

type Task = Awaited<ReturnType<TaskCalls["wait"]>>;
type Item = Parameters<TaskCalls["batch"]>[0][number];
type Queue = Pick<TaskCalls, "submit" | "wait" | "cancel">;

/** Labels every task that the shop submits, and records its reads. */
function instrumented({ tasks }: Client, reads: Set<string>): TaskCalls {
  const label = (body: object) => ({ ...body, tags: ["typescript-shop"] });
  return {
    ...tasks,
    submit: (circuit, body, options) => tasks.submit(circuit, label(body), options),
    batch: (items, options) =>
      tasks.batch(
        items.map((item) => ({ ...item, priority: (item.priority ?? 0) + 1 })),
        options,
      ),
    wait: (id, options) => tasks.wait(id, { ...options, timeout_ms: options?.timeout_ms ?? 60_000 }),
    async get(id, options) {
      reads.add("get");
      return tasks.get(id, options);
    },
    async proof(id, options) {
      reads.add(options?.file ?? "proof");
      return tasks.proof(id, options);
    },
    async *waitMany(ids, options) {
      reads.add("waitMany");
      yield* tasks.waitMany(ids, options);
    },
  };
}

/** The fake of the shop's unit tests. */
class Failing implements Queue {
  async submit(_circuit: string, _body: object) {
    return { task_id: "fake" } as Awaited<ReturnType<Queue["submit"]>>;
  }
  async wait(task_id: string) {
    return { task_id, status: "failed" } as Task;
  }
  cancel: Queue["cancel"] = () => Promise.reject(new Error("not expected"));
}

/** Describes the order's outcome. It cancels the task after two waits have timed out. */
async function order(queue: Queue, circuit: string, body: object, timeout_ms = 60_000): Promise<string> {
  try {
    const { task_id } = await queue.submit(circuit, body);
    for (let round = 0; round < 2; round++) {
      const { status }: Task = await queue.wait(task_id, { timeout_ms });
      if (status === "completed" || status === "failed") return `task ${status}`;
    }
    await queue.cancel(task_id);
    return `task ${(await queue.wait(task_id)).status}`;
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return `error ${error.code}, retryable ${error.retryable}`;
  }
}

const reads = new Set<string>();
const tasks = instrumented(createClient({ url: process.env.TROIKA_URL ?? "" }), reads);
const preimage = (block: number) => ({ preimage: ["900", String(block)] });
console.log(await order(tasks, "preimage", { input: preimage(1) }));
console.log(await order(tasks, "preimage", { input: preimage(2), delay_ms: 3_600_000 }, 200));
console.log(await order(tasks, "missing", { input: {} }));
console.log(await order(new Failing(), "preimage", {}));

const items: Item[] = [3, 4].map((block) => ({ circuit: "", input: {}, name: `block ${block}` }));
for (const [index, item] of items.entries()) {
  item.circuit = "preimage";
  item.input = preimage(3 + index);
  item.max_attempts = index === 0 ? 3 : 101;
  item.tags = ["batch"];
  item.tags.push("typescript-shop");
}
const [accepted, refused] = (await tasks.batch(items)).items;
console.log("batch:", refused && "problem" in refused && refused.problem.code);
for await (const { task_id, status } of tasks.waitMany(
  accepted && "task_id" in accepted ? [accepted.task_id] : [],
)) {
  const { protocol } = (await tasks.proof(task_id)) as { protocol: string };
  console.log("ended:", status, protocol, (await tasks.get(task_id)).priority);
}
console.log("reads:", ...reads);

const { task_id } = await tasks.submit("preimage", { input: preimage(5), delay_ms: 3_600_000 });
await tasks
  .wait(task_id, { signal: AbortSignal.timeout(200) })
  .catch((error: Error) => console.log(error.name));
await tasks.cancel(task_id);
