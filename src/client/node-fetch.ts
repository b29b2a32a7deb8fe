/**
 * Adapts Node's `fetch` in four ways. Node gives up after five minutes without headers, even if the signal allows more, but a part of a file may
 * take longer. With `NODE_USE_ENV_PROXY`, Node would send requests for this machine to the proxy, with their tokens and inputs.
 * Under HTTP/2, which Node 26 speaks, a timeout ends only its stream, so each retry would enter the same dead connection.
 * And Node gives up on the addresses of a distant server before they can answer.
 */
import { isLoopback } from "../api/loopback.ts";

export { connectionFailure, isWrongLocalScheme, reasonOf } from "./connection-errors.ts";
export { streamPart } from "./part-stream.ts";

interface Dispatcher {
  dispatch(options: object, handler: unknown): boolean;
}

const { process } = globalThis as {
  readonly process?: {
    readonly versions?: { readonly undici?: string };
    readonly env: Readonly<Record<string, string | undefined>>;
  };
};
const undici = Number.parseInt(process?.versions?.undici ?? "", 10);
/** Where Node's own undici keeps the dispatcher of the process, with its proxy and authorities. */
const GLOBAL = Symbol.for(`undici.globalDispatcher.${undici >= 8 ? 2 : 1}`);

/**
 * Options for a new socket. Node gives each address of a name except the last 250 ms, so it never reaches a distant server whose last
 * address is of a family that this machine lacks. Two seconds also allow for a lost first packet.
 */
export const DISTANT_CONNECTION = { autoSelectFamilyAttemptTimeout: 2_000 } as const;

const usual = (): Dispatcher => Reflect.get(globalThis, GLOBAL);

/** A field that undici keeps under a symbol of its own. */
function fieldOf(dispatcher: Dispatcher | undefined, name: string): unknown {
  const fields = Object(dispatcher);
  const key = Object.getOwnPropertySymbols(fields).find(({ description }) => description === name);
  return key && fields[key];
}

/** Node exports no dispatcher. The one that follows the proxy variables keeps another for the hosts of `NO_PROXY`. */
function direct(): Dispatcher | undefined {
  return fieldOf(usual(), "no proxy agent") as Dispatcher | undefined;
}

/** Whether this is an agent as Node makes it, without the user's options, factory or interceptors. */
function isDefaultAgent(dispatcher: Dispatcher): boolean {
  const options = fieldOf(dispatcher, "options");
  return (
    dispatcher.constructor?.name === "Agent" &&
    dispatcher.dispatch === Object.getPrototypeOf(dispatcher).dispatch &&
    Object(fieldOf(dispatcher, "factory")).name === "defaultFactory" &&
    options !== undefined &&
    Object.values(Object(options)).every((value) => value === undefined || value === Number.POSITIVE_INFINITY)
  );
}

const replacements = new WeakMap<Dispatcher, Dispatcher>();

/** Replaces Node's default agent by one for distant servers, so that no default of the process must change. The user's own stays. */
function forDistantServers(dispatcher: Dispatcher): Dispatcher {
  const known = replacements.get(dispatcher);
  if (known !== undefined) return known;
  const replacement: Dispatcher = isDefaultAgent(dispatcher)
    ? Reflect.construct(dispatcher.constructor, [{ connect: DISTANT_CONNECTION }])
    : dispatcher;
  replacements.set(dispatcher, replacement);
  return replacement;
}

const connectors = new Map<string, () => Dispatcher>();

/** Opens all connections to `origin` with `open`, which must authenticate the server. They bypass any proxy. */
export function setConnector(origin: string, open: () => Promise<unknown>): void {
  function connect(_: object, done: (error: unknown, socket?: unknown) => void): void {
    open().then((socket) => done(null, socket), done);
  }
  function agentLike({ constructor: type }: Dispatcher): Dispatcher {
    // If a package has loaded undici 8, Node 24 reaches that version's agent through an adapter.
    const isAdapter = type.name === "Dispatcher1Wrapper";
    const adapted = Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.2"));
    return Reflect.construct(type, [isAdapter ? agentLike(adapted) : { connect }]);
  }
  let agent: Dispatcher | undefined;
  // Node creates its own dispatcher only for the first request.
  connectors.set(origin, () => (agent ??= agentLike(direct() ?? usual())));
}

/** Options for `fetch` or `WebSocket`. Outside Node, there are none. */
export function nodeOptions(url: string): object {
  if (!(undici > 0)) return {};
  const dispatch: Dispatcher["dispatch"] = (options, handler) => {
    const { hostname, origin } = new URL(url);
    const dispatcher =
      connectors.get(origin.replace(/^wss:/, "https:"))?.() ??
      forDistantServers((isLoopback(hostname) && direct()) || usual());
    return dispatcher.dispatch({ ...options, headersTimeout: 0, allowH2: false }, handler);
  };
  // Mocks of undici need the body in another form, and say so with this field.
  return { dispatcher: { dispatch, isMockActive: Object(usual()).isMockActive } };
}

/** The host and port of the proxy through which Node sends requests for `url`, if there is one. */
function proxyOf(url: string): string | undefined {
  if (direct() === undefined) return undefined;
  const variable = (name: string) => process?.env[name] || process?.env[name.toUpperCase()];
  const { protocol, hostname, host } = new URL(url);
  const isExempt = (variable("no_proxy") ?? "")
    .toLowerCase()
    .split(/[,\s]+/)
    .map((entry) => entry.replace(/^\*?\./, ""))
    .some((entry) => entry === "*" || [hostname, host].some((name) => `.${name}`.endsWith(`.${entry}`)));
  if (isExempt || isLoopback(hostname)) return undefined;
  const proxy = (protocol === "https:" && variable("https_proxy")) || variable("http_proxy");
  return proxy?.replace(/^.*(@|\/\/)|\/$/g, "");
}

const native = new WeakSet<typeof fetch>();

/** The runtime's `fetch` for requests to a cluster. `observe` sees each response before the caller does. */
export function clusterFetch(
  observe?: (url: string, response: Response, init?: RequestInit) => Promise<void>,
): typeof fetch {
  const current = fetch;
  const send: typeof fetch = async (url, init) => {
    const response = await current(url, { ...init, ...nodeOptions(String(url)) });
    await observe?.(String(url), response, init);
    return response;
  };
  if (undici > 0) native.add(send);
  return send;
}

/** Whether `send` is known to be Node's `fetch`, which accepts a stream as a body and follows the proxy variables. */
export function isNodeFetch(send: typeof fetch): boolean {
  return native.has(send);
}

/** Describes an address in an error, including the proxy that `send` uses to reach it. */
export function describeAddress(url: string, send: typeof fetch): string {
  const proxy = isNodeFetch(send) ? proxyOf(url) : undefined;
  return proxy === undefined ? url : `${url} (through the proxy ${proxy})`;
}
