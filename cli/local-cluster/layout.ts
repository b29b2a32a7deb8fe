/**
 * The ports, names and paths of a local cluster. Each cluster size has its own state directory and cluster
 * ID, because an existing cluster can't be resized through configuration.
 */

import { join } from "node:path";
import type { ReplicaCount } from "../connection/running.ts";

export const DEFAULT_PORT = 8080;
/** The offset of the first replica's port from the router's. */
const REPLICA_PORT_OFFSET = 10;
export const HOST = "127.0.0.1";

export interface Layout {
  readonly replicas: ReplicaCount;
  readonly clusterId: string;
  readonly protocol: "http" | "https";
  readonly routerPort: number;
  /** The replicas and their local ports, starting with `coordinator-1`. */
  readonly members: readonly { readonly name: string; readonly port: number }[];
  readonly directory: string;
  readonly persistDirectory: string;
  readonly logDirectory: string;
  readonly tlsDirectory: string;
}

export interface LayoutOptions {
  /** The directory that contains the state of all local clusters. */
  readonly stateRoot: string;
  readonly replicas: ReplicaCount;
  readonly port: number;
  readonly https: boolean;
  /**
   * Whether each replica runs in its own process. That mode's storage isn't compatible with the
   * single-process mode.
   */
  readonly apart?: boolean;
  /** Selects the directory of `start --watch`, whose state is disposable. */
  readonly temporary?: boolean;
}

export function clusterIdOf(replicas: ReplicaCount): string {
  return replicas === 3 ? "troika" : `troika-${replicas}`;
}

export function layoutOf(options: LayoutOptions): Layout {
  const suffix = options.temporary ? "-watch" : options.apart ? "-apart" : "";
  const directory = join(options.stateRoot, `${options.replicas}${suffix}`);
  return {
    replicas: options.replicas,
    clusterId: clusterIdOf(options.replicas),
    protocol: options.https ? "https" : "http",
    routerPort: options.port,
    members: Array.from({ length: options.replicas }, (_, index) => ({
      name: `coordinator-${index + 1}`,
      port: options.port + REPLICA_PORT_OFFSET + index,
    })),
    directory,
    persistDirectory: join(directory, "state"),
    logDirectory: join(directory, "logs"),
    tlsDirectory: join(directory, "tls"),
  };
}

export function routerUrl(layout: Layout): string {
  return `${layout.protocol}://localhost:${layout.routerPort}`;
}

export function memberUrl(layout: Layout, port: number): string {
  return `${layout.protocol}://localhost:${port}`;
}
