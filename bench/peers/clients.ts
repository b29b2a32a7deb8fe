/**
 * The client libraries of PostgreSQL, etcd and NATS, which `npm ci --prefix bench/peers` installs. They are
 * loaded on first use, and the few calls that we make are declared here, so that all other benchmarks and
 * `npm run types` work without them.
 */
import { existsSync } from "node:fs";
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);

/** Returns an error message if the client libraries aren't installed. */
export function clientsMissing(): string | undefined {
  if (existsSync(new URL("node_modules", import.meta.url))) return undefined;
  return 'The clients of PostgreSQL, etcd and NATS are not installed: run "npm ci --prefix bench/peers".';
}

function load<Library>(name: string): Library {
  const missing = clientsMissing();
  if (missing !== undefined) throw new Error(missing);
  return require(name) as Library;
}

interface Queries {
  query<Row = Record<string, unknown>>(
    statement: string | { readonly name: string; readonly text: string; readonly values: readonly unknown[] },
    values?: readonly unknown[],
  ): Promise<{ readonly rows: readonly Row[]; readonly rowCount: number | null }>;
}

export const pg = (): {
  readonly Client: new (url: string) => Queries & { connect(): Promise<void>; end(): Promise<void> };
  readonly Pool: new (options: { readonly connectionString: string; readonly max: number }) => Queries;
} => load("pg");

export interface EtcdClient {
  put(key: string): { value(value: string): PromiseLike<unknown> };
  close(): void;
}

export const etcd3 = (): { readonly Etcd3: new (options: { readonly hosts: string }) => EtcdClient } =>
  load("etcd3");

interface NatsConnection {
  close(): Promise<void>;
}

export interface JetStreamClient {
  publish(subject: string, payload: string): Promise<unknown>;
}

export const natsTransport = (): {
  connect(options: { readonly servers: string }): Promise<NatsConnection>;
} => load("@nats-io/transport-node");

export const natsJetStream = (): {
  jetstream(connection: NatsConnection): JetStreamClient;
  jetstreamManager(connection: NatsConnection): Promise<{
    readonly streams: { add(stream: object): Promise<{ readonly cluster?: { readonly leader?: string } }> };
  }>;
} => load("@nats-io/jetstream");
