/** Tests that `deploy` keeps staging and production apart. Stand-ins replace the account and the cluster. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { deploy } from "../../cli/deploy/deploy.ts";
import { type Deployed, deployedOf } from "../../cli/deploy/deployed.ts";
import { bucketIn, queueIn } from "../../cli/deploy/environments.ts";
import { VERSION } from "../../src/config/version.ts";

const SKIP = "--skip-version-check";
const RUNNING: Deployed = { replicas: ["REPLICA"], vars: { JURISDICTION: "eu" }, secrets: ["TROIKA_TOKENS"] };
const REPLICA = 'durable_objects.bindings = [{ name = "REPLICA", class_name = "Replica" }]';
const EU = 'vars = { JURISDICTION = "eu", TENANTS = "separate", LOCATION_HINTS = "" }';
const BUCKET = 'r2_buckets = [{ binding = "FILES", bucket_name = "files", jurisdiction = "eu" }]';
const QUEUE = 'queues.producers = [{ binding = "FINISHED", queue = "done" }]';
const S3 = 'vars.S3_URL = "https://s3.example/files"';
const STAGING = `[env.staging]\n${REPLICA}`;

let root: string;
let printed: string[];
/** The configurations that were passed to wrangler. */
let uploads: string[];
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "troika-environments-"));
  [printed, uploads] = [[], []];
  for (const stream of ["log", "error"] as const)
    vi.spyOn(console, stream).mockImplementation((line) => void printed.push(line));
  for (const name of ["TROIKA_URL", "TROIKA_TOKEN", "TROIKA_TOKEN_FILE"]) vi.stubEnv(name, "");
  // One body serves as the response to each of the version check's requests.
  const body = {
    members: [{ node_id: "one" }],
    node_id: "one",
    replicas: [{ version: VERSION }],
    findings: [],
  };
  vi.spyOn(globalThis, "fetch").mockImplementation(async () => Response.json(body));
});
afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true });
});

function configure(...lines: readonly string[]): void {
  // Without the build step, `deploy` would build the dashboard.
  const head = ['name = "troika"', 'build.command = "node src/dashboard/build.ts"', REPLICA];
  writeFileSync(join(root, "wrangler.toml"), [...head, ...lines].join("\n"));
}

function attempt(scripts: Readonly<Record<string, Deployed>>, ...args: readonly string[]): Promise<void> {
  const wrangler = async (given: readonly string[]) => {
    uploads.push(readFileSync(given[1] ?? "", "utf8"));
    return [];
  };
  return deploy({ root, args, wrangler, deployed: async (name) => scripts[name] });
}

const messageOf = (deploying: Promise<void>): Promise<string> =>
  deploying.then(
    () => "deployed",
    (error: Error) => error.message,
  );

test.for([
  ["omits JURISDICTION, TENANTS, and", [STAGING]],
  ["There is no environment staging", []],
  ["There is no environment staging", ["[env.production]"]],
  ["There is no REPLICA binding", ["[env.staging]"]],
  ["would take over queue.example", [STAGING, EU]],
] as const)("a first deployment fails with '%s', and prints a section that works", async ([cause, lines]) => {
  const top = ['routes = [{ pattern = "queue.example", custom_domain = true }]', EU, BUCKET, QUEUE];
  configure(...top, ...lines);
  const message = await messageOf(attempt({}, "--env", "staging", SKIP));
  expect(message).toContain(cause);
  expect(uploads).toEqual([]);

  const [, section = ""] = message.split("values:\n");
  expect(section).toMatch(/queue = "done-staging".*JURISDICTION = "eu"\nTENANTS = "separate"/s);
  configure(...top, section);
  await attempt({}, "--env", "staging", SKIP);
  expect(printed).toContain("The replicas stay in the jurisdiction eu.");
});

test("an empty jurisdiction is a choice, and an existing cluster may omit harmless variables or its section", async () => {
  configure(EU, STAGING, 'vars = { JURISDICTION = "" }');
  await attempt({}, "--env", "staging", SKIP, "--var", "TENANTS:shared");
  configure('vars = { TENANTS = "shared", EVENT_RETENTION = "5", LEASE_MS = "9000" }', STAGING);
  await attempt({ "troika-staging": { ...RUNNING, vars: {} } }, "--env", "staging", SKIP);
  configure(EU);
  await attempt({ "troika-staging": RUNNING }, "--env", "staging", SKIP);
  expect(uploads).toHaveLength(3);
});

const runningWith = (vars: Deployed["vars"], secrets = RUNNING.secrets) => ({ ...RUNNING, vars, secrets });

