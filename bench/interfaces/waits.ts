/** Waits for many finished tasks with each client, against listing them with the same client. */
import { strictEqual } from "node:assert";
import { BATCH_ITEMS_MAX } from "../../src/api/constants.ts";
import { LIST_LIMIT_MAX } from "../../src/api/fields.ts";
import type { Client } from "../../src/client/index.ts";
import type { Operation } from "../../test/clients/driver.ts";
import { CLIENTS, startClient } from "./drivers.ts";
import { seededBytes } from "./inputs.ts";
import type { Row } from "./row.ts";

export async function changeAll(
  { tasks }: Client,
  action: "cancel" | "delete",
  circuit: string,
): Promise<void> {
  for (let remaining = 1; remaining > 0; )
    ({ remaining } = await tasks.bulk({ action, filter: { circuit } }));
}

async function cancelledTasks(client: Client, count: number, circuit: string): Promise<readonly string[]> {
  const { circuits, tasks } = client;
  await circuits.put(circuit, { system: "external" });
  const ids: string[] = [];
  while (ids.length < count) {
    const items = Array.from({ length: Math.min(BATCH_ITEMS_MAX, count - ids.length) }, () => ({
      circuit,
      input: { nonce: seededBytes(16).toString("hex") },
    }));
    for (const item of (await tasks.batch(items)).items) {
      if (!("task_id" in item)) throw new Error(item.problem.detail);
      ids.push(item.task_id);
    }
  }
  await changeAll(client, "cancel", circuit);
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
    const circuit = `waited-${size}`;
    const ids = await cancelledTasks(stage.direct, size, circuit);
    // A filtered list scans all tasks, so leftovers would slow the baseline of later cases.
    stage.defer(() => changeAll(stage.direct, "delete", circuit));
    const run = await startClient(stage, language);
    async function msOf(operation: Operation): Promise<number> {
      const { value, ms } = await run<readonly unknown[]>(operation);
      strictEqual(value.length, size);
      return ms;
    }
    return {
      ours: () => msOf({ do: "wait_many", ids, later: [] }),
      baseline: () => msOf({ do: "list", filter: { circuit, limit: LIST_LIMIT_MAX } }),
    };
  },
}));
