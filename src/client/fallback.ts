import type { ClientError } from "./errors.ts";

/** Tries each of these addresses once. */
export type Round = (urls: readonly string[]) => Promise<Response | ClientError>;

/** Chooses the addresses for a client that knows more than those of its options. Only pools have one. */
export interface Fallback {
  /** The addresses that may get requests now, with the token. The list is never empty. */
  readonly urls: readonly string[];
  /** All addresses that may be asked, without a token, whether they run. */
  readonly known: readonly string[];
  /** Runs a round at `urls`. If it fails, and a review finds other addresses, it runs a round there too. */
  send(round: Round, signal: AbortSignal | undefined): Promise<Response | ClientError>;
  /** Notes a failure. Unless `error` is Troika's own answer, another server may be at this address next time. */
  lost(url: string, error?: ClientError): void;
  /** Notes that an address has just ignored a probe, so that the next review need not wait for it again. */
  silent(url: string): void;
  /** Chooses `urls` again. Resolves early if `signal` is aborted, and never rejects. */
  review(signal: AbortSignal | undefined): Promise<void>;
}
