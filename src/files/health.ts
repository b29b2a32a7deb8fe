/**
 * Judges a file store by its real transfers, which can all fail while a small probe succeeds. Each router records
 * its own, and sends its records to the replicas. Records can be merged in any order, and more than once.
 */
import { family } from "../telemetry/prometheus.ts";

/** Verifying an upload counts as a read. */
export type TransferKind = "uploads" | "reads";

export interface TransferRecord {
  /** The router's host. Omitted on Cloudflare, where all routers count as one. */
  readonly host?: string | undefined;
  readonly kind: TransferKind;
  readonly succeeded_at: number;
  /** When transfers have failed since then, in ascending order. */
  readonly failed_at: readonly number[];
  /** The cause of the latest failure. */
  readonly error?: string | undefined;
}

/** How long a failure counts. A waiting pool retries at least four times in this period. */
const WINDOW_MS = 120_000;
/** Failures that are closer together count as one, which also bounds the size of a record. */
const SLOT_MS = 5_000;
/** A store is failing once this many slots have had a failure, which takes more than ten seconds. */
const FAILING_SLOTS = 4;

const latestOf = ({ failed_at }: TransferRecord): number => failed_at.at(-1) ?? 0;

/** Combines the records of each host and kind, and drops whatever is too old to count. */
export function merged(records: readonly TransferRecord[]): readonly TransferRecord[] {
  const counts = (at: number): boolean => Math.abs(Date.now() - at) < WINDOW_MS;
  const groups = Map.groupBy(records, ({ host, kind }) => `${host} ${kind}`);
  return [...groups.values()].flatMap((group) => {
    const succeededAt = Math.max(0, ...group.map(({ succeeded_at }) => succeeded_at).filter(counts));
    const failures = group
      .flatMap(({ failed_at }) => failed_at)
      .filter((at) => at > succeededAt && counts(at));
    const slots = new Map(failures.sort((a, b) => a - b).map((at) => [Math.floor(at / SLOT_MS), at]));
    if (succeededAt === 0 && slots.size === 0) return [];
    const latest = group.reduce((one, other) => (latestOf(other) > latestOf(one) ? other : one));
    return { ...latest, succeeded_at: succeededAt, failed_at: [...slots.values()] };
  });
}

/** Returns a clause for each kind of transfer that keeps failing, with its cause. */
export function failingTransfers(records: readonly TransferRecord[]): readonly string[] {
  return merged(records)
    .filter(({ failed_at }) => failed_at.length >= FAILING_SLOTS)
    .map(
      ({ host, kind, error }) => `${kind} keep failing${host === undefined ? "" : ` on ${host}`} (${error})`,
    );
}

/**
 * Renders `troika_file_store_up`. A host's router does so, because it also probes the store. On Cloudflare a
 * replica does, because no single router sees all transfers.
 * @param isUp Undefined if that isn't known, or if there is no store.
 */
export function storeUpMetric(node: string, isUp: boolean | undefined): string {
  return family(
    "troika_file_store_up",
    "gauge",
    "0 while uploads or reads keep failing, or a host can't use its store. Otherwise 1.",
    isUp === undefined ? [] : [[Number(isUp), { node }]],
  );
}
