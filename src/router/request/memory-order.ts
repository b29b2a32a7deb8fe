/** Decides the order in which requests get memory. This file has all the rules, and changes nothing. */
import { elapsed, type Permit } from "../util/permit.ts";

/** A claim that hasn't been renewed for this long belongs to a dropped request or a stalled upload. */
export const ABANDONED_MS = 5_000;
/** A waiter that hasn't polled for this long was probably dropped, so others stop waiting behind it. */
const SILENT_MS = 1_000;
/**
 * An upload may take this long to start, and then `UPLOAD_MS` for the entire body. If it falls behind that
 * pace, it is *slow*: it loses its reservation, and counts only the bytes that have arrived.
 */
const UPLOAD_START_MS = 1_000;
const UPLOAD_MS = 2_000;

/** What one request holds of a budget, or is waiting for. */
export interface Claim {
  /** Workers go first, because their requests carry finished proofs and keep leases alive. */
  readonly isWorker: boolean;
  readonly bytes: number;
  /** Set while the body is still arriving. */
  readonly upload: { readonly since: number; readonly received: number } | undefined;
  readonly permit: Pick<Permit, "idleMs">;
}

export interface Claims<Own extends Claim> {
  readonly bytesMax: number;
  readonly holding: Iterable<Own>;
  /** The waiters, oldest first. */
  readonly waiting: Iterable<Own>;
}

export interface Decision<Own extends Claim> {
  readonly isGranted: boolean;
  /** The claims that end now, because they were abandoned or must give way. */
  readonly ended: readonly Own[];
  /** How many waiters go first. */
  readonly ahead: number;
}

function isSlow({ upload, bytes }: Claim, now: number): boolean {
  if (upload === undefined) return false;
  return elapsed(upload.since, now) > UPLOAD_START_MS + (upload.received / bytes) * UPLOAD_MS;
}

/**
 * Returns how many bytes `holder` withholds from `claim`. A worker loses its reservation only to other workers,
 * or busy submitters could make every attempt at a slow completion fail.
 */
function withheld(holder: Claim, claim: Claim, now: number): number {
  const isReserved = !isSlow(holder, now) || (holder.isWorker && !claim.isWorker);
  return isReserved ? holder.bytes : (holder.upload?.received ?? 0);
}

function mayDisplace(claim: Claim, holder: Claim, now: number): boolean {
  if (holder.upload === undefined) return false;
  // Workers displace slow uploads, but each other's only if they are larger, so that some always finish.
  if (claim.isWorker) return isSlow(holder, now) && (!holder.isWorker || holder.bytes > claim.bytes);
  // The oldest upload wins. Otherwise, each newcomer's reservation could make the previous upload fail.
  return !holder.isWorker && claim.upload !== undefined && holder.upload.since >= claim.upload.since;
}

/**
 * Returns the waiters that go before `claim`. Those that need more than is `attainable` are left out, so that
 * they don't hold up smaller requests.
 */
function waitersAhead(claim: Claim, waiting: readonly Claim[], attainable: number, now: number): Claim[] {
  const position = waiting.indexOf(claim);
  return waiting.filter((other, at) => {
    const goesFirst = other.isWorker === claim.isWorker ? at < position : other.isWorker;
    return goesFirst && other.permit.idleMs(now) <= SILENT_MS && other.bytes <= attainable;
  });
}

/**
 * Decides whether a waiter may have its bytes, or whether an upload may keep those that it has received. An
 * upload doesn't give way to waiters, because it can't wait once it holds memory.
 */
export function decide<Own extends Claim>(claim: Own, claims: Claims<Own>, now: number): Decision<Own> {
  const ended: Own[] = [];
  const alive = (all: Iterable<Own>): Own[] =>
    [...all].filter((other) => {
      const isAlive = other.permit.idleMs(now) <= ABANDONED_MS;
      if (!isAlive) ended.push(other);
      return isAlive;
    });
  const holders = alive(claims.holding).filter((other) => other !== claim);
  const waiting = alive(claims.waiting);
  const bytesOf = (holder: Claim): number => withheld(holder, claim, now);
  const total = (some: readonly Claim[]): number => some.reduce((sum, other) => sum + bytesOf(other), 0);

  const attainable = claims.bytesMax - total(holders.filter((other) => isSlow(other, now)));
  const ahead = claim.upload === undefined ? waitersAhead(claim, waiting, attainable, now) : [];
  let missing = total(holders) + total(ahead) + (claim.upload?.received ?? claim.bytes) - claims.bytesMax;
  const displaceable = holders.filter((other) => mayDisplace(claim, other, now));
  if (total(displaceable) < missing) return { isGranted: false, ended, ahead: ahead.length };
  for (const other of displaceable.sort((a, b) => bytesOf(b) - bytesOf(a))) {
    if (missing <= 0) break;
    missing -= bytesOf(other);
    ended.push(other);
  }
  return { isGranted: true, ended, ahead: ahead.length };
}
