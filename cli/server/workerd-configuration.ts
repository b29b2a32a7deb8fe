/**
 * Generates the workerd configuration that runs the Worker and its replicas. File names in it are relative to
 * the configuration file.
 */

/** The paths of the PEM files for a TLS endpoint. */
export interface TlsFiles {
  readonly key: string;
  readonly certificate: string;
  /** The CA that must have signed the peer's certificate. */
  readonly authority?: string;
}

export interface WorkerdSocket {
  readonly name: string;
  /** The address to listen on, such as `127.0.0.1:8080`. */
  readonly address: string;
  /** The exported class that handles requests. Defaults to the router. */
  readonly entrypoint?: string;
  readonly tls?: TlsFiles | undefined;
}

export interface WorkerdOptions {
  readonly sockets: readonly WorkerdSocket[];
  /** Directory of the replicas' databases. */
  readonly storage: string;
  readonly variables: Readonly<Record<string, string>>;
  /** Modules that `worker.js` imports. */
  readonly wasm: readonly string[];
  /** Directory with the tokens, if they can change while the process runs. */
  readonly tokens?: string | undefined;
  /** Directory in which the replica records the clusters that it has been part of. */
  readonly joined?: string;
  /** The network for calls to other hosts. If omitted, the Worker can't call any. */
  readonly hostNetwork?: { readonly tls?: TlsFiles | undefined };
}

const text = (value: string): string => JSON.stringify(value);
const list = (items: readonly string[]): string =>
  items.length === 0 ? "[]" : `[\n    ${items.join(",\n    ")} ]`;

function tlsOptions({ key, certificate, authority }: TlsFiles): string {
  const keypair = `keypair = ( privateKey = embed ${text(key)}, certificateChain = embed ${text(certificate)} )`;
  const trust = `, requireClientCerts = true, trustedCertificates = [ embed ${text(authority ?? "")} ]`;
  return `( ${keypair}${authority === undefined ? "" : trust} )`;
}

function socket({ name, address, entrypoint, tls }: WorkerdSocket): string {
  const protocol =
    tls === undefined ? "http = ()" : `https = ( options = (), tlsOptions = ${tlsOptions(tls)} )`;
  const service = `( name = "troika"${entrypoint === undefined ? "" : `, entrypoint = ${text(entrypoint)}`} )`;
  return `( name = ${text(name)}, address = ${text(address)}, ${protocol}, service = ${service} )`;
}

/** Returns the variables in a configuration that {@link workerdConfiguration} generated, in any release. */
export function variablesIn(configuration: string): Readonly<Record<string, string>> {
  const bindings = configuration.matchAll(/\( name = "(\w+)", text = ("(?:[^"\\]|\\.)*") \)/g);
  return Object.fromEntries(Array.from(bindings, ([, name, value = ""]) => [name, JSON.parse(value)]));
}

export function workerdConfiguration(options: WorkerdOptions): string {
  const { sockets, storage, variables, wasm, hostNetwork } = options;
  const services = [
    `( name = "troika", worker = .troika )`,
    // The Worker never uses the global `fetch`. Its default service would need the system's CA bundle.
    `( name = "internet", network = ( allow = [] ) )`,
    `( name = "storage", disk = ( path = ${text(storage)}, writable = true ) )`,
  ];
  const bindings = [
    `( name = "REPLICA", durableObjectNamespace = "Replica" )`,
    ...Object.entries(variables).map(([name, value]) => `( name = ${text(name)}, text = ${text(value)} )`),
  ];
  if (hostNetwork !== undefined) {
    const tls = hostNetwork.tls === undefined ? "" : `, tlsOptions = ${tlsOptions(hostNetwork.tls)}`;
    services.push(`( name = "hosts", network = ( allow = [ "private", "public" ]${tls} ) )`);
    bindings.push(`( name = "HOST_NETWORK", service = "hosts" )`);
  }
  if (options.joined !== undefined) {
    services.push(`( name = "joined", disk = ( path = ${text(options.joined)}, writable = true ) )`);
    bindings.push(`( name = "JOINED_FOLDER", service = "joined" )`);
  }
  if (options.tokens !== undefined) {
    services.push(`( name = "tokens", disk = ( path = ${text(options.tokens)} ) )`);
    bindings.push(`( name = "TOKEN_FOLDER", service = "tokens" )`);
  }
  if (variables.S3_URL || variables.DISK_STORE) {
    // The file store needs a separate network, because the hosts' network trusts only the cluster's CA. Set
    // `trustBrowserCas` only for HTTPS, since workerd then won't start without a system CA bundle.
    const tls = /^http:/i.test(variables.S3_URL || "http:")
      ? ""
      : ", tlsOptions = ( trustBrowserCas = true )";
    services.push(`( name = "s3", network = ( allow = [ "private", "public" ]${tls} ) )`);
    bindings.push(`( name = "S3_NETWORK", service = "s3" )`);
  }
  const modules = [
    `( name = "worker.js", esModule = embed "worker.js" )`,
    ...wasm.map((name) => `( name = ${text(name)}, wasm = embed ${text(name)} )`),
  ];
  return `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = ${list(services)},
  sockets = ${list(sockets.map(socket))},
);
const troika :Workerd.Worker = (
  modules = ${list(modules)},
  compatibilityDate = "2026-11-01",
  compatibilityFlags = [ "enable_request_signal" ],
  bindings = ${list(bindings)},
  durableObjectNamespaces = [ ( className = "Replica", uniqueKey = "troika-replica", enableSql = true ) ],
  durableObjectStorage = ( localDisk = "storage" ),
);
`;
}
