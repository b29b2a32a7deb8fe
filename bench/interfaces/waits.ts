/** Waits for many finished tasks with each client, against listing them with the same client. */
import { strictEqual } from "node:assert";
import { BATCH_ITEMS_MAX } from "../../src/api/constants.ts";
import { LIST_LIMIT_MAX } from "../../src/api/fields.ts";
import type { Client } from "../../src/client/index.ts";
import type { Operation } from "../../test/clients/driver.ts";
import { CLIENTS, startClient } from "./drivers.ts";
import { seededBytes } from "./inputs.ts";
import type { Row } from "./row.ts";

/** The tasks of each size, which all of these rows share. */
const finished = new Map<number, readonly string[]>();

async function cancelledTasks({ tasks }: Client, count: number, tag: string): Promise<readonly string[]> {
  const ids: string[] = [];
  while (ids.length < count) {
    const items = Array.from({ length: Math.min(BATCH_ITEMS_MAX, count - ids.length) }, () => {
      const secret = String(BigInt(`0x${seededBytes(16).toString("hex")}`));
      return { circuit: "preimage", input: { preimage: ["7", secret] }, tags: [tag] };
    });
    for (const item of (await tasks.batch(items)).items) {
      if (!("task_id" in item)) throw new Error(item.problem.detail);
      ids.push(item.task_id);
    }
  }
  while ((await tasks.bulk({ action: "cancel", filter: { tag } })).remaining > 0);
  return ids;
}

export const WAIT_ROWS: readonly Row[] = CLIENTS.map((language) => ({
  name: `wait-many-${language}`,
  against: "the time to list them",
  small: 1_500,
  smallAt80ms: 300,
  unit: "tasks",
  target: 1.5,
  async prepare(stage, size) {
    const tag = `waited-${size}`;
    const ids = finished.get(size) ?? (await cancelledTasks(stage.direct, size, tag));
    finished.set(size, ids);
    const run = await startClient(stage, language);
    async function msOf(operation: Operation): Promise<number> {
      const { value, ms } = await run<readonly unknown[]>(operation);
      strictEqual(value.length, size);
      return ms;
    }
    return {
      ours: () => msOf({ do: "wait_many", ids, later: [] }),
      baseline: () => msOf({ do: "list", filter: { tag, limit: LIST_LIMIT_MAX } }),
    };
  },
}));
