/**
 * Runs the cluster under `wrangler dev`, as `npm start` does, so that requests pass through wrangler's
 * development proxies.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { ReplicaCount } from "../cli/connection/running.ts";
import { layoutOf } from "../cli/local-cluster/layout.ts";
import { wranglerArguments, wranglerEnvironment } from "../cli/local-cluster/runtime.ts";
import { killGroup, killGroupOnExit, removeOnExit } from "../test/support/children.ts";
import { freePort } from "../test/support/ports.ts";
import { untilReady } from "../test/support/troika.ts";

export interface Wrangler {
  readonly url: string;
  close(): Promise<void>;
}

export async function startWrangler(
  replicas: ReplicaCount,
  variables: Readonly<Record<string, string>>,
): Promise<Wrangler> {
  const stateRoot = removeOnExit(await mkdtemp(join(tmpdir(), "troika-bench-")));
  const layout = layoutOf({ stateRoot, replicas, port: await freePort(), https: false });
  await mkdir(layout.directory, { recursive: true });
  const root = fileURLToPath(new URL("..", import.meta.url));
  const started = killGroupOnExit(
    spawn(
      process.execPath,
      wranglerArguments({ config: join(root, "wrangler.toml"), layout, port: layout.routerPort }, variables),
      {
        cwd: root,
        env: wranglerEnvironment(layout),
        stdio: "ignore",
        detached: true,
      },
    ),
  );
  const url = `http://127.0.0.1:${layout.routerPort}`;
  const ended = once(started, "exit").then(() => {
    throw new Error("wrangler dev ended before it was ready");
  });
  await Promise.race([untilReady(url), ended]);
  return {
    url,
    close: async () => {
      const gone = ended.catch(() => {});
      killGroup(started);
      await gone;
      await rm(stateRoot, { recursive: true, force: true });
    },
  };
}
