import type { ClientError } from "./errors.ts";

/** Sends a request to each of these addresses in turn, at most once each, until one succeeds. */
export type Round = (urls: readonly string[]) => Promise<Response | ClientError>;

/** Lets a client fail over to addresses beyond those in its options. Only pools use this. */
export interface Fallback {
  /** The addresses that we currently trust with authenticated requests. Never empty. */
  readonly urls: readonly string[];
  /** All known addresses, which may be probed for liveness without a token. */
  readonly known: readonly string[];
  /** Runs `round` against `urls`. If that fails and `review` finds other addresses, tries those too. */
  send(round: Round, signal: AbortSignal | undefined): Promise<Response | ClientError>;
  /**
   * Records that a request to `url` failed. After a lost connection, an unexpected response or a rejected
   * token, we can no longer assume that the same server is at that address.
   */
  lost(url: string, error?: ClientError): void;
  /**
   * Records that an address didn't respond to a probe, so that the next `review` doesn't wait for it again.
   */
  silent(url: string): void;
  /** Refreshes `urls`. Resolves early if `signal` is aborted, and never rejects. */
  review(signal: AbortSignal | undefined): Promise<void>;
}
