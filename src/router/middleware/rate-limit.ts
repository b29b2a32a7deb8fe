/**
 * Rate limits for each token and each client address, as token buckets in the memory of this isolate.
 * Isolates share no memory, so the effective limit is this limit times the number of isolates that serve the
 * client. That stops one client from using all capacity, but it is not an exact quota.
 */
import { isLoopback } from "../../api/loopback.ts";
import { type Problem, problem } from "../../api/problem.ts";
import type { Configuration } from "../../config/configuration.ts";

/**
 * The rate limit if `RATE_LIMIT_PER_S` isn't set. In that case, requests to a loopback host aren't limited at
 * all.
 */
const RATE_PER_S_DEFAULT = 500;
/** The default burst size, as a number of seconds' worth of requests. */
const BURST_S = 2;
/**
 * The maximum number of buckets. Beyond it, we evict the least recently used one, which is harmless because
 * it would soon have refilled anyway.
 */
const BUCKETS_MAX = 10_000;

interface Bucket {
  tokens: number;
  /** Time of the last update of `tokens`. */
  at: number;
}

export class RateLimit {
  readonly #perS: number;
  readonly #burst: number;
  /** The least recently used bucket comes first. */
  readonly #buckets = new Map<string, Bucket>();

  constructor(perS: number, burst = perS * BURST_S) {
    this.#perS = perS;
    this.#burst = burst;
  }

  get size(): number {
    return this.#buckets.size;
  }

  /** Returns 0 if the request is allowed. Otherwise, returns how many milliseconds the client must wait. */
  take(key: string, now: number): number {
    const bucket = this.#buckets.get(key) ?? { tokens: this.#burst, at: now };
    const earned = (Math.max(0, now - bucket.at) / 1_000) * this.#perS;
    bucket.tokens = Math.min(this.#burst, bucket.tokens + earned);
    bucket.at = now;
    this.#buckets.delete(key);
    this.#buckets.set(key, bucket);
    this.#evict();
    if (bucket.tokens >= 1) {
      bucket.tokens -= 1;
      return 0;
    }
    return Math.ceil(((1 - bucket.tokens) / this.#perS) * 1_000);
  }

  #evict(): void {
    if (this.#buckets.size <= BUCKETS_MAX) return;
    const [oldest] = this.#buckets.keys();
    if (oldest !== undefined) this.#buckets.delete(oldest);
  }
}

/**
 * Reduces an IPv6 address to its /64 network, because a single client can use any address in it. IPv4
 * addresses are returned unchanged.
 */
function networkOf(address: string): string {
  if (!address.includes(":")) return address;
  const [head = [], tail = []] = address.split("::").map((half) => half.split(":"));
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => "0");
  return [...head, ...zeros, ...tail].slice(0, 4).join(":");
}

/**
 * Returns the client's network, from the header that Cloudflare sets. Returns undefined without that header,
 * as is usual when self-hosted, and then no per-address limit applies.
 */
export function clientNetwork(request: Request): string | undefined {
  const address = request.headers.get("cf-connecting-ip");
  return address === null ? undefined : networkOf(address.trim());
}

const limits = new WeakMap<Configuration, RateLimit>();

function limitOf(configuration: Configuration, request: Request): RateLimit | undefined {
  const { rate_limit_per_s, rate_limit_burst } = configuration;
  if (rate_limit_per_s === undefined && isLoopback(new URL(request.url).hostname)) return undefined;
  const known = limits.get(configuration);
  if (known !== undefined) return known;
  const limit = new RateLimit(rate_limit_per_s ?? RATE_PER_S_DEFAULT, rate_limit_burst);
  limits.set(configuration, limit);
  return limit;
}

export function rateProblem(
  { request, configuration }: { readonly request: Request; readonly configuration: Configuration },
  kind: "address" | "token",
  name: string,
): Problem | undefined {
  const limit = limitOf(configuration, request);
  const retryAfterMs = limit?.take(`${kind} ${name}`, Date.now()) ?? 0;
  if (retryAfterMs === 0) return undefined;
  const detail = `too many requests ${kind === "token" ? "with this token" : "from this address"}; the request had no effect, so try again shortly`;
  return problem("rate-limited", detail, { retry_after_ms: retryAfterMs });
}
