/** Gives each case a cluster, a link to it and an empty directory. A cluster starts when a case first needs it. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { INSTALLATION } from "../../process/installation.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { removeOnExit } from "../../test/support/children.ts";
import { startS3 } from "../../test/support/s3.ts";
import type { Bench } from "../figure.ts";
import { serveHosts } from "../served-hosts.ts";
import { type Finished, run } from "./costs.ts";
import { startSlowLink } from "./slow-link.ts";

/**
 * `single` is one host with plain HTTP and the disk store. `empty` is another such host, which must stay empty
 * so that it accepts imports. `production` is three hosts with TLS and S3.
 */
export type ClusterKind = "single" | "empty" | "production";
export type Link = "loopback" | "80ms";

export interface Stage {
  /** The cluster's address over this case's link. */
  readonly url: string;
  /** An operator's token. */
  readonly token: string;
  /** A client that uses this case's link. */
  readonly client: Client;
  /** A client that always uses loopback, for preparing inputs and checking outcomes. */
  readonly direct: Client;
  /** An empty directory, which is removed after the case. */
  readonly directory: string;
  /** The environment with which the CLI, the clients and curl reach the cluster over this case's link. */
  readonly env: Readonly<Record<string, string>>;
  /** Runs a program in `directory` with `env`, and throws if it fails. */
  run(...command: readonly string[]): Promise<Finished>;
  /** Runs the CLI in the same way. */
  troika(...args: readonly string[]): Promise<Finished>;
  /** Returns the CPU time that the cluster's leader and its disk store have used so far. */
  clusterCpuMs(): number;
  /** Calls `use` with a stage for the `empty` cluster, over the same kind of link. */
  inEmptyCluster<Result>(use: (stage: Stage) => Promise<Result>): Promise<Result>;
  /** Calls `cleanUp` after the case. */
  defer(cleanUp: () => unknown): void;
}

const ROUND_TRIP_MS = 80;
const VARIABLES = { MAX_BACKLOG: "1000000" };

async function startCluster(bench: Bench, kind: ClusterKind) {
  const withS3 = async () => {
    const s3 = await bench.keep(startS3().then((server) => ({ ...server, close: server.stop })));
    return serveHosts(3, { ...VARIABLES, ...s3.variables });
  };
  const served = await bench.keep(kind === "production" ? withS3() : serveHosts(1, VARIABLES, "http"));
  const slow = await bench.keep(startSlowLink(served.url, ROUND_TRIP_MS));
  return { ...served, urls: { loopback: served.url, "80ms": slow.url } };
}

export function stages(bench: Bench) {
  const clusters: Partial<Record<ClusterKind, Awaited<ReturnType<typeof startCluster>>>> = {};
  return async function withStage<Result>(
    kind: ClusterKind,
    link: Link,
    use: (stage: Stage) => Promise<Result>,
  ): Promise<Result> {
    clusters[kind] ??= await startCluster(bench, kind);
    const { urls, token, caFile, cpuMs } = clusters[kind];
    const url = urls[link];
    const directory = removeOnExit(mkdtempSync(join(tmpdir(), "troika-interfaces-")));
    const env = {
      PATH: process.env.PATH ?? "",
      HOME: directory,
      TROIKA_URL: url,
      TROIKA_TOKEN: token,
      ...(caFile && { NODE_EXTRA_CA_CERTS: caFile, SSL_CERT_FILE: caFile, CURL_CA_BUNDLE: caFile }),
    };
    const inStage = (...command: readonly string[]) => run(command, { cwd: directory, env });
    const cleanUps: (() => unknown)[] = [() => rmSync(directory, { recursive: true })];
    try {
      return await use({
        url,
        token,
        directory,
        env,
        client: createClient({ url, token }),
        direct: createClient({ url: urls.loopback, token }),
        run: inStage,
        troika: (...args) => inStage(process.execPath, join(INSTALLATION, "cli/troika.js"), ...args),
        clusterCpuMs: cpuMs,
        inEmptyCluster: (useEmpty) => withStage("empty", link, useEmpty),
        defer: (cleanUp) => void cleanUps.unshift(cleanUp),
      });
    } finally {
      for (const cleanUp of cleanUps) await cleanUp();
    }
  };
}
