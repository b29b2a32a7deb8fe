/** Compares the cluster's tasks, files and bucket with the model. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { eventually } from "../support/eventually.ts";
import type { World } from "./world.ts";

function differences(kind: string, actual: Map<string, unknown>, expected: Map<string, unknown>): string[] {
  const shown = (value: unknown): string => JSON.stringify(value) ?? "absent";
  return [...new Set([...actual.keys(), ...expected.keys()])]
    .filter((id) => !isDeepStrictEqual(actual.get(id), expected.get(id)))
    .map((id) => `${kind} ${id} is ${shown(actual.get(id))}, but should be ${shown(expected.get(id))}`);
}

async function taskDifferences({ site, model }: World): Promise<string[]> {
  const actual = new Map<string, unknown>();
  for await (const task of site.operator.tasks.listAll({ limit: 500 })) {
    const { task_id, status, failed_parent, priority, tags = [] } = task;
    const stage = status === "assigned" || status === "in_progress" ? "leased" : status;
    actual.set(task_id, [failed_parent ? "parent-failed" : stage, priority, tags.toSorted()]);
  }
  const expected = model.tasks.map(
    ({ id, status, isParentFailed, priority, tags }) =>
      [id, [isParentFailed ? "parent-failed" : status, priority, tags.toSorted()]] as const,
  );
  return differences("task", actual, new Map(expected));
}

async function fileDifferences({ site, model }: World): Promise<string[]> {
  const { files } = site.operator;
  const actual = new Map<string, unknown>();
  let cursor: string | undefined;
  do {
    const page = await files.list({ limit: 500, cursor });
    for (const { file_id, holds } of page.items) actual.set(file_id, { holds });
    cursor = page.next_cursor;
  } while (cursor !== undefined);
  const stored = model.storedFiles();
  const expected = [...stored].map((id) => [id, { holds: model.state.holds.get(id) ?? 0 }] as const);
  const orphans = [...site.filesInBucket()].filter((id) => !stored.has(id));
  return [
    ...differences("file", actual, new Map(expected)),
    ...orphans.map((id) => `file ${id} is still in the bucket`),
  ];
}

/** Waits until the cluster agrees with the model. Some changes, such as erasing a file, follow the response. */
export async function compare(world: World): Promise<void> {
  world.model.removeRetiredCircuits();
  await eventually("the cluster agrees with the model", async () => {
    const found = (await Promise.all([taskDifferences(world), fileDifferences(world)])).flat();
    if (found.length > 0) throw new Error(found.join("\n"));
    return true;
  });
  assert.deepEqual(world.leaks, []);
}
