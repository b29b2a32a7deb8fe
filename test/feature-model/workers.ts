/** The moves of two workers, which use the worker protocol directly. */
import assert from "node:assert/strict";
import type { Client } from "../../src/client/index.ts";
import { isOpen, type Lease, parentIdsOf, type Task } from "./model.ts";
import { type Move, outcomeOf, PRIVATE, type World } from "./world.ts";

export const WORKERS = ["one-key", "both-keys"] as const;
/** How long a pull waits for a task that it must receive. */
const PULL_SECONDS = 25;

const recipientsOf = ({ recipients }: World, workerId: string): string[] =>
  recipients.slice(0, workerId === "one-key" ? 1 : 2);

const bootIdOf = ({ model }: World, workerId: string): string => model.state.bootIds.get(workerId) ?? "first";

export const textOf = async ({ files }: Client, fileId: string): Promise<string> =>
  Buffer.from(await files.bytes(fileId)).toString();

/** Registers both workers. Unless a worker has restarted, this doesn't affect its leases. */
export const registerWorkers: Move = async (world) => {
  for (const workerId of WORKERS)
    await world.site.prover.workers.register({
      worker_id: workerId,
      boot_id: bootIdOf(world, workerId),
      max_concurrent_tasks: 200,
      capabilities: ["files"],
      reads_parents: true,
      recipients: recipientsOf(world, workerId),
      circuits: [...world.keyHashes].map(([name, hash]) => ({ name, vk_hash: hash })),
    });
};

export const restartWorker: Move = async (world) => {
  const { model } = world;
  const workerId = world.random.pick(WORKERS);
  world.note("restart a worker", workerId);
  model.state.bootIds.set(workerId, world.unique("boot"));
  await registerWorkers(world);
  for (const lease of model.state.leases) {
    const task = currentTaskOf(world, lease);
    if (task !== undefined && lease.workerId === workerId && !lease.isRestored) model.requeue(task);
  }
};

/** Returns the lease's task, unless the lease has ended. */
function currentTaskOf({ model }: World, { id, taskId }: Lease): Task | undefined {
  const task = model.state.tasks.get(taskId);
  return task?.leaseId === id ? task : undefined;
}

/** Checks that a worker reads its parents' current results. A pool compares their hashes after a restore. */
async function checkParents({ model, site: { prover } }: World, { content }: Task): Promise<void> {
  for (const parentId of parentIdsOf(content)) {
    const { file } = await prover.files.result(parentId);
    const expected = model.state.tasks.get(parentId)?.result;
    assert.equal(file?.sha256, expected?.file.sha256, `the result of ${parentId} has the wrong hash`);
    assert.equal(await textOf(prover, file?.file_id ?? ""), expected?.text);
  }
}

export const pull: Move = async (world) => {
  const { model } = world;
  const { prover } = world.site;
  const workerId = world.random.pick(WORKERS);
  const allowed = model.tasks.filter(
    ({ status, content: { circuit, sealed } }) =>
      status === "pending" &&
      !model.state.paused.has(circuit) &&
      (sealed === undefined || recipientsOf(world, workerId).includes(sealed.sealed.recipient)),
  );
  const due = allowed.filter(({ wasInterrupted }) => !wasInterrupted);
  const request = { boot_id: bootIdOf(world, workerId), max: 1, wait: due.length > 0 ? PULL_SECONDS : 0 };
  const [lease] = await prover.workers.pull(workerId, request);
  world.note(lease === undefined ? "pull: nothing" : "pull: a task", workerId, lease?.task_id);
  if (lease === undefined) return assert.deepEqual(due, [], "the worker received none of its tasks");
  const task = allowed.find(({ id }) => id === lease.task_id);
  assert(task, `${workerId} received ${lease.task_id}, which it must not run`);
  const { circuit, owner, secret, sealed, text } = task.content;
  const rivals = due.filter(({ content }) => content.circuit === circuit && content.owner === owner);
  const overtaken = rivals.find(({ priority }) => priority > task.priority);
  assert(task.wasInterrupted || !overtaken, `${task.id} overtook ${overtaken?.id}, which is more urgent`);
  if (sealed === undefined) assert.deepEqual(lease.input, { secret });
  if (text !== undefined) assert.equal(await textOf(prover, Object(lease.files?.trace).file_id), text);
  await checkParents(world, task);
  Object.assign(task, { status: "leased", leaseId: lease.lease_id });
  model.state.leases.add({ id: lease.lease_id, taskId: task.id, workerId });
};

/** Delivers a result. A late one is accepted if its task is open, or has failed and has no duplicate. */
async function complete(world: World, lease: Lease): Promise<void> {
  const { model } = world;
  const { prover } = world.site;
  const task = model.state.tasks.get(lease.taskId);
  const text = world.random.chance(0.3) ? `${PRIVATE}result` : world.unique(`${PRIVATE}result`);
  const file = await prover.files.upload(Buffer.from(text), { keep_ms: 0 });
  const outcome = await outcomeOf(
    prover.workers.complete(lease.id, { worker_id: lease.workerId, proof: file }),
  );
  world.note(`deliver ${currentTaskOf(world, lease) ? "a" : "a late"} result: ${outcome}`, lease);
  model.state.leases.delete(lease);
  if (task === undefined) return assert.equal(outcome, "lease-unknown");
  const isWanted = isOpen(task) || (task.status === "failed" && !model.duplicateOf(task.content));
  assert.equal(outcome, isWanted ? "ok" : "lease-superseded");
  if (!isWanted) return;
  task.result = { text, file };
  model.finish(task, "completed");
}

/** Completes, fails or releases a lease, or delivers a result for one that has ended. */
export const endLease: Move = async (world) => {
  const { model, random } = world;
  const leases = [...model.state.leases];
  const lease = random.pick(
    random.chance(0.8) ? leases.filter((each) => currentTaskOf(world, each)) : leases,
  );
  if (lease === undefined) return;
  const task = currentTaskOf(world, lease);
  if (task === undefined || random.chance(0.6)) return complete(world, lease);
  const { workers } = world.site.prover;
  const worker = { worker_id: lease.workerId };
  if (random.chance(0.5)) {
    world.note("release a lease", lease);
    await workers.release(lease.id, worker);
    model.requeue(task);
    model.state.leases.delete(lease);
  } else {
    world.note("fail a task", lease);
    const message = `${PRIVATE}${task.content.owner}-error`;
    await workers.fail(lease.id, { ...worker, error_code: "bad-input", message, retryable: false });
    model.finish(task, "failed");
  }
};
