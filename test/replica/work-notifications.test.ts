/**
 * Tests the WebSockets that notify workers of new work, using fake sockets.
 * test/cluster/work-notifications.test.ts uses real ones.
 */
import { afterEach, expect, test, vi } from "vitest";
import { OVER, WORK, WorkNotifier } from "../../src/replica/leader/work-notifications.ts";
import { taskOf } from "../state-machine/machine.ts";
import { EVENT, Group, NAMES } from "./harness.ts";

const WORKER = { worker_id: "w1", boot_id: "b1" };
const REGISTERED = { ...WORKER, max_concurrent_tasks: 1, circuits: ["merkle"], labels: {} };

let group: Group;
afterEach(() => {
  vi.restoreAllMocks();
  group.release();
});

/**
 * Registers the worker, and restarts the replicas so that they pick up its fake socket. Returns an array that
 * collects the messages sent to that socket.
 */
async function listening(): Promise<string[]> {
  await group.apply({ type: "register-worker", worker: REGISTERED });
  const told: string[] = [];
  const socket = {
    readyState: WebSocket.OPEN,
    deserializeAttachment: () => WORKER,
    send: (text: string) => void told.push(text),
    close: () => {},
  };
  group.platform.sockets = [socket as unknown as WebSocket];
  for (const name of NAMES) group.platform.instance(name).destroy();
  await group.time.outcome(group.read(group.leader));
  return told;
}

function refuse(): never {
  throw new TypeError("Can't call WebSocket send() after close().");
}

test("a socket that throws during a notification does not crash the leader", async () => {
  group = await Group.founded();
  const { leader, term } = { leader: group.leader, term: group.seen.term };
  await group.apply({ type: "register-worker", worker: REGISTERED });
  let asked = 0;
  const send = (): void => {
    asked++;
    refuse();
  };
  const socket = { readyState: WebSocket.OPEN, deserializeAttachment: () => WORKER, send, close: refuse };
  group.platform.sockets = [socket as unknown as WebSocket];
  for (const name of NAMES) group.platform.instance(name).destroy();
  await group.time.outcome(group.read(leader));
  const instances = NAMES.map((name) => group.platform.instance(name));
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "t1" }) });
  await group.apply(EVENT);
  expect(asked).toBeGreaterThan(0);
  expect(group.seen.term).toBe(term + 1);
  for (const { name, destroyed } of instances) expect([name, destroyed]).toEqual([name, false]);
});

test("a connected worker is notified of a retry, even if the backoff is longer than SLEEP_AFTER_MS", async () => {
  group = await Group.founded({ variables: { SLEEP_AFTER_MS: "1000" } });
  const told = await listening();
  await group.apply({ type: "submit-task", task: taskOf({ task_id: "t1", max_attempts: 9 }) });
  for (let attempt = 1; attempt <= 4; attempt++) {
    const pulled = await group.time.outcome(group.pull({ ...WORKER, max: 1, wait_ms: 20_000 }), 20_000);
    if (pulled.type !== "applied" || pulled.outcome.type !== "granted")
      throw new Error(JSON.stringify(pulled));
    const { lease_id = "" } = pulled.outcome.leases[0] ?? {};
    const failure = { error_code: "e", message: "", retryable: true };
    await group.apply({ type: "fail-lease", lease_id, worker_id: "w1", ...failure });
  }
  // Like a real pool, pull once and then wait for a notification.
  await group.time.outcome(group.pull({ ...WORKER, max: 1, wait_ms: 0 }));
  told.length = 0;
  await group.time.pass(12_000);
  expect(told).toContain(WORK);
});

test.for([
  ["was removed", { type: "remove-worker", worker_id: "w1" }],
  ["was replaced by another process", { type: "register-worker", worker: { ...REGISTERED, boot_id: "b2" } }],
] as const)("the leader closes the notification socket of a worker that %s", async ([, change]) => {
  group = await Group.founded();
  const told = await listening();
  await group.apply(EVENT);
  // The harness gives all replicas the same socket, so discard what the followers sent when they closed it.
  told.length = 0;
  await group.apply(EVENT);
  expect(told).toEqual([]);
  await group.apply(change);
  await group.time.pass(100);
  expect(told).toEqual([OVER]);
});

test("a failed replica is restarted even if it throws again during shutdown", async () => {
  group = await Group.founded();
  const [failing] = group.followers;
  const instance = group.platform.instance(failing);
  vi.spyOn(WorkNotifier.prototype, "closeAll").mockImplementationOnce(refuse).mockImplementationOnce(refuse);
  await group.time.until("it was destroyed", 1_000, () => instance.destroyed);
  await group.apply(EVENT);
  const { applied_index } = (await group.time.outcome(group.read(failing))) as { applied_index: number };
  expect(applied_index).toBeGreaterThan(1);
});
