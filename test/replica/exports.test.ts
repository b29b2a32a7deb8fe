/** Tests an export that is read slowly while its tasks complete and their inputs are erased. */
import { afterEach, expect, test } from "vitest";
import type { ExportLine } from "../../src/state-machine/index.ts";
import { Group } from "./harness.ts";
import { RoutingClient } from "./routing-client.ts";

let group: Group;
let routed: RoutingClient;
afterEach(() => group.release());

const inputOf = (nth: number) => ({ text: `${nth}😀`.padEnd(500_000, "é") });

/** Starts an export of the given number of large tasks, and completes them all before the export is read. */
async function exportBehind(tasks: number, variables = {}): Promise<Response> {
  group = await Group.founded({ variables: { MEMORY_MB: "1000", ...variables } });
  routed = new RoutingClient(group);
  for (let nth = 0; nth < tasks; nth++) {
    const task = { input: inputOf(nth), input_bytes: 1_000_000 };
    await routed.submit(`t${nth}`, task, { input_retention: "until-proved" });
  }
  const body = JSON.stringify({ consistency: "linearizable", export_id: crypto.randomUUID() });
  const response = await group.time.outcome(group.platform.fetch(group.leader, "/export", body));
  for (let nth = 0; nth < tasks; nth++) await routed.complete(await routed.pull());
  expect(await routed.task(`t${tasks - 1}`)).toMatchObject({ status: "completed" });
  return response;
}

/** Counts the rows of erased inputs that the leader is retaining for exports. */
function keptRows(): number {
  const { disk } = group.platform.instance(group.leader);
  if (disk.exec("SELECT 1 FROM sqlite_master WHERE name = 'export_overflow'", []).rows.length === 0) return 0;
  return disk.exec("SELECT 1 FROM export_overflow", []).rows.length;
}

test("an export includes inputs that were erased after it started, even if they don't fit in memory", async () => {
  const response = await exportBehind(22);
  const text = await group.time.outcome(response.text());
  const lines = text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as ExportLine);
  expect(lines.at(-1)).toEqual({ type: "end", lines: lines.length });
  const tasks = lines.flatMap((line) => (line.type === "task" ? line.record : []));
  const isWhole = tasks.map(
    ({ status, input }, nth) =>
      status === "pending" && JSON.stringify(input) === JSON.stringify(inputOf(nth)),
  );
  expect(isWhole).toEqual(Array(22).fill(true));
  expect(keptRows()).toBe(0);
});

test.each([
  ["its reader leaves", (response: Response) => response.body?.cancel()],
  ["its reader hangs", () => group.time.pass(601_000)],
  [
    "the replica restarts",
    async () => {
      group.platform.instance(group.leader).destroy();
      await routed.observe(group.leader, "health");
    },
  ],
])("erased inputs that were retained for an export are deleted when %s", async (_, end) => {
  const response = await exportBehind(11);
  expect(keptRows()).toBeGreaterThan(0);
  await end(response);
  expect(keptRows()).toBe(0);
});

test("inputs retained for an export do not count toward the storage limit for new tasks", async () => {
  await exportBehind(15, { STORAGE_MB: "80" });
  const limitBytes = 36_000_000;
  const { disk } = group.platform.instance(group.leader);
  for (let nth = 0; disk.bytes < limitBytes; nth++) {
    await routed.submit(`more${nth}`, { input: inputOf(nth), input_bytes: 1_000_000 });
    await group.time.outcome(group.call(group.leader, "/checkpoint", {}));
  }
  await routed.submit("last");
  expect(await routed.task("last")).toMatchObject({ status: "pending" });
});
