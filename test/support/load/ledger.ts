/**
 * The load clients' own record of the responses that they received, which is checked against the cluster
 * afterward.
 */

export interface AcknowledgedEvent {
  readonly key: string;
  readonly seq: number;
  readonly log_index: number;
  /** When the successful request was sent, according to `performance.now()`. */
  readonly sent_at: number;
  readonly at: number;
}

/** The events that one stream reader has received, across all its reconnects. */
export interface StreamLedger {
  readonly where: string;
  readonly texts: string[];
  resumed: number;
}

/**
 * The operations that one handler has applied, and the position that it resumes from after a crash. The two
 * are updated atomically.
 */
export interface HandlerLedger {
  readonly where: string;
  readonly effects: { readonly operation_id: string; readonly log_index: number }[];
  position: number;
  crashes: number;
}

export class Ledger {
  readonly events: AcknowledgedEvent[] = [];
  /** Maps each committed operation's ID to its log index. */
  readonly operations = new Map<string, number>();
  /** Maps each submission's idempotency key to its task ID. */
  readonly tasks = new Map<string, string>();
  /** Maps each task ID to the leases whose proofs were accepted. */
  readonly accepted = new Map<string, Set<string>>();
  readonly streams: StreamLedger[] = [];
  readonly handlers: HandlerLedger[] = [];
  /** How many acknowledged requests were resent to check idempotency. */
  repeats = 0;
  readsChecked = 0;
  /** The number of reads and writes that passed the linearizability check (see registers.ts). */
  raced = 0;
  /** The number of retryable failures for each status. */
  readonly again = new Map<string, number>();
  /** A description of each violated guarantee. */
  readonly broken: string[] = [];

  /** Records a violation if `kept` is false. */
  expect(kept: boolean, sentence: () => string): void {
    if (!kept) this.broken.push(sentence());
  }
}
