/**
 * Tests that common mistakes with the HTTP API produce an error that explains the cause and the fix, without
 * quoting private values.
 */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import type { ProblemBody } from "../../src/api/problem.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { parseIdentities } from "../../src/client/sealed.ts";
import { circuitStatement } from "../../src/proofs/systems/circom/statement.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";

const SUBMIT = "POST /api/v1/tasks/merkle";
const PRIVATE = "31337abc";
let cluster: Cluster;
let client: Client;

const definition = (digit: string) =>
  ({
    system: "external",
    artifacts: { wasm: { url: "https://example.com/a", sha256: digit.repeat(64), bytes: 1 } },
  }) as const;

beforeAll(async () => {
  const TROIKA_TOKENS = JSON.stringify([
    tokenEntryOf("ops", "operator"),
    tokenEntryOf("ann", "submitter", ["solvn*"]),
  ]);
  cluster = await startCluster({
    variables: { REPLICAS: "1", TROIKA_TOKENS, LEASE_MS: "600000", MACHINE_FAULT_WAIT_MS: "600000" },
  });
  await ready(cluster);
  client = createClient({ url: cluster.url, token: "ops" });
  await client.circuits.put("solvent", definition("a"));
});
afterAll(() => cluster.stop());

async function send(request: string, body?: string, authorization = "Bearer ops"): Promise<ProblemBody> {
  const [method = "", path = ""] = request.split(" ");
  const reply = await cluster.json<ProblemBody>(path, {
    method,
    body: body ?? null,
    headers: { authorization },
  });
  expect(reply.text).not.toContain(PRIVATE);
  return reply.body;
}

const error = (code: string, fact: string) => ({ code, detail: expect.stringContaining(fact) });

test("a route behind an unknown prefix suggests removing it from the address", async () => {
  expect(await send("GET /my/troika/api/v1/workers")).toMatchObject(error("not-found", "remove /my/troika"));
});

test.each([
  ["inputs/my input.json", "put @ before the name"],
  ["@input.json", "instead of --data-raw"],
  [`leaves[]=${PRIVATE}&leaf_index=0`, "form-encoded"],
  [`--x\r\nContent-Disposition: form-data; name="a"\r\n\r\n${PRIVATE}`, "instead of -F"],
  [`'{leaves:[${PRIVATE}]}'`, "cmd.exe"],
  [`{leaves:[${PRIVATE}]}`, "field names need double quotes"],
  [`{'leaves': ['${PRIVATE}']}`, "single quotes"],
  ["{}", "leaves is missing"],
  ["[object Object]", "JSON.stringify"],
  [`{"leaves":["${PRIVATE}",]}`, "trailing comma"],
  [`{"leaves":["${PRIVATE} "]}`, 'leaves[0] contains " "'],
  ['{"leaves":["1"],"priority":"5"}', "priority must be a number, not a string"],
])("returns a helpful error for the body %j", async (body, fact) => {
  expect(await send(SUBMIT, body)).toMatchObject(error("invalid-request", fact));
});

test.each([
  ["GET /tasks", "not-found", "/api/v1/tasks"],
  ["POST /api/v1/task/merkle", "not-found", "/api/v1/tasks/merkle"],
  ["GET /api/v2/circuits", "not-found", "/api/v1/circuits"],
  ["GET /api/v1/api/v1/workers", "not-found", "/api/v1/workers"],
  ["GET /api/v1/tasks/ID/status", "not-found", "/api/v1/tasks/ID"],
  ["GET /api/v1/health", "not-found", "/health"],
  ["GET /replicas/coordinator-1/stauts", "not-found", "/replicas/coordinator-1/status"],
  ["POST /api/v1/tasks", "method-not-allowed", "POST /api/v1/tasks/{circuit}"],
  ["POST /api/v1/circuits", "method-not-allowed", "PUT /api/v1/circuits/{circuit}"],
  ["POST /api/v1/tasks/merkel", "circuit-unknown", "merkle"],
  ["GET /api/v1/circuits/solvnet", "circuit-unknown", "solvent"],
  ["DELETE /api/v1/circuits/Solvent", "circuit-unknown", "solvent"],
])("%s fails with %s, and suggests %s", async (request, code, meant) => {
  expect(await send(request, request.startsWith("POST") ? "{}" : undefined)).toMatchObject(
    error(code, `did you mean ${meant}?`),
  );
});