test("an existing environment must make the top level's critical choices", async () => {
  const staging = (vars = {}, secrets?: string[]) => ({ "troika-staging": runningWith(vars, secrets) });
  configure('vars.TENANTS = "separate"', STAGING);
  await expect(attempt(staging(), "--env", "staging", SKIP)).rejects.toThrow(
    /top level sets TENANTS.*env.staging.vars.*"shared"/,
  );
  expect(uploads).toEqual([]);
  await attempt(staging(), "--env", "staging", SKIP, "--var", "TENANTS:shared");
  await attempt(staging({}, ["TROIKA_TOKENS", "TENANTS"]), "--env", "staging", SKIP);
  await attempt(staging({ TENANTS: "separate" }), "--env", "staging", SKIP, "--keep-vars");
});

test.for([
  [{ type: "plain_text", name: "TENANTS", text: "separate" }, "shared"],
  [{ type: "plain_text", name: "OPERATION_TTL_MS", text: "7776000000" }, "1000"],
  [{ type: "json", name: "RETENTION_MS", json: 7776000000 }, "1000"],
] as const)("a deployment can't drop %o by omission", async ([binding, weaker]) => {
  const scripts = { troika: runningWith(deployedOf([binding]).vars) };
  const { name } = binding;
  configure();
  for (const args of [
    [],
    ["--var", "CLUSTER_ID:new"],
    ["--keep-vars=false"],
    ["--keep-vars", "false"],
    ["--rolling", "--first"],
  ])
    await expect(attempt(scripts, SKIP, ...args)).rejects.toThrow(new RegExp(`omits.*${name} = "\\w+"`, "s"));
  await expect(attempt(scripts, SKIP, "--var", `${name}:`)).rejects.toThrow(`${name} is empty`);
  expect(uploads).toEqual([]);

  await attempt(scripts, SKIP, "--var", `${name}:${weaker}`);
  await attempt(scripts, SKIP, "--keepVars");
  configure("keep_vars = true");
  await attempt(scripts, SKIP);
});

test("a deployment may drop a setting whose default protects more, and a new cluster its jurisdiction", async () => {
  const vars = { EVENT_RETENTION: "5", RETENTION_MS: "1000", TENANTS: "invalid", JURISDICTION: "eu" };
  configure();
  await attempt({ troika: runningWith(vars) }, SKIP, "--var", "CLUSTER_ID:new");
  expect(uploads).toHaveLength(1);
});

test.for([SKIP, "--dry-run"])("deploy %s refuses a setting that wouldn't reach the Worker", async (flag) => {
  for (const table of ["", "[observability]\nenabled = true", '[[migrations]]\ntag = "v1"', STAGING]) {
    configure(table, 'TENANTS = "separate"');
    await expect(attempt({}, flag)).rejects.toThrow("TENANTS is set outside [vars]");
  }
  configure();
  writeFileSync(join(root, ".env"), "RETENTION_MS=7776000000");
  await expect(attempt({}, flag)).rejects.toThrow("RETENTION_MS is set in a .env file");
  vi.stubEnv("JURISDICTION", "eu");
  await expect(attempt({}, flag)).rejects.toThrow("JURISDICTION is set in the environment");
  expect(uploads).toEqual([]);

  vi.stubEnv("JURISDICTION", "Delaware");
  configure("vars.RETENTION_MS = 7776000000", STAGING, 'vars.TENANTS = "separate"');
  await attempt({}, flag);
});

test.for([SKIP, "--dry-run"])(
  "deploy %s refuses to protect less than .dev.vars by omission",
  async (flag) => {
    configure(STAGING);
    const refusal = /only in .*\.dev\.vars.*vars\] in .*wrangler.toml.*TENANTS = "separate"/s;
    writeFileSync(join(root, ".dev.vars"), "TENANTS=separate");
    await expect(attempt({}, flag)).rejects.toThrow(refusal);
    writeFileSync(join(root, ".dev.vars"), "RETENTION_MS=7776000000");
    await expect(attempt({}, flag)).rejects.toThrow('RETENTION_MS = "7776000000"');
    writeFileSync(join(root, ".dev.vars"), "RETENTION_MS=1000\nEVENT_RETENTION=5");
    writeFileSync(join(root, ".dev.vars.staging"), "TENANTS=separate");
    await expect(attempt({}, flag, "--env", "staging")).rejects.toThrow(refusal);
    expect(uploads).toEqual([]);

    await attempt({}, flag);
    writeFileSync(join(root, ".dev.vars"), "TENANTS=separate");
    for (const choice of ["separate", "shared"]) {
      configure(`vars.TENANTS = "${choice}"`);
      await attempt({}, flag);
    }
    expect(uploads).toHaveLength(3);
  },
);

