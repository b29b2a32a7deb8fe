/**
 * Checks that a typed client generated from `/openapi.json` by a third-party tool compiles without casts, and
 * can act as both submitter and worker.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { INSTALLATION as ROOT } from "../../process/installation.ts";
import { startClusterForTest } from "../cluster/harness.ts";
import { User } from "./user.ts";

/** The generator isn't a project dependency, because it needs its own TypeScript version. */
const GENERATOR = "oazapfts@7.5.0 @oazapfts/runtime@1.2.0";

const PROGRAM = `import { ok } from "@oazapfts/runtime";
import * as api from "./api.js";

export async function run(url: string) {
  api.defaults.baseUrl = url;
  const task: api.NewTask = { input: { data: "generated" }, requires: { size: "large" } };
  const { task_id } = await ok(api.submitTask("noop", task));

  const { vk_hash } = await ok(api.getCircuit("noop"));
  const registration: api.RegisterWorkerRequest = {
    worker_id: "generated",
    boot_id: "1",
    max_concurrent_tasks: 1,
    circuits: [{ name: "noop", vk_hash }],
    labels: { size: "large" },
  };
  await ok(api.registerWorker(registration));
  const pulled = await api.pullLeases("generated", { boot_id: "1", wait: 10 });
  if (pulled.status !== 200) throw new Error("there is no lease");
  for (const { lease_id, public_inputs } of pulled.data.leases) {
    await ok(api.heartbeat("generated", { boot_id: "1", leases: [{ lease_id }] }));
    const signals = public_inputs.filter((signal) => signal !== null);
    await ok(api.completeLease(lease_id, { worker_id: "generated", proof: {}, public_inputs: signals }));
  }
  const { status, proof } = await ok(api.getTask(task_id));
  return { status, fields: proof && Object.keys(proof) };
}

// @ts-expect-error
export const proof: api.CompleteLeaseRequest["proof"] = 1;
// @ts-expect-error
export const signals: api.CompleteLeaseRequest["public_inputs"] = [1];
// @ts-expect-error
export const labels: api.RegisterWorkerRequest["labels"] = { size: 1 };
`;

const user = new User();
afterAll(() => user.remove());

test("a generated client submits, pulls and completes a task", { timeout: 200_000 }, async (context) => {
  const cluster = await startClusterForTest(context, { variables: { REPLICAS: "1", BENCH: "on" } });
  const project = user.folder("generated");
  project.write("package.json", '{"type":"module"}');
  project.write("openapi.json", await (await cluster.fetch("/openapi.json")).text());
  await project.run(`npm install --ignore-scripts ${GENERATOR} && npx oazapfts openapi.json api.ts`);
  project.write("program.ts", PROGRAM);
  const compilerOptions = {
    strict: true,
    module: "nodenext",
    target: "es2022",
    types: [],
    skipLibCheck: true,
  };
  project.write("tsconfig.json", JSON.stringify({ compilerOptions }));
  const tsc = [join(ROOT, "node_modules/typescript/bin/tsc"), "-p", project.path];
  expect(spawnSync(process.execPath, tsc, { encoding: "utf8" })).toMatchObject({ status: 0, stdout: "" });
  project.write(
    "main.js",
    'import { run } from "./program.js"; console.log(JSON.stringify(await run(process.argv[2])));',
  );
  expect(JSON.parse(await project.run(`node main.js ${cluster.url}`))).toEqual({
    status: "completed",
    fields: [],
  });
});