test.each([
  ["%22019b5f3a%22", "jq -r"],
  ["null", "check that the submission succeeded"],
  ["019b5f3a", "use the full ID"],
  ["merkle", "send POST"],
])("returns a hint for the malformed task ID %s", async (id, hint) => {
  expect((await send(`GET /api/v1/tasks/${id}`)).http_hint).toContain(hint);
});

test("an unknown-circuit error doesn't suggest a circuit that the token can't access", async () => {
  expect(await send("GET /api/v1/circuits/solvnet", undefined, "Bearer ann")).toMatchObject({
    detail: "there is no circuit solvnet",
    http_hint: expect.stringContaining("GET /api/v1/circuits"),
  });
});

test.each([
  [PRIVATE, "must start with Bearer"],
  ["Bearer ", "the token is empty"],
  ["Bearer $TROIKA_TOKEN", "unexpanded variable"],
  [`Bearer Bearer ${PRIVATE}`, "contains spaces"],
])("returns a helpful error for the Authorization header %j", async (header, fact) => {
  expect(await send("GET /api/v1/tasks", undefined, header)).toMatchObject(error("unauthorized", fact));
});

test.each([
  ["solvent", "already exists with a different wasm file;"],
  ["merkle", "is a built-in circuit"],
  ["batch", "is a reserved name"],
])("registering %s explains why the name is taken", async (name, fact) => {
  expect(await send(`PUT /api/v1/circuits/${name}`, JSON.stringify(definition("b")))).toMatchObject(
    error("circuit-exists", fact),
  );
});

test.each([
  ["POST /api/v1/tasks/batch", 'wrap the list in {"items"', "[]"],
  ["POST /api/v1/files", "to upload a file", "--x\r\nContent-Disposition: form-data"],
  ["PATCH /api/v1/tasks/019b5f3a-0000-7000-8000-00000000c41d", "can't be edited", "{}"],
])("misusing %s returns an error containing %j", async (request, advice, body) => {
  expect((await send(request, body)).detail).toContain(advice);
});

const submit = (body: object, circuit = "preimage") => client.tasks.submit(circuit, body);

test.each<[string, () => Promise<unknown>]>([
  ["pass the name as the first argument", () => submit({}, { circuit: "preimage" } as never)],
  ["parse it first", () => submit({ input: '{"preimage":["1","2"]}' })],
  ['wrapped in "input" twice', () => submit({ input: { input: { preimage: ["1", "2"] } } })],
  ["pass a bigint", () => submit({ input: { preimage: [2 ** 70, "1"] } })],
  ["upload the file first", () => submit({ files: { witness: "witness.wtns" } }, "solvent")],
  [
    "files.trace is a promise; await it first",
    () => submit({ files: { trace: Promise.resolve() } }, "solvent"),
  ],
  ["not an object; await", () => submit({ after: { left: { task_id: "a" } } }, "solvent")],
  ["but is undefined; await", () => client.tasks.wait(undefined as never)],
  ["pass the task_id field", () => client.tasks.get({} as never)],
  ['like [{"circuit"', () => client.tasks.batch("preimage" as never)],
  ["is a promise", () => submit(Promise.resolve({}), "solvent")],
  ["await it first", () => submit({ input: Promise.resolve({}) }, "solvent")],
  ["needs a list of task IDs", () => client.tasks.waitMany({ items: [] } as never).next()],
  ["pass each task's task_id", () => client.tasks.waitMany([{ task_id: "a" }] as never).next()],
  ["contents, not its path", () => parseIdentities("my.key")],
  ["is a directory", () => client.files.download(crypto.randomUUID(), import.meta.dirname)],
  [
    "directory doesn't exist",
    () => client.files.download(crypto.randomUUID(), `${import.meta.dirname}/missing/a`),
  ],
  ["remove /dashboard", () => createClient({ url: `${cluster.url}/dashboard`, token: "ops" }).tasks.list()],
  ["createClient({ url })", async () => createClient(cluster.url as never)],
  [
    "doesn't use HTTPS",
    () =>
      createClient({ url: cluster.url.replace("http", "https"), retry_for_ms: Infinity }).tasks.list({
        signal: AbortSignal.timeout(10_000),
      }),
  ],
])("the JavaScript client throws a helpful error for a wrong argument: %s", async (fact, call) => {
  await expect(call()).rejects.toThrow(fact);
});

