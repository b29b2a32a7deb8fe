/** Tests which unknown, empty and misplaced settings stop each reader of settings. test/install/preconditions.test.ts covers the installer. */
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { refuseNearMisses } from "../../cli/commands/pool-settings.ts";
import { validateConfiguration } from "../../cli/deploy/settings.ts";
import { localConfiguration } from "../../cli/project/local-configuration.ts";
import { unknownSettings } from "../../src/config/unknown-settings.ts";
import { variables } from "../../src/config/variables.ts";
import { startCluster } from "../../testing/index.ts";
import { troika } from "./in-process.ts";

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "troika-settings-"));
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true });
});

const CRITICAL_TYPOS = [
  ["TENANT", "TENANTS"],
  ["tenants", "TENANTS"],
  ["TROIKA_TENANTS", "TENANTS"],
  ["JURISDICTON", "JURISDICTION"],
  ["RETENTION", "RETENTION_MS"],
  ["RETENTION_DAYS", "RETENTION_MS"],
  ["TROIKA_RETENTION_DAYS", "RETENTION_MS"],
  ["INPUT_RETENTION_MS", "INPUT_RETENTION"],
  ["EVENTS_RETENTION", "EVENT_RETENTION"],
  ["EVENT_RETENTION_DAYS", "EVENT_RETENTION"],
  ["OPERATION_TTL_SECONDS", "OPERATION_TTL_MS"],
] as const;
const APPLICATION = ["TROIKA_TOKEN", "TROIKA_URL", "HOST", "DEPLOYMENT_ENV", "TENANT_ID", "INPUT", "EVENT"];

test("every setting is known, and is suggested behind TROIKA_", () => {
  const names = Object.keys(variables.shape);
  expect(unknownSettings({ ...variables.shape, TROIKA_TOKENS_2: "[]" })).toEqual([]);
  for (const meant of names)
    expect(unknownSettings({ [`TROIKA_${meant}`]: "x" })).toEqual([{ name: `TROIKA_${meant}`, meant }]);
});

test.for(CRITICAL_TYPOS)("deploy refuses %s, without showing its value", ([name, meant]) => {
  const refusal = new RegExp(`^${name} is not a setting. Use ${meant} instead(?!.*private)`);
  expect(() => validateConfiguration({ [name]: "private", [meant]: "" })).toThrow(refusal);
  expect(() => validateConfiguration({}, { [name]: "private" })).toThrow(refusal);
});

test("deploy accepts an application's names, and a near miss beside the real setting", () => {
  const own = Object.fromEntries([...APPLICATION, "TENANT"].map((name) => [name, "x"]));
  expect(validateConfiguration({ ...own, TENANTS: "shared" })).toHaveProperty("cluster_id", "troika");
});

test("start refuses a critical near miss, and JSON in .dev.vars, but not an application's names", async () => {
  await troika("init", root);
  const startWith = (text: string) => {
    writeFileSync(join(root, ".dev.vars"), text);
    return localConfiguration(root, join(root, "scratch"));
  };
  await expect(startWith("TENANT=separate")).rejects.toThrow("Use TENANTS instead");
  await expect(startWith('{\n  "TROIKA_TOKENS": "[]"\n}')).rejects.toThrow("NAME=VALUE");
  const { variables: read } = await startWith(APPLICATION.map((name) => `${name}=x`).join("\n"));
  expect(read).toHaveProperty("HOST", "x");
});

test("serve refuses a critical near miss before it starts the host", async () => {
  await troika("hosts", "init", root, "--name", "coordinator-1=https://127.0.0.1:9443");
  const host = join(root, "coordinator-1");
  writeFileSync(join(host, "variables.json"), '{"NOTE":"ours","TENANT":"separate"}');
  await expect(troika("serve", host)).rejects.toThrow("TENANT is not a setting");
  expect(existsSync(join(host, "run"))).toBe(false);
});

