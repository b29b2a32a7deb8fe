/**
 * Removes expired records as entries are applied.
 *
 * Nothing expires while a cluster is idle, so a million records can be due when it wakes up. Hundreds of clients'
 * commands can be applied in one event, so each removes only a few. That is more than a command can add, which
 * keeps a busy cluster up to date. The leader's `forget-expired` job removes any backlog, one slice at a time.
 */
import { RULE } from "../rules.ts";
import { BUCKET_ENTRIES } from "../state/ring-log.ts";
import type { State } from "../state/state.ts";
import type { IdempotencyCache } from "./idempotency.ts";
import type { Operations } from "./operations.ts";

/** How many records of each kind an ordinary command removes, at most or on average. */
const FEW_RECORDS = 4;

export interface Expiring {
  readonly state: State;
  readonly outcomes: IdempotencyCache;
  readonly operations: Operations;
}

/** Runs before every command. */
export function expireRecords(parts: Expiring): void {
  const { state, outcomes, operations } = parts;
  outcomes.expireCommands();
  if (state.rules < RULE.backgroundExpiry) {
    removeSlice(parts);
    return;
  }
  // Keys can be removed only a bucket at a time, so most commands remove none.
  if ((state.index * FEW_RECORDS) % BUCKET_ENTRIES === 0) outcomes.expireKeys(1);
  operations.expire(FEW_RECORDS);
}

/** Removes as many expired records as one entry may. */
export function removeSlice({ outcomes, operations }: Expiring): void {
  outcomes.expireKeys();
  operations.expire();
}

/** Whether `forget-expired` would remove anything, as of the last applied entry. */
export function hasExpiredRecords({ state, outcomes, operations }: Expiring): boolean {
  return state.rules >= RULE.backgroundExpiry && (operations.hasExpired || outcomes.hasExpiredKeys);
}
