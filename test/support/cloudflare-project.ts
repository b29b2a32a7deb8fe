/**
 * A test project that uses the real wrangler to deploy to the fake Cloudflare API. The uploaded bundle then
 * runs on workerd with the uploaded variables and secrets. `fetch` is stubbed to route each script's URL
 * there, so no request leaves the machine.
 */
import { mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { isLoopback } from "../../src/api/loopback.ts";
import { type Runtime, startRuntime } from "../../testing/runtime.ts";
import { troika } from "../cli/in-process.ts";
import { bundleWorker } from "./bundle.ts";
import { Account, type ApiCall, startApi } from "./cloudflare-api.ts";
import { PATIENT_TIMING } from "./timing.ts";

const WORKER = join(import.meta.dirname, "../../src/worker.ts");
const TINY = "export default { fetch() {} }; export class Replica {}";

export const addressOf = (script: string): string => `https://${script}.team.workers.dev`;

export interface CloudflareProject {
  readonly root: string;
  readonly account: Account;
  readonly calls: readonly ApiCall[];
  read(path: string): string;
  deploy(...args: readonly string[]): ReturnType<typeof troika>;
}

/**
 * Creates a project for the current test.
 *
 * @param uploaded With `tiny`, wrangler bundles an empty Worker to save time, and the tests' own bundle runs
 *   in its place.
 */
export async function openProject(uploaded: "real" | "tiny"): Promise<CloudflareProject> {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "troika team's ")));
  const account = new Account();
  const running = new Map<string, Promise<Runtime>>();
  onTestFinished(async () => {
    vi.unstubAllGlobals();
    vi.unstubAllEnvs();
    for (const runtime of running.values()) await (await runtime).stop();
    rmSync(root, { recursive: true });
  });
  const calls = await startApi({}, undefined, account);
  for (const name of ["TROIKA_URL", "TROIKA_TOKEN", "TROIKA_TOKEN_FILE", "NODE_EXTRA_CA_CERTS"])
    vi.stubEnv(name, "");
  vi.stubEnv("WRANGLER_LOG", "error");
  await troika("init", root);
  const entry = uploaded === "real" ? `export { default, Replica } from ${JSON.stringify(WORKER)};` : TINY;
  writeFileSync(join(root, "src/worker.ts"), entry);

  async function start(script: string): Promise<Runtime> {
    const bundle = account.bundles.get(script);
    if (bundle === undefined) throw new Error(`${script} is not deployed`);
    // Drop PEERS, because the local runtime runs only one script. All replicas share that script here, even
    // in a rolling deployment.
    const { PEERS: _, ...variables } = account.variables(script);
    return startRuntime(uploaded === "real" ? bundle : await bundleWorker(), {
      variables: { FAULTS: "off", ...variables, ...PATIENT_TIMING },
    });
  }
  const send = fetch;
  vi.stubGlobal("fetch", async (given: string, init?: RequestInit) => {
    const { hostname, pathname, search } = new URL(given);
    if (isLoopback(hostname)) return send(given, init);
    const [, script] = /^([\w-]+)\.team\.workers\.dev$/.exec(hostname) ?? [];
    if (script === undefined) throw new Error(`${hostname} is not an address of this test`);
    const runtime = running.get(script) ?? start(script);
    running.set(script, runtime);
    return send((await runtime).url + pathname + search, init);
  });
  return {
    root,
    account,
    calls,
    read: (path) => readFileSync(join(root, path), "utf8"),
    deploy: (...args) => troika("deploy", "--cwd", root, ...args),
  };
}
