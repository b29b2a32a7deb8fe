/**
 * Sends one request and repeats it until there is a definite response. It tries every address in turn, beginning with the one
 * that answered last. After a refused connection, a stopped replica, a 503 or a silent host, it tries the next address. Every call
 * must therefore be safe to repeat, by its own id or by an idempotency key.
 */
import { isLoopback } from "../api/loopback.ts";
import { backoff } from "./backoff.ts";
import { checkHeaders, encodeBody, notSent } from "./encode.ts";
import { askedPause, ClientError, errorFrom, isUntrusted, unreachable } from "./errors.ts";
import { ownTimeout } from "./own-timeout.ts";
import { SilentHosts } from "./silent-hosts.ts";

export interface ClientOptions {
  /** One or more addresses of the router or of replicas, separated by commas. */
  readonly url?: string;
  readonly urls?: readonly string[];
  /** A function is asked for each call, so that the token can be replaced. */
  readonly token?: string | (() => string);
  readonly fetch?: typeof fetch;
  /** How long a call is repeated after its first failure. The default is 15 s. */
  readonly retry_for_ms?: number;
}

export const RETRY_FOR_MS = 15_000;
/** The client waits longer than the router's own timeout, so that the router's response arrives. */
const ANSWER_MS = 10_000;

export interface Call {
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  /** The path includes the query. If it is a function, it is called for each attempt. */
  readonly path: string | (() => string);
  readonly body?: unknown;
  /** A body that is not JSON. */
  readonly bytes?: ArrayBuffer;
  readonly headers?: Readonly<Record<string, string>>;
  /** Additional time for the response, for example for a long poll. */
  readonly wait_ms?: number;
  /** The timeout applies only until the response begins. Its body can take any time. */
  readonly streamed?: boolean;
  /** Returns true for responses outside 2xx that are not errors. */
  readonly accept?: (response: Response) => boolean;
  readonly signal?: AbortSignal | undefined;
  readonly retry_for_ms?: number | undefined;
  /** A time until which the call is repeated in any case. The last attempt is made then. */
  readonly repeat_until?: number | undefined;
  /** Called with the reason before each repeat. */
  readonly onTrouble?: ((reason: string) => void) | undefined;
}

export type Channel = (call: Call) => Promise<Response>;

/** The addresses from the options, without trailing slashes. */
export function addresses(options: ClientOptions): readonly string[] {
  const list = [...(options.urls ?? []), ...(options.url ?? "").split(",")]
    .map((url) => url.trim().replace(/\/+$/, ""))
    .filter((url) => url !== "");
  if (list.length === 0) throw new Error("createClient needs at least one address in url or urls");
  return list;
}

export function authorization({ token }: ClientOptions): Readonly<Record<string, string>> {
  return token === undefined
    ? {}
    : { authorization: `Bearer ${typeof token === "function" ? token() : token}` };
}

export function pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason);
    const abort = (): void => {
      clearTimeout(timer);
      reject(signal?.reason);
    };
    const timer = setTimeout(() => {
      signal?.removeEventListener("abort", abort);
      resolve();
    }, ms);
    signal?.addEventListener("abort", abort, { once: true });
  });
}

/** Aborts after `ms` unless it is cleared. `AbortSignal.timeout` cannot be cleared and would also end a streamed body. */
function untilCleared(ms: number): { readonly signal: AbortSignal; readonly clear: () => void } {
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(new Error(`no answer within ${ms} ms`)), ms);
  return { signal: controller.signal, clear: () => clearTimeout(timer) };
}

/** Reads the complete body, so that a connection error in it counts as a failed request. */
async function buffered(response: Response): Promise<Response> {
  if (response.body === null) return response;
  const body = await response.arrayBuffer();
  // In Chromium a 204 has an empty body, but a new response with that status may have none.
  return new Response(body.byteLength === 0 ? null : body, response);
}

const warned = new Set<string>();

/** Warns once for each address in this process. */
function warnOfPlainHttp(urls: readonly string[]): void {
  for (const url of urls) {
    const { protocol, hostname, host } = new URL(url);
    if (protocol !== "http:" || isLoopback(hostname) || warned.has(host)) continue;
    warned.add(host);
    console.warn(
      `troika: the token is sent to ${url} without encryption, so others on the network could read and use it; use an https address`,
    );
  }
}

