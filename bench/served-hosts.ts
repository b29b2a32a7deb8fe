/** Runs self-hosted replicas as production does: each with `troika serve`, TLS and a token. Linux only. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setDefaultCACertificates } from "node:tls";
import { fileURLToPath } from "node:url";
import { processIds, statOf } from "../process/proc.ts";
import { createClient } from "../src/client/index.ts";
import { killGroupOnExit, removeOnExit } from "../test/support/children.ts";
import { eventually } from "../test/support/eventually.ts";
import { freePort } from "../test/support/ports.ts";
import { cpuMs } from "./vitals.ts";

const MAIN = fileURLToPath(new URL("../cli/main.ts", import.meta.url));
const START_MS = 120_000;

/** The process that a load is sent to. */
export interface Served {
  readonly url: string;
  readonly token?: string;
  /** Returns the CPU time that the process has used so far. */
  cpuMs(): number;
  close(): Promise<void>;
}

function cpuMsWithDescendants(pid: number): number {
  const children = processIds().filter((other) => statOf(other)?.parent === pid);
  return children.reduce((sum, child) => sum + cpuMsWithDescendants(child), cpuMs(pid));
}

/** Starts a cluster of `count` hosts on loopback addresses, and returns its leader. */
export async function serveHosts(
  count: number,
  variables: Readonly<Record<string, string>> = {},
  scheme: "http" | "https" = "https",
): Promise<Served & { readonly token: string; readonly caFile: string | undefined }> {
  const root = removeOnExit(mkdtempSync(join(tmpdir(), "troika-served-")));
  const options = { cwd: root, env: { PATH: process.env.PATH, HOME: root } };
  const troika = (...args: string[]): string =>
    execFileSync(process.execPath, [MAIN, ...args], { ...options, encoding: "utf8", stdio: "pipe" });
  writeFileSync(
    join(root, "variables.json"),
    JSON.stringify({ BENCH: "on", RATE_LIMIT_PER_S: "1000000", ...variables }),
  );
  const { token } = JSON.parse(troika("token", "ops", "operator", "--file", "variables.json", "--json"));
  const port = await freePort(1);
  const hosts = Array.from({ length: count }, (_, nth) => ({
    name: `coordinator-${nth + 1}`,
    ip: `127.0.0.${nth + 1}`,
  }));
  const names = hosts.flatMap(({ name, ip }) => ["--name", `${name}=${scheme}://${ip}:${port + 1}`]);
  troika("hosts", "init", "hosts", "--variables", "variables.json", "--public-port", `${port}`, ...names);
  const caFile = scheme === "https" ? join(root, "hosts/coordinator-1/tls/ca.pem") : undefined;
  if (caFile !== undefined) setDefaultCACertificates([readFileSync(caFile, "utf8")]);

  const running = hosts.map(({ name, ip }) => {
    const serve = spawn(process.execPath, [MAIN, "serve", `hosts/${name}`], {
      ...options,
      stdio: "ignore",
      detached: true,
    });
    return {
      name,
      url: `${scheme}://${ip}:${port}`,
      serve: killGroupOnExit(serve),
      exited: once(serve, "exit"),
    };
  });
  const client = createClient({ urls: running.map(({ url }) => url), token });
  const { url, serve } = await eventually(
    "every host is healthy, and one is the leader",
    async () => {
      for (const { name } of running) if ((await client.health(name)).status !== "healthy") return undefined;
      const { current_leader } = await client.status();
      return running.find(({ name }) => name === current_leader);
    },
    START_MS,
  );
  return {
    url,
    token,
    caFile,
    cpuMs: () => cpuMsWithDescendants(serve.pid ?? 0),
    async close() {
      for (const host of running) {
        host.serve.kill();
        await host.exited;
      }
      rmSync(root, { recursive: true });
    },
  };
}
