/** Ends a history: every task must be able to finish, and deleting them all must empty the store. */
import assert from "node:assert/strict";
import { eventually } from "../support/eventually.ts";
import { compare } from "./comparison.ts";
import { CIRCUITS, isOpen } from "./model.ts";
import { resume } from "./operating.ts";
import { endLease, pull } from "./workers.ts";
import { type Move, PRIVATE } from "./world.ts";

const DRAIN_MS = 300_000;

export const finishEveryTask: Move = async (world) => {
  const { model, site } = world;
  for (const circuit of [...model.state.paused]) await resume(world, circuit);
  for (const deadline = Date.now() + DRAIN_MS; model.tasks.some(isOpen); await compare(world)) {
    assert(Date.now() < deadline, `these tasks stay open: ${JSON.stringify(model.tasks.filter(isOpen))}`);
    for (const task of model.tasks.filter(({ status }) => status === "scheduled")) {
      await site.operator.tasks.retry(task.id);
      model.retry(task);
    }
    await pull(world);
    await endLease(world);
  }
};

/**
 * Deletes every task. Only the holds of killed services and canceled uploads may then keep a file, and their
 * owners must be able to find and delete those.
 */
export const eraseEverything: Move = async (world) => {
  const { model, site } = world;
  world.note("delete every task");
  for (const circuit of CIRCUITS) await site.operator.tasks.bulk({ action: "delete", filter: { circuit } });
  model.state.tasks.clear();
  await compare(world);
  for (const { client } of Object.values(world.services))
    for (const { file_id } of (await client.files.list({ limit: 500 })).items) {
      world.note("delete a file that only a hold keeps", file_id);
      await client.files.delete(file_id);
      model.state.holds.delete(file_id);
    }
  assert.deepEqual([...model.storedFiles()], [], "these files aren't listed for their owners");
  await compare(world);
  await eventually("no object contains private text", () => site.searchBucket(PRIVATE).length === 0);
};