export function createChannel(options: ClientOptions): Channel {
  const urls = addresses(options);
  if (options.token !== undefined) warnOfPlainHttp(urls);
  const send = options.fetch ?? fetch;
  const silentHosts = new SilentHosts(urls, send);
  /** Calls that have left a silent host. They leave no second one, because their own work may be what keeps a host from answering. */
  const moved = new WeakSet<Call>();
  let preferred = 0;

  function requestOf({ method, body, headers: more }: Call): RequestInit {
    if (options.fetch === undefined && !urls.some((url) => /^(?:https?:|\/)/i.test(url))) {
      throw notSent(`the address ${urls[0]} does not begin with http:// or https://`);
    }
    const headers = {
      ...(body === undefined ? {} : { "content-type": "application/json" }),
      ...authorization(options),
      ...more,
    };
    checkHeaders(headers);
    if (body === undefined) return { method, headers };
    return { method, headers, body: encodeBody(body) };
  }

  async function attempt(url: string, call: Call, request: RequestInit): Promise<Response | ClientError> {
    const timeout_ms = (call.wait_ms ?? 0) + ANSWER_MS;
    const { signal: timeout, clear } = call.streamed
      ? untilCleared(timeout_ms)
      : { signal: AbortSignal.timeout(timeout_ms), clear: undefined };
    const left = new AbortController();
    const unwatch = moved.has(call)
      ? undefined
      : silentHosts.watch(url, (reason) => {
          moved.add(call);
          left.abort(reason);
        });
    const signal = AbortSignal.any([
      timeout,
      left.signal,
      ...(call.signal === undefined ? [] : [call.signal]),
    ]);
    try {
      const path = typeof call.path === "string" ? call.path : call.path();
      const response = await send(`${url}${path}`, {
        ...request,
        signal,
        ...(options.fetch === undefined && ownTimeout(timeout_ms)),
      });
      clear?.();
      if (!response.ok && call.accept?.(response) !== true) return await errorFrom(response);
      return call.streamed ? response : await buffered(response);
    } catch (cause) {
      clear?.();
      call.signal?.throwIfAborted();
      return unreachable(url, cause);
    } finally {
      unwatch?.();
    }
  }

  /** Tries every address once. Returns the first response, or an error of a server rather than a connection error. */
  async function round(call: Call, request: RequestInit): Promise<Response | ClientError> {
    let failure: ClientError | undefined;
    // Other calls change the preferred address while this one waits.
    const first = preferred;
    for (let i = 0; i < urls.length; i++) {
      const index = (first + i) % urls.length;
      const result = await attempt(urls[index] ?? "", call, request);
      if (!(result instanceof ClientError)) {
        preferred = index;
        return result;
      }
      // The other addresses belong to the same service and have the same rate limit.
      if (result.code === "rate-limited") return result;
      // A proxy speaks only for its own address.
      if (!result.retryable && result.code !== "unexpected-answer") return result;
      if (!failure?.retryable || (failure.code === "unreachable" && result.retryable)) failure = result;
    }
    return (
      failure ??
      new ClientError({ code: "unreachable", status: 0, message: "there is no address", retryable: true })
    );
  }

  return async (call) => {
    const request = { ...requestOf(call), ...(call.bytes && { body: call.bytes }) };
    const { retry_for_ms = options.retry_for_ms ?? RETRY_FOR_MS } = call;
    // The time for repeats counts from the first failure, because a long poll or an upload can fail after any time.
    let deadline: number | undefined;
    for (let failures = 0; ; failures++) {
      const result = await round(call, request);
      if (!(result instanceof ClientError)) return result;
      deadline ??= Date.now() + retry_for_ms;
      const pause_ms = backoff(failures, { retry_after_ms: askedPause(result) });
      if (!result.retryable || isUntrusted(result.cause)) throw result;
      const waits_ms = (call.repeat_until ?? 0) - Date.now();
      const is_in_time = Date.now() + pause_ms <= deadline;
      if (!is_in_time && waits_ms <= 0) throw result;
      call.onTrouble?.(result.message);
      await pause(is_in_time ? pause_ms : Math.min(pause_ms, waits_ms), call.signal);
    }
  };
}
