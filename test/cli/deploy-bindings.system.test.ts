/**
 * Deploying must preserve the scripts' existing bindings. The first tests run the real wrangler against a
 * fake Cloudflare API.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { experimental_readRawConfig } from "wrangler";
import { deploy } from "../../cli/deploy/deploy.ts";
import type { Deployed } from "../../cli/deploy/deployed.ts";
import { startApi } from "../support/cloudflare-api.ts";
import { deployedAs } from "../support/deployed.ts";

const TOML = readFileSync(new URL("../../wrangler.toml", import.meta.url), "utf8");
const ALL = ["REPLICA", "REPLICA_2", "REPLICA_3"];
const SKIP = "--skip-version-check";

let root: string;
let scripts: Map<string, Deployed>;
/** The bindings that deployments have removed from any script. */
let removed: string[];
const configure = (from: string, to: string) =>
  writeFileSync(join(root, "wrangler.toml"), TOML.replace(from, to));
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "troika-bindings-"));
  configure("", "");
  scripts = new Map();
  removed = [];
  vi.stubEnv("TROIKA_URL", "");
  vi.spyOn(console, "log").mockImplementation(() => {});
});
afterEach(() => {
  vi.unstubAllEnvs();
  vi.restoreAllMocks();
  rmSync(root, { recursive: true });
});

async function wrangler(args: readonly string[]): Promise<readonly string[]> {
  const config = args.includes("--config") ? args[args.indexOf("--config") + 1] : undefined;
  const { rawConfig } = experimental_readRawConfig({ config: config ?? join(root, "wrangler.toml") });
  const [name, next] = [rawConfig.name ?? "", deployedAs(rawConfig)];
  removed.push(...(scripts.get(name)?.replicas ?? []).filter((binding) => !next.replicas.includes(binding)));
  scripts.set(name, next);
  return [];
}

const run = (...args: readonly string[]) =>
  deploy({ root, args, wrangler, deployed: async (name) => scripts.get(name) });

test("a script with bindings to other scripts requires --rolling, even if the cluster's address is unknown", async () => {
  await startApi({ other: ALL });
  await expect(deploy({ root, args: [SKIP, "--name", "other"], wrangler })).rejects.toThrow("add --rolling");
  expect(scripts.size).toBe(0);
});

test("a missing script is created, but any other Cloudflare error aborts the deployment", async () => {
  await startApi({}, 10_013);
  await expect(deploy({ root, args: [SKIP], wrangler })).rejects.toThrow("could not read the bindings");
  await startApi({});
  await deploy({ root, args: [SKIP], wrangler });
  expect([...scripts.keys()]).toEqual(["troika"]);
});

test("--first rejects an existing cluster, whether it uses one script or three", async () => {
  await run("--rolling", "--first");
  await expect(run("--rolling", "--first")).rejects.toThrow("deploy without --first");
  await expect(run("--rolling", "--first", "--name", "troika")).rejects.toThrow(
    "without --config, --env or --name",
  );
  scripts.clear();
  await run(SKIP);
  await expect(run("--rolling", "--first")).rejects.toThrow("deploy without --first");
  expect(removed).toEqual([]);
});

test("changing CLUSTER_ID and reducing REPLICAS doesn't remove any bindings", async () => {
  await run("--rolling", "--first");
  configure('CLUSTER_ID = "troika"\nREPLICAS = "3"', 'CLUSTER_ID = "restored"\nREPLICAS = "1"');
  await expect(run(SKIP)).rejects.toThrow("add --rolling");
  await run("--rolling", "--first");
  expect(removed).toEqual([]);
  expect([...scripts.values()].map(({ vars }) => vars.CLUSTER_ID)).toEqual(Array(3).fill("restored"));
});

test("changing JURISDICTION is rejected unless CLUSTER_ID changes too", async () => {
  await run(SKIP);
  configure('JURISDICTION = ""', 'JURISDICTION = "eu"');
  await expect(run(SKIP)).rejects.toThrow("runs without JURISDICTION");
  const toml = TOML.replace('JURISDICTION = ""', 'JURISDICTION = "eu"');
  writeFileSync(join(root, "wrangler.toml"), toml.replace('CLUSTER_ID = "troika"', 'CLUSTER_ID = "moved"'));
  await run(SKIP);
  configure('CLUSTER_ID = "troika"', 'CLUSTER_ID = "moved"');
  await expect(run(SKIP)).rejects.toThrow("runs with JURISDICTION=eu");
});

test("warns about location hints that may map to the same region", async () => {
  configure('LOCATION_HINTS = ""', 'LOCATION_HINTS = "sam,enam,wnam"');
  await run(SKIP);
  expect(console.log).toHaveBeenCalledWith(
    expect.stringContaining("sam and enam may run in the same region"),
  );
});

test("--first restores the bindings and PEERS that a plain wrangler deploy has removed", async () => {
  await run("--rolling", "--first");
  const PEERS = "coordinator-1=REPLICA_3,coordinator-2=REPLICA_2,coordinator-3=REPLICA";
  for (const [name, script] of scripts) scripts.set(name, { ...script, vars: { ...script.vars, PEERS } });
  await wrangler([]);
  await run("--rolling", "--first");
  expect(scripts.get("troika")).toMatchObject({ replicas: ALL, vars: { PEERS } });
});

test("S3 credentials are accepted from the secrets file or the deployed script, but the secret key is rejected in [vars]", async () => {
  const url = '[vars]\nS3_URL = "https://store.example/bucket"\n';
  configure("[vars]\n", url);
  await expect(run(SKIP)).rejects.toThrow("S3_ACCESS_KEY_ID is not set");
  const keys = { S3_ACCESS_KEY_ID: "id", S3_SECRET_ACCESS_KEY: "key" };
  writeFileSync(join(root, "secrets.json"), JSON.stringify(keys));
  await run(SKIP, "--secrets-file", "secrets.json");
  scripts.set("troika", { replicas: ["REPLICA"], vars: {}, secrets: Object.keys(keys) });
  await run(SKIP);
  configure("[vars]\n", `${url}S3_ACCESS_KEY_ID = "id"\nS3_SECRET_ACCESS_KEY = "key"\n`);
  await expect(run(SKIP)).rejects.toThrow("S3_SECRET_ACCESS_KEY must be a secret");
});