test("deploy refuses a jurisdiction that only .dev.vars chooses", async () => {
  writeFileSync(join(root, ".dev.vars"), "JURISDICTION=eu");
  configure('vars.JURISDICTION = ""');
  await expect(attempt({}, "--dry-run")).rejects.toThrow(/JURISDICTION is set in .*\.dev\.vars.*\[vars\]/);
  expect(uploads).toEqual([]);

  configure('vars.JURISDICTION = "eu"');
  await attempt({}, "--dry-run");
  expect(uploads).toHaveLength(1);
});

test("a first deployment creates nothing for a bad flag, or for another spelling of --dry-run", async () => {
  configure(BUCKET);
  const wrangler = async (given: readonly string[]) => {
    if (given.includes("--dryrun")) throw new Error("Unknown argument: dryrun");
    return [];
  };
  const run = (flag: string) => deploy({ root, args: [flag], wrangler, deployed: async () => undefined });
  await expect(run("--dryrun")).rejects.toThrow("Unknown argument");
  for (const flag of ["--dryRun", "--dry-run=true"]) await run(flag);
  expect(readdirSync(root)).toEqual(["wrangler.toml"]);
});

test("a new environment without the top level's Queue gets a warning", async () => {
  configure(QUEUE, STAGING);
  await attempt({}, "--env", "staging", SKIP);
  expect(printed.join()).toContain("has no FINISHED binding");
});

test.for([
  ["The bucket files", BUCKET, { type: "r2_bucket", name: "FILES", bucket_name: "files" }],
  ["The Queue done", QUEUE, { type: "queue", name: "FINISHED", queue_name: "done" }],
  ["The bucket https://s3", S3, { type: "plain_text", name: "S3_URL", text: "https://s3.example/files" }],
] as const)(
  "%s can't be shared, but its owner may keep it in a restore",
  async ([subject, line, binding]) => {
    const secrets = ["TROIKA_TOKENS", "S3_ACCESS_KEY_ID", "S3_SECRET_ACCESS_KEY"];
    const troika = { ...deployedOf([binding]), replicas: ["REPLICA"], secrets };
    const scripts = {
      troika,
      "troika-staging": { ...RUNNING, vars: {}, secrets },
      drill: { ...RUNNING, vars: {}, secrets },
    };
    configure(line, STAGING, line);
    expect(await messageOf(attempt(scripts, "--env", "staging", SKIP))).toMatch(
      new RegExp(`^${subject}.* belongs to the top level`),
    );
    configure(line);
    expect(await messageOf(attempt(scripts, "--name", "drill", SKIP))).toContain(
      "belongs to the Worker troika",
    );
    configure(line, STAGING, line);
    await attempt(scripts, SKIP, "--var", "CLUSTER_ID:restored");
    expect(uploads).toHaveLength(1);
  },
);

test("a new cluster's bucket must be in its jurisdiction", async () => {
  configure(EU, BUCKET.replace(', jurisdiction = "eu"', ""));
  await expect(attempt({}, SKIP)).rejects.toThrow("isn't in that jurisdiction");
  await attempt({ troika: { ...RUNNING, bucket: "files" } }, SKIP);
});

test.for([
  ["https://troika.team.workers.dev", "is compatible"],
  ["https://queue.example/", "is compatible"],
  ["", "is compatible"],
  ["https://added-in-dashboard.example", "is unconfirmed"],
  ["https://troika.other-account.workers.dev", "is unconfirmed"],
  ["https://troika-staging.team.workers.dev", "is the address of the Worker troika-staging"],
  ["https://staging.example", "is the address of the Worker troika-staging"],
  ["https://saved.example", "is the address of the Worker troika-staging"],
  ["https://queue.example,https://staging.example", "is the address of the Worker troika-staging"],
] as const)("deploying production with TROIKA_URL=%s reports that it %s", async ([url, verdict]) => {
  configure('routes = ["queue.example/*"]', EU, STAGING, 'routes = ["staging.example/*"]');
  const saved = { troika: "https://troika.team.workers.dev", "troika-staging": "https://saved.example" };
  for (const [script, address] of Object.entries(saved)) {
    mkdirSync(join(root, `${script}-admin`));
    writeFileSync(join(root, `${script}-admin/url`), address);
  }
  vi.stubEnv("TROIKA_URL", url);
  const said = [await messageOf(attempt({ troika: RUNNING })), ...printed].join("\n");
  expect(said).toContain(verdict);
  expect(said.includes("compatible")).toBe(verdict === "is compatible");
  expect(uploads).toHaveLength(verdict.includes("address") ? 0 : 1);
});

test("--rolling gives every script the bucket and the Queue, because any replica may lead", async () => {
  configure(BUCKET, QUEUE);
  await attempt({}, "--rolling", "--first");
  const bound = uploads.map((text) => JSON.parse(text)).map((raw) => [raw.name, bucketIn(raw), queueIn(raw)]);
  expect(bound.slice(-3)).toEqual(["troika", "troika-2", "troika-3"].map((name) => [name, "files", "done"]));
});
