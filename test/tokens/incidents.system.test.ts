/**
 * Simulates a new team that manages its tokens on Cloudflare. The real bundle is deployed once, and every
 * later token change must work without redeploying.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { readCredentials } from "../../cli/tokens/credentials.ts";
import { createClient } from "../../src/client/index.ts";
import { troika } from "../cli/in-process.ts";
import { openProject } from "../support/cloudflare-project.ts";

const hasPromtool = spawnSync("promtool", ["--version"]).error === undefined;

test.skipIf(!hasPromtool)(
  "two operators can add, rotate and revoke tokens without redeploying (requires promtool)",
  { timeout: 240_000 },
  async () => {
    const { root, calls, deploy, read } = await openProject("real");
    const { output } = await deploy();
    const url = read("troika-admin/url");
    expect(output).toContain(`export TROIKA_URL=${url} TROIKA_TOKEN=$(cat `);
    vi.stubEnv("TROIKA_URL", url).stubEnv("TROIKA_TOKEN", read("troika-admin/token"));
    const admin = createClient({ url, token: read("troika-admin/token") });
    const [deployed, { current_term }] = [calls.length, await admin.status()];
    async function token(directory: string, ...args: readonly string[]): Promise<string> {
      await troika("token", ...args, "--out", join(root, directory));
      expect(readCredentials(join(root, directory)).url).toBe(url);
      return read(`${directory}/token`);
    }
    const ask = (secret: string, path = "/api/v1/tasks", headers = {}) =>
      fetch(url + path, { headers: { authorization: `Bearer ${secret}`, ...headers } });
    const statuses = (...secrets: readonly string[]) =>
      Promise.all(secrets.map(async (one) => (await ask(one)).status));

    // Switch to a colleague who has only an operator token, and none of the files that the deployment
    // created.
    const [app, colleague] = [await token("app", "app", "submitter"), await token("ann", "ann", "operator")];
    vi.stubEnv("TROIKA_TOKEN", colleague);
    const gpu = await token("gpu-1", "gpu-1", "prover");
    expect(await statuses(read("troika-admin/token"), app, colleague, gpu)).toEqual([200, 200, 200, 200]);

    const stream = await ask(app, "/events", { accept: "text/event-stream" });
    const renewed = await token("app-2", "app", "--rotate", "--overlap", "1s");
    let isEnded = false;
    const end = () => {
      isEnded = true;
    };
    stream.text().then(end, end);
    expect(stream.status).toBe(200);
    await expect.poll(() => isEnded, { message: "the old token's stream ends", timeout: 41_000 }).toBe(true);
    await troika("token", "gpu-1", "--revoke");
    expect(await statuses(app, renewed, gpu)).toEqual([401, 200, 401]);

    const viewer = await token("monitoring", "prometheus", "viewer");
    const checked = spawnSync("promtool", ["check", "config", join(root, "monitoring/prometheus.yml")]);
    expect([checked.status, String(checked.stderr)]).toEqual([0, ""]);
    const paths = read("monitoring/prometheus.yml").match(/\/replicas\/[^"]+/g) ?? [];
    const scraped = await Promise.all(paths.map(async (path) => (await ask(viewer, path)).status));
    expect(scraped).toEqual([200, 200, 200]);

    expect(calls.slice(deployed)).toEqual([]);
    expect(await admin.status()).toMatchObject({ current_term });
  },
);
