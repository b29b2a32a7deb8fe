/** Waits for many finished tasks with each client, against listing them with the same client. */
import { strictEqual } from "node:assert";
import { LIST_LIMIT_MAX } from "../../src/api/fields.ts";
import type { Client } from "../../src/client/index.ts";
import type { Operation } from "../../test/clients/driver.ts";
import { CLIENTS, startClient } from "./drivers.ts";
import { cancelledTasks, changeAll } from "./many-tasks.ts";
import type { Row } from "./row.ts";

const CIRCUIT = "waited";

let stored: readonly string[] = [];

/** Reuses the previous case's tasks if it can, because creating them takes longer than the measurement. */
async function finishedTasks(client: Client, count: number): Promise<readonly string[]> {
  if (stored.length === count) return stored;
  await changeAll(client, "delete", CIRCUIT);
  stored = await cancelledTasks(client, count, CIRCUIT);
  return stored;
}

export const WAIT_ROWS: readonly Row[] = CLIENTS.map((language) => ({
  name: `wait-many-${language}`,
  against: "the time to list them",
  small: 1_500,
  smallAt80ms: 300,
  unit: "tasks",
  target: 1.5,
  async prepare(stage, size) {
    const ids = await finishedTasks(stage.direct, size);
    const run = await startClient(stage, language);
    async function msOf(operation: Operation): Promise<number> {
      const { value, ms } = await run<readonly unknown[]>(operation);
      strictEqual(value.length, size);
      return ms;
    }
    return {
      ours: () => msOf({ do: "wait_many", ids, later: [] }),
      baseline: () => msOf({ do: "list", filter: { circuit: CIRCUIT, limit: LIST_LIMIT_MAX } }),
    };
  },
}));
