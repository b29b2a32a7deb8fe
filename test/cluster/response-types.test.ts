/**
 * Compares the content types of real responses with those in the OpenAPI document, which generated clients
 * rely on. hostile.ts does the same for writes and errors.
 */
import { createHash } from "node:crypto";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, createClient } from "../../src/client/index.ts";
import { documentedPath, openApi } from "../../src/router/openapi.ts";
import { routes } from "../../src/router/routes/index.ts";
import { type Cluster, ready, startCluster } from "./harness.ts";
import { LONG_LEASES, prove } from "./provers.ts";
import { prover } from "./shared-prover.ts";

type Responses = Readonly<Record<string, { readonly content?: object }>>;
const paths = openApi(routes).paths as Readonly<Record<string, { readonly get: { responses: Responses } }>>;

type Completion = Parameters<Client["workers"]["complete"]>[1];

const TOKEN = "of-the-operator-who-reads-every-route";

let cluster: Cluster;
/** Existing values for each path parameter. */
let values: Readonly<Record<string, readonly string[]>>;

beforeAll(async () => {
  const sha256 = createHash("sha256").update(TOKEN).digest("hex");
  const tokens = JSON.stringify([{ name: "ops", role: "operator", sha256 }]);
  cluster = await startCluster({ variables: { ...LONG_LEASES, TROIKA_TOKENS: tokens } });
  await ready(cluster);
  const client = createClient({ url: cluster.url, token: TOKEN });
  const { task_id } = await client.tasks.submit("merkle", { input: { leaves: ["0x01"] } });
  const worker = { worker_id: "worker", boot_id: "boot", max_concurrent_tasks: 1 };
  await client.workers.register({ ...worker, circuits: [await client.circuits.get("merkle")] });
  for (const lease of await client.workers.pull(worker.worker_id, { boot_id: worker.boot_id })) {
    const { proof, public_inputs } = await prove(prover, lease);
    await client.workers.complete(lease.lease_id, {
      worker_id: worker.worker_id,
      proof,
      public_inputs,
    } as Completion);
  }
  await client.operations.put("operation", { type: "test", payload: {} });
  const { file_id } = await client.files.upload(new TextEncoder().encode("contents"));
  const page = await (await cluster.fetch("/dashboard")).text();
  values = {
    task_id: [task_id],
    worker_id: [worker.worker_id],
    operation_id: ["operation"],
    file_id: [file_id],
    circuit: ["merkle"],
    file: Array.from(page.matchAll(/"dashboard\/([^"]+)"/g), ([, name = ""]) => name),
  };
});
afterAll(() => cluster.stop());

/** The ways in which a request can ask for another format. Routes ignore those that don't concern them. */
const VARIANTS = [
  { query: "", accept: "*/*" },
  { query: "", accept: "text/event-stream" },
  { query: "?file=calldata", accept: "*/*" },
];

const reads = routes.filter(({ method, responses }) => method === "GET" && 200 in responses);

test.for(reads)("GET $path responds with exactly the types that it declares", async (route) => {
  const [parameter = "", name = ""] = /:(\w+)/.exec(route.path) ?? [];
  const seen = new Set<string | null>();
  for (const value of values[name] ?? [""]) {
    for (const { query, accept } of VARIANTS) {
      const path = route.path.replace(parameter, value) + query;
      const { status, headers, body } = await cluster.fetch(path, {
        headers: { accept, authorization: `Bearer ${TOKEN}` },
      });
      await body?.cancel();
      if (status === 200) seen.add(headers.get("content-type"));
    }
  }
  const declared = Object.keys(paths[documentedPath(route)]?.get.responses[200]?.content ?? {});
  expect(declared).not.toEqual([]);
  // The stream is described only in prose, so that generated clients don't request it.
  const streams = route.operationId === "listEvents" ? ["text/event-stream"] : [];
  expect(seen).toEqual(new Set([...declared, ...streams]));
});
