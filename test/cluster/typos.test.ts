/**
 * Tests misspelled fields. A request is rejected if ignoring the field would give a wrong result. Otherwise,
 * the field is reported in `warnings`.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { troika } from "../cli/in-process.ts";
import { type Cluster, event, ready, startCluster } from "./harness.ts";

const BULK = "/api/v1/tasks/bulk";
const ALL = { action: "cancel", filter: { circuit: "merkle" } };

let cluster: Cluster;
let task: string;
beforeAll(async () => {
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await ready(cluster);
  task = `/api/v1/tasks/${(await cluster.post("/api/v1/tasks/merkle", { leaves: ["1"] })).body.task_id}`;
  const body = JSON.stringify({ system: "risc0", image_id: `0x${"11".repeat(32)}`, versions: ["3.1"] });
  await cluster.json("/api/v1/circuits/program", { method: "PUT", body });
});
afterAll(() => cluster.stop());

test.each<readonly [object, string]>([
  ...["dryRun", "dry-run", "DRY_RUN", "dry", "dry_rnu"].map(
    (name) => [{ [name]: true }, "mean dry_run?"] as const,
  ),
  ...["expectedCount", "expect_count", "expected"].map(
    (name) => [{ [name]: 7 }, "mean expected_count?"] as const,
  ),
  [{ filter: { circuit: "merkle", tags: ["a"] } }, "filter.tags is unknown; did you mean tag?"],
  [{ filter: { circuit: "merkle", colour: "red" } }, "the fields are status, circuit"],
])("a bulk request with %j cancels nothing", async (fields, advice) => {
  const many = Object.fromEntries(Array.from({ length: 30 }, (_, nth) => [`note${nth}`, nth]));
  const { status, body } = await cluster.post(BULK, { ...many, ...ALL, ...fields });
  expect([status, body.detail]).toEqual([400, expect.stringContaining(advice)]);
  expect(body.warnings).toHaveLength(21);
  expect((await cluster.json(task)).body.status).toBe("pending");
});

test("dry_run in the query is refused", async () => {
  expect((await cluster.post(`${BULK}?dry_run=true`, ALL)).body.detail).toContain("belongs in the body");
});

test.each(["expected", "Expect", "exepct", "expected_output"])(
  "rejects %s as a misspelling of `expect`, including in a batch",
  async (name) => {
    const item = { input: { n: 1 }, [name]: { prefix: "0x01" } };
    const refusal = { status: 400, detail: expect.stringContaining("did you mean expect?") };
    expect((await cluster.post("/api/v1/tasks/program", item)).body).toMatchObject(refusal);
    const items = [
      { circuit: "program", ...item },
      { circuit: "program", input: { [name]: 1 } },
    ];
    const { body } = await cluster.post("/api/v1/tasks/batch", { items });
    expect(body.items).toMatchObject([{ problem: refusal }, { status: "pending" }]);
    expect(body).not.toHaveProperty("warnings");
  },
);

test.each(["parents", "depends_on", "Dependencies"])("rejects %s and suggests `after`", async (name) => {
  const { body } = await cluster.post("/api/v1/tasks/program", { input: {}, [name]: [task.slice(-36)] });
  expect(body).toMatchObject({ status: 400, detail: expect.stringContaining("did you mean after?") });
});

test("rejects stray fields on a task without `input`, because ignoring them could merge two pipeline steps", async () => {
  const after = { left: task.slice(-36) };
  const { body } = await cluster.post("/api/v1/tasks/program", { after, payload: { block: 7 } });
  expect(body).toMatchObject({ status: 400, detail: expect.stringContaining('inside "input"') });
});

test.each(["after", "files", "expect", "After"])("rejects %s at the top level of a batch", async (name) => {
  const items = [{ circuit: "program", input: { name } }];
  const { body } = await cluster.post("/api/v1/tasks/batch", { items, [name]: { left: task.slice(-36) } });
  expect(body).toMatchObject({ status: 400, detail: `${name.toLowerCase()} belongs in each of the items` });
  expect((await cluster.post("/api/v1/tasks/batch", { items, [name]: null })).status).toBe(200);
});

test.each([
  ["/api/v1/tasks/merkle", { leaves: ["5"], parents: ["a"] }, [/field parents/]],
  ["/api/v1/tasks/merkle", { leaves: ["2"], leafIndex: 0, priority: 1 }, [/leafIndex .* mean leaf_index\?/]],
  [
    "/api/v1/tasks/program",
    { input: {}, export: 1, expected_duration: 1, constructor: 1 },
    [/export/, /duration/, /constructor/],
  ],
  [
    "/api/v1/tasks/batch",
    { items: [{ circuit: "merkle", expect: 1, input: { leaves: ["3"], x: 1 } }] },
    [/items\[0\]\.expect /, /items\[0\]\.input\.x /],
  ],
  [`${BULK}?trace=1`, { ...ALL, dry_run: true, reason: "" }, [/query parameter trace/, /field reason/]],
  ["/events", { ...event("Seen", { any: 1 }), source: "" }, [/field source/]],
  ["/api/v1/tasks?stauts=failed", undefined, [/mean status\?/]],
  ["/api/v1/operations?aftr=1", undefined, [/mean after\?/]],
  ["/api/v1/cluster?x=1", undefined, [/one voter/, /parameter x/]],
])("%s accepts harmless unknown fields and warns about them", async (path, sent, warnings) => {
  const { status, body } = await (sent === undefined ? cluster.json(path) : cluster.post(path, sent));
  expect(status).toBeLessThan(300);
  expect(body.warnings).toEqual(warnings.map((pattern) => expect.stringMatching(pattern)));
});

test("the CLI prints warnings to stderr, separately from its output", async () => {
  const input = '{"leaves":["4"],"priorty":1}';
  const { output, errors } = await troika(
    "submit",
    "merkle",
    input,
    "--no-wait",
    "--json",
    "--url",
    cluster.url,
  );
  expect(JSON.parse(output).status).toBe("pending");
  expect(errors).toBe(
    "troika: warning: the field priorty is unknown and was ignored; did you mean priority?\n",
  );
});