test.each(["GET", "DELETE"])(
  "%s /api/v1/files/{id} points out that the ID is a task ID, unless the token can't see that task",
  async (method) => {
    const { task_id } = await submit({ input: {} }, "solvent");
    const request = `${method} /api/v1/files/${task_id}`;
    expect(await send(request)).toMatchObject(error("file-not-found", "is a task ID"));
    expect(await send(request, undefined, "Bearer ann")).toMatchObject(
      error("file-not-found", "there is no file"),
    );
  },
);

test("the error for a missing Bearer prefix has no redundant http_hint", async () => {
  expect(await send("GET /api/v1/tasks", undefined, PRIVATE)).not.toHaveProperty("http_hint");
});

test("the status filter accepts the spelling canceled", async () => {
  const { task_id } = await submit({ input: { n: 1 } }, "solvent");
  await client.tasks.cancel(task_id);
  expect(await send("GET /api/v1/tasks?status=failed,canceled")).toMatchObject({ items: [{ task_id }] });
});

test("the client warns once, before its first retry, if a remote server doesn't use HTTPS", async () => {
  const steps: string[] = [];
  const warn = vi.spyOn(console, "warn").mockImplementation((text) => steps.push(text));
  onTestFinished(() => warn.mockRestore());
  const fetch = async (): Promise<Response> => {
    if (steps.push("request") > 3) return Response.json({ items: [] });
    throw new TypeError("fetch failed", { cause: { code: "ERR_SSL_WRONG_VERSION_NUMBER" } });
  };
  await createClient({ url: "https://troika.invalid", fetch }).tasks.list();
  expect(steps).toEqual(["request", expect.stringContaining("HTTPS. Check the port"), "request", "request"]);
});

test.each([
  [{ P: 1 }, 'has "P"; names are case-sensitive'],
  [{}, "inline"],
])("throws a helpful error if a public input is missing from %j", (input, fact) => {
  const circuit = { signals: [{ name: "p", from: "input", count: 1 }], artifacts: {} };
  expect(() => circuitStatement(circuit as never, 97n, { input, context: "1" } as never)).toThrow(fact);
});

async function withWorker(run: () => Promise<void>): Promise<void> {
  const circuits = [await client.circuits.get("merkle")];
  await client.workers.register({ worker_id: "w", boot_id: "b", max_concurrent_tasks: 4, circuits });
  await run().finally(() => send("DELETE /api/v1/workers/w"));
}

test("a task's waiting reason shows whether no pool is connected or no worker supports its circuit", async () => {
  const { task_id } = await client.tasks.submit("solvent", { input: {} });
  const reason = async () => (await client.tasks.get(task_id)).waiting?.reason;
  expect(await reason()).toContain("No pool is connected");
  await withWorker(async () => expect(await reason()).toContain("No worker can prove solvent"));
});

test("on a local address, the advice to start a pool includes that address, unless a proxy hides it", async () => {
  const { task_id } = await client.tasks.submit("solvent", { input: { local: 1 } });
  const command = `\`troika pool --provers-file FILE --url ${new URL(cluster.url).origin}\``;
  expect((await client.tasks.get(task_id)).waiting?.reason).toContain(command);
  expect((await client.tasks.list({ id: task_id })).items[0]?.waiting?.reason).toContain(command);
  const proxied = createClient({
    url: cluster.url,
    token: "ops",
    fetch: (url, init) =>
      fetch(url, { ...init, headers: [...new Headers(init?.headers), ["x-forwarded-proto", "https"]] }),
  });
  expect((await proxied.tasks.get(task_id)).waiting?.reason).toContain("`troika pool --provers-file FILE`");
  await client.tasks.cancel(task_id);
});

test("a proof of the wrong statement counts as an attempt, even while the machine is blamed for invalid proofs", () =>
  withWorker(async () => {
    for (const leaf of ["1", "2", "3", "4"]) await client.tasks.submit("merkle", { leaves: [leaf] });
    const spent = [];
    for (const [i, lease] of (await client.workers.pull("w", { boot_id: "b", max: 4 })).entries()) {
      const result = { worker_id: "w", proof: {}, public_inputs: i < 3 ? [] : ["1", "2", "3"] };
      const response = await send(`POST /api/v1/leases/${lease.lease_id}/complete`, JSON.stringify(result));
      expect(response.code).toBe("proof-invalid");
      spent.push((await client.tasks.get(lease.task_id)).attempts_spent);
    }
    expect(spent.slice(2)).toEqual([0, 1]);
  }));
