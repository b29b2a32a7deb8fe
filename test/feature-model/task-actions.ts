/** The moves that cancel, retry and delete tasks, individually or by tag. */
import assert from "node:assert/strict";
import { compare } from "./comparison.ts";
import { hasNoResult, isFinished, isOpen, type Task, TENANTS, type Tenant } from "./model.ts";
import { type Move, outcomeOf, type World } from "./world.ts";

const USUAL_TARGETS = { cancel: isOpen, retry: hasNoResult, delete: isFinished };

/** Returns a move that applies the action to one task, usually one that allows it, and usually as its owner. */
export function changeOne(action: keyof typeof USUAL_TARGETS): Move {
  return async (world) => {
    const { model, random } = world;
    const task = random.pick(random.chance(0.7) ? model.tasks.filter(USUAL_TARGETS[action]) : model.tasks);
    if (task === undefined) return;
    const { owner } = task.content;
    const caller = random.chance(0.2) ? random.pick([...TENANTS, "operator"] as const) : owner;
    const client = caller === "operator" ? world.site.operator : world.services[caller].client;
    const outcome = await outcomeOf(client.tasks[action](task.id));
    world.note(`${action}: ${outcome}`, task.id, caller);
    assert.equal(outcome, caller === owner || caller === "operator" ? model[action](task) : "task-not-found");
  };
}

/** The tasks that a bulk action must warn about, and how its warning begins after their number. */
const LEFTOVERS = {
  cancel: { includes: (task: Task) => task.isParentFailed, text: "already failed with parent-failed" },
  delete: { includes: isOpen, text: "can't be deleted while still open" },
};
type BulkAction = keyof typeof LEFTOVERS;

async function changeTagged(world: World, action: BulkAction, tenant: Tenant, tag: string) {
  const { model } = world;
  const { client, warnings } = world.services[tenant];
  // Going from the newest task to the oldest cancels each child before its parent can fail it.
  const tagged = model.tasks.filter(({ tags }) => tags.includes(tag)).reverse();
  const matched = tagged.filter(USUAL_TARGETS[action]);
  const leftovers = tagged.filter(LEFTOVERS[action].includes).length;
  warnings.length = 0;
  const done = await client.tasks.bulk({ action, filter: { tag } });
  world.note(`${action} by tag: ${leftovers > 0 ? "a warning" : "no warning"}`, tag, done);
  const changed = matched.filter((task) => model[action](task) === "ok");
  assert.deepEqual([done.matched, done.changed], [matched.length, changed.length]);
  const warning = warnings.find((text) => text.includes(LEFTOVERS[action].text)) ?? "0";
  assert.equal(Number(/\d+/.exec(warning)), leftovers, `the warning of ${action} has the wrong count`);
}

/** Abandons a fork or erases a user's data: cancels by tag, deletes by tag, or does both. */
export const changeByTag: Move = async (world) => {
  const tenant = world.random.pick(TENANTS);
  const tag = world.randomTag(tenant);
  const actions = world.random.pick<readonly BulkAction[]>([["cancel"], ["delete"], ["cancel", "delete"]]);
  for (const action of actions) {
    await changeTagged(world, action, tenant, tag);
    await compare(world);
  }
};
