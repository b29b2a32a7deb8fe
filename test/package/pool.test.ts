/** Tests `troika-pool`, installed on its own in an empty directory. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { LAUNCHER, INSTALLATION as ROOT } from "../../process/installation.ts";
import { startCluster, type TestCluster } from "../../testing/index.ts";

import { hashOfStored, sha256Of } from "../files/support.ts";
import { copyPackedPool } from "./caches.ts";
import { installCommandOf } from "./containers.ts";
import { User } from "./user.ts";

vi.setConfig({ testTimeout: 200_000, hookTimeout: 400_000 });

const CIRCUIT = join(ROOT, "test/circuits/made/bn128/mul");
const REQUIRED_MODULES = join(ROOT, "test/worker-sim/required-modules.cjs");
const POOL = "exec node_modules/.bin/troika-pool";

const user = new User();
const machine = user.folder("rented machine");
let cluster: TestCluster;

beforeAll(async () => {
  copyPackedPool(machine.path);
  await machine.run(installCommandOf("deploy/pool/Dockerfile"));
  machine.write(
    "provers.json",
    JSON.stringify({ circuits: { copy: { run: ["cp", "{input}", "{output}"] } } }),
  );
  cluster = await startCluster({ variables: { REPLICAS: "1" } });
  await cluster.client.circuits.put("copy", { system: "external" });
});
afterEach(() => user.endPrograms());
afterAll(async () => {
  await cluster?.close();
  await user.remove();
});

test("troika-pool uses at most 120 MB of disk space", async () => {
  expect(Number.parseInt(await machine.run("du -sk node_modules"), 10) * 1_024).toBeLessThanOrEqual(120e6);
});

test("troika-pool has the same version and flags as `troika pool`", async () => {
  const flagsIn = (help: string) =>
    help.match(/(?<=^ +(-\w, )?)--[\w-]+/gm)?.filter((flag) => flag !== "--version");
  const help = await machine.run(`${POOL} --help`);
  expect(help).toMatch(/^Usage: troika-pool \[options\]/);
  expect(flagsIn(help)).toEqual(
    flagsIn(execFileSync(process.execPath, [...LAUNCHER, "pool", "--help"], { encoding: "utf8" })),
  );
  expect(await machine.run(`${POOL} --version`)).toBe(`${manifest.version}\n`);
  await expect(machine.run(`${POOL} pool --nonsense`)).rejects.toThrow(
    /ended with 2.*usage: troika-pool \[/s,
  );
});

test("troika-pool proves tasks for a built-in circuit, a circom circuit and a command prover", async () => {
  const { tasks } = cluster.client;
  await cluster.addCircuit("mul", {
    wasm: `${CIRCUIT}.wasm`,
    zkey: `${CIRCUIT}.groth16.zkey`,
    sym: `${CIRCUIT}.sym`,
  });
  // The user may not be allowed to read the repository.
  machine.write("required-modules.cjs", readFileSync(REQUIRED_MODULES, "utf8"));
  const pool = machine.start(
    `NODE_OPTIONS='-r ./required-modules.cjs' ${POOL} --url ${cluster.url} --provers-file provers.json --concurrency 1`,
  );
  await pool.prints(/ registered /);
  const prove = async (circuit: string, input: Record<string, unknown>) => {
    const task = await tasks.wait((await tasks.submit(circuit, { input })).task_id, { timeout_ms: 120_000 });
    expect(task, pool.output()).toMatchObject({ status: "completed", attempt: 1 });
    return task.proof as { file_id: string };
  };
  await prove("preimage", { preimage: ["7", "8"] });
  await prove("mul", { p: "3", s: "5" });
  const { file_id } = await prove("copy", { block: 7 });
  expect(await hashOfStored(cluster.client, file_id)).toBe(sha256Of('{"block":7}'));
  pool.child.kill("SIGTERM");
  expect(await pool.ended).toMatch(/ ended\n$/);
  expect(pool.output()).not.toMatch(/level=error|Cannot find/);
  // A default export here would abort the pool if its thread were terminated while loading it.
  expect(new Set(pool.output().match(/^required .*/gm))).toEqual(
    new Set(["required thread/main.js: handleJob"]),
  );
});

test("the bundled systemd unit starts the pool", async () => {
  const unit = readFileSync(
    join(machine.path, "node_modules/troika-pool/deploy/troika-pool.service"),
    "utf8",
  );
  const [, command] = /^ExecStart=(.*)/m.exec(unit) ?? [];
  const path = `${machine.path}/node_modules/.bin:$PATH`;
  const pool = machine.start(
    `export PATH="${path}" TROIKA_URL=${cluster.url} CONCURRENCY=1; exec ${command}`,
  );
  await pool.prints(/ registered /);
  pool.child.kill("SIGTERM");
  expect(await pool.ended).toMatch(/ ended\n$/);
});

test("--try runs an entry from the provers file", async () => {
  const line = `${POOL} --url ${cluster.url} --provers-file provers.json --try copy '{"block":8}'`;
  const [, result = ""] =
    /The result is (.+)\. It hasn't been verified/.exec(await machine.run(line, { TMPDIR: machine.path })) ??
    [];
  expect(readFileSync(result, "utf8")).toBe('{"block":8}');
});