test("start refuses a critical setting that is empty, or that it wouldn't read", async () => {
  await troika("init", root);
  const start = () => localConfiguration(root, join(root, "scratch"));
  appendFileSync(join(root, "wrangler.toml"), '\n[notes.logs]\nTENANTS = "separate"\n');
  await expect(start()).rejects.toThrow("TENANTS is set outside [vars]");
  writeFileSync(join(root, ".dev.vars"), "TENANTS=");
  await expect(start()).rejects.toThrow("TENANTS is empty");
  writeFileSync(join(root, ".dev.vars"), "TENANTS=separate");
  writeFileSync(join(root, ".env"), "EVENT_RETENTION=5");
  await expect(start()).rejects.toThrow(/EVENT_RETENTION is set in a .env file.* in wrangler.toml instead/);
  rmSync(join(root, ".env"));
  vi.stubEnv("TROIKA_INPUT_RETENTION", "until-deleted");
  await expect(start()).rejects.toThrow("TROIKA_INPUT_RETENTION is set in the environment");
  // An equal value does no harm, and an invalid one belongs to another program.
  vi.stubEnv("TROIKA_INPUT_RETENTION", "until-proved").stubEnv("TENANTS", "acme,globex");
  expect((await start()).variables).toHaveProperty("TENANTS", "separate");
});

test("hosts init and serve refuse a critical setting in the environment, and serve an empty one", async () => {
  const init = () => troika("hosts", "init", root, "--name", "coordinator-1=https://127.0.0.1:9443");
  const host = join(root, "coordinator-1");
  await init();
  vi.stubEnv("TENANTS", "separate");
  await expect(init()).rejects.toThrow("TENANTS is set in the environment");
  await expect(troika("serve", host)).rejects.toThrow(/TENANTS is set in the environment.*variables.json/);
  writeFileSync(join(host, "variables.json"), '{"TENANTS":"separate","RETENTION_MS":""}');
  await expect(troika("serve", host)).rejects.toThrow("RETENTION_MS is empty");
  expect(existsSync(join(host, "run"))).toBe(false);
});

test.for([
  ["in a .env file", ".env", () => "TENANTS=separate"],
  ["in host.json", "host.json", (own: object) => JSON.stringify({ ...own, vars: { TENANTS: "separate" } })],
] as const)("serve refuses a critical setting %s", async ([place, file, content]) => {
  await troika("hosts", "init", root, "--name", "coordinator-1=https://127.0.0.1:9443");
  const host = join(root, "coordinator-1");
  const own = JSON.parse(readFileSync(join(host, "host.json"), "utf8"));
  writeFileSync(join(host, file), content(own));
  await expect(troika("serve", host)).rejects.toThrow(`TENANTS is set ${place}`);
});

test("startCluster refuses any unknown name", async () => {
  const started = startCluster({ variables: { NOTE: "ours" } }).then((cluster) => cluster.close());
  await expect(started).rejects.toThrow("NOTE is not a setting. Remove it.");
});

test.for([".dev.vars", ".dev.vars.staging", ".env"])(
  "token --file doesn't write JSON to %s",
  async (name) => {
    await expect(troika("token", "ops", "operator", "--file", join(root, name))).rejects.toThrow(
      "NAME=VALUE",
    );
    expect(existsSync(join(root, name))).toBe(false);
  },
);

test.for(["--try", "--install"])("pool %s refuses a misspelled environment variable", async (flag) => {
  vi.stubEnv("PROVER_FILE", "provers.json");
  await expect(troika("pool", flag, join(root, "absent"))).rejects.toThrow("Use PROVERS_FILE instead");
});

test("pool refuses an address for metrics that it wouldn't serve", async () => {
  await expect(troika("pool", "--metrics-host", "127.0.0.1", "--url", "nowhere")).rejects.toThrow(
    "--metrics-host requires --metrics-port",
  );
});

test("another program's directory isn't taken for a pool's setting", () => {
  expect(() => refuseNearMisses({ RAPIDSNARK_DIR: "/opt/rapidsnark", CIRCUITS_DIR: "build" })).not.toThrow();
  expect(() => refuseNearMisses({ ARTIFACT_DIR: "cache" })).toThrow("Use ARTIFACTS_DIR");
  expect(() => refuseNearMisses({ RAPIDSNARK_BIN: "prover" })).toThrow("Use RAPIDSNARK");
});
