/**
 * Tests interrupted bootstraps, and replicas that must not join. bootstrap.test.ts covers the decision logic.
 */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import type { Fault } from "../../src/protocol/rpc.ts";
import { Group, NAMES } from "./harness.ts";
import type { Call } from "./platform.ts";

const [FOUNDER, , LAST] = NAMES;
/** The bootstrap retry interval of the default profile. */
const RETRY_MS = 500;
let group: Group;
let calls: Call[];
beforeEach(() => {
  group = new Group({ variables: { SLEEP_AFTER_MS: "0" } });
  calls = [];
  const { watch } = group.platform;
  group.platform.watch = (call) => {
    watch(call);
    calls.push(call);
  };
});
afterEach(() => group.release());

const callsOf = (name: string) =>
  calls.filter(({ from }) => from.name === name).map(({ to, path }) => `${path} of ${to}`);
const look = (name: string) => group.time.outcome(group.call(name, "/observe", { what: "health" }));
const founded = () => calls.some(({ path }) => path === "/peer/found");

describe("an interrupted bootstrap", () => {
  const INTERRUPTIONS: readonly (readonly [Fault["action"], Fault["action"]])[] = [
    ["stop", "start"],
    ["isolate", "heal"],
  ];
  for (const [interrupt, resume] of INTERRUPTIONS) {
    for (const [after, before] of [
      [20, 100],
      [20, 2000],
      [300, 900],
    ] as const) {
      test(`resumes automatically (${interrupt} after ${after} ms, ${resume} ${before} ms later)`, async () => {
        const { platform, time } = group;
        // The other replicas are unreachable at first, and then slow.
        platform.latency = () => 40;
        platform.fate = () => (time.now < silentUntil ? "lost" : "arrives");
        const silentUntil = time.now + (after > 100 ? after : 0);
        const asked = group.call(FOUNDER, "/observe", { what: "health" });
        await time.pass(after);
        await group.fault(FOUNDER, interrupt);
        await time.pass(before);
        expect(founded()).toBe(false);
        await group.fault(FOUNDER, resume);
        await time.until("the founding", 2000, founded);
        await asked;
      });
    }
  }
});

test("a replica that is stopped while receiving the bootstrap record stays stopped", async () => {
  const { platform, time } = group;
  platform.fate = (call) => (call.path === "/peer/found" && call.to === LAST ? "lost" : "arrives");
  await look(FOUNDER);
  await time.until("the founding", 2000, founded);
  const told = calls.find(({ path, to }) => path === "/peer/found" && to === LAST);
  platform.fate = (call) => (call.to === LAST ? "lost" : "arrives");

  // Delay the message, so that it is still in flight when the stop request arrives.
  await group.fault(LAST, "degrade", { delay_ms: 100 });
  const telling = platform.ask(LAST, "/peer/found", told?.text ?? "");
  await time.pass(50);
  await group.fault(LAST, "stop");
  calls.length = 0;
  expect(await time.outcome(telling)).toBeUndefined();
  await time.pass(3000);
  expect(callsOf(LAST)).toEqual([]);

  platform.fate = () => "arrives";
  await group.fault(LAST, "heal");
  await group.fault(LAST, "start");
  await time.pass(1000);
  expect(await look(LAST)).toMatchObject({ result: { status: "healthy" } });
});

test("the first replica stops calling its peers once it learns that it has lost its storage", async () => {
  const { platform, time } = group;
  await look(FOUNDER);
  await time.until("a leader", 10_000, () =>
    group.logs.some((line) => line.includes("leadership established")),
  );
  platform.wipe(FOUNDER);
  await look(FOUNDER);
  await time.pass(1000);
  expect(await look(FOUNDER)).toMatchObject({ result: { status: "unhealthy" } });
  calls.length = 0;
  await time.pass(10_000);
  expect(callsOf(FOUNDER)).toEqual([]);
});

test("peers back off from calling a replica that has lost its storage", async () => {
  const { platform, time } = group;
  await look(FOUNDER);
  await time.until("a first leader", 10_000, () => group.seen.commit > 0);
  const [, lost] = group.followers;
  platform.wipe(lost);
  await time.pass(2_000);
  calls.length = 0;
  await time.pass(20_000);
  const toLost = calls.filter(({ to }) => to === lost);
  expect(toLost.filter(({ path }) => path === "/peer/found")).toEqual([]);
  // The replica reports a new incarnation, so its peers know that the old incarnation will never respond.
  expect(toLost.length).toBeLessThan(6);
  expect(callsOf(lost)).toEqual([]);
  expect(await look(lost)).toMatchObject({
    result: { status: "unhealthy", reason: expect.stringContaining("storage lost") },
  });
});

test("an added replica keeps reporting lost storage, even if it learned of the loss during peer discovery", async () => {
  const { platform, time } = group;
  await look(FOUNDER);
  await time.until("the founding", 2000, founded);
  const { founding } = await time.outcome(group.call<{ founding: object }>(FOUNDER, "/peer/hello", {}));
  platform.latency = () => 40;
  const added = "coordinator-4";
  await look(added);
  const told = JSON.stringify({ ...founding, known_as: "its-incarnation-before" });
  await time.outcome(platform.ask(added, "/peer/found", told));
  expect(await look(added)).toMatchObject({ result: { reason: expect.stringContaining("storage lost") } });
  await time.pass(1000);
  expect(await look(added)).toMatchObject({ result: { reason: expect.stringContaining("storage lost") } });
});

test("peers keep resending the bootstrap record at a limited rate until a replica receives it", async () => {
  const { platform, time } = group;
  platform.fate = ({ from, path, to }) => {
    const told = (to === LAST && path === "/peer/found") || (from.name === LAST && path === "/peer/hello");
    return told ? "lost" : "arrives";
  };
  await look(FOUNDER);
  await time.until("a first leader", 10_000, () => group.seen.commit > 0);
  calls.length = 0;
  await time.pass(10_000);
  const told = calls.filter(({ to, path }) => to === LAST && path === "/peer/found");
  expect(told.length).toBeGreaterThan(10);
  expect(told.length).toBeLessThanOrEqual(10_000 / RETRY_MS);
  platform.fate = () => "arrives";
  await time.pass(3_000);
  expect(await look(LAST)).toMatchObject({ result: { status: "healthy" } });
});
