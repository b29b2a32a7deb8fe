/** Chooses the addresses for a client that knows more than those of its options. Only pools have one. */
export interface Fallback {
  /** The addresses that may get requests now, with the token. The list is never empty. */
  readonly urls: readonly string[];
  /** All addresses that may be asked, without a token, whether they run. */
  readonly known: readonly string[];
  /** Notes that an address has not answered, so another server may be there next time. */
  lost(url: string): void;
  /** Notes that an address has just ignored a probe, so that the next review need not wait for it again. */
  silent(url: string): void;
  /** Chooses `urls` again. Resolves early if `signal` is aborted, and never rejects. */
  review(signal: AbortSignal | undefined): Promise<void>;
}
