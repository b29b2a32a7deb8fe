/**
 * Checks whether all hosts use the same file store. Comparing URLs isn't enough: one bucket can have several
 * URLs, and the same loopback URL can lead to a different bucket on each host. Instead, one host writes a
 * probe, a small object with a random name, and the others look for it.
 */
import type { Configuration } from "../config/configuration.ts";
import { LazyTimer } from "../runtime/lazy-timer.ts";
import { fileStoreOf } from "./index.ts";
import { reasonOf } from "./requests.ts";
import { type FileStore, StoreFull } from "./store.ts";

/** A probe's ID, or null if the requesting host has no bucket. */
export type Probe = string | null;

/**
 * What a host reports after looking for the probe. `same` means that it found the probe and can also write to
 * that bucket.
 */
export type StoreFinding =
  { readonly type: "same" | "other" | "none" } | { readonly type: "fails"; readonly error: string };

const STORE_MS = 3_000;
/** How long to wait for a host to report its result. */
export const FINDING_MS = STORE_MS + 1_000;
const PROBE = /^[0-9a-f-]{36}$/;
/** How often a host looks for probes that were left behind. No test takes nearly this long. */
const TIDY_MS = 600_000;
const ERROR_LENGTH_MAX = 200;
const REMEDY =
  "set S3_URL, S3_ACCESS_KEY_ID and S3_SECRET_ACCESS_KEY to the same working bucket in every host's variables.json, then restart the hosts that you changed";

type Settings = Pick<Configuration, "file_store">;

/** Returns the configured bucket. A disk store doesn't count, because hosts can't share it. */
function bucketOf(settings: Settings): FileStore | undefined {
  return settings.file_store && "disk" in settings.file_store ? undefined : fileStoreOf(settings);
}

/** Probes are under `files/`, because the bucket's policy may only allow that prefix. */
export const PROBE_PREFIX = "files/probe-";
const keyOf = (probe: string): string => `${PROBE_PREFIX}${probe}/0`;

/** The probes that each bucket had when we last listed them. */
const listed = new WeakMap<FileStore, { readonly at: number; readonly keys: readonly string[] }>();

function write(bucket: FileStore, key: string): Promise<void> {
  return bucket.put(key, new TextEncoder().encode("probe"));
}

/** Writes a probe and opens it, as an upload does with its parts. */
async function writeAndRead(bucket: FileStore, key: string): Promise<void> {
  await write(bucket, key);
  const found = await bucket.get(key);
  if (found === undefined) throw new Error("it doesn't have an object that it has just stored");
  await found.cancel();
}

/** Deletes the probes that an outage or a crash left behind, which are those that two listings both contain. */
async function tidy(bucket: FileStore): Promise<void> {
  const earlier = listed.get(bucket);
  if (earlier !== undefined && Math.abs(Date.now() - earlier.at) < TIDY_MS) return;
  const at = Date.now();
  listed.set(bucket, { at, keys: [] });
  const keys = await bucket.list(PROBE_PREFIX);
  listed.set(bucket, { at, keys });
  await bucket.delete(keys.filter((key) => earlier?.keys.includes(key)));
}

async function withTimeout(work: Promise<StoreFinding>): Promise<StoreFinding> {
  const late = Promise.withResolvers<never>();
  const timer = new LazyTimer(() => late.reject(new Error(`no response within ${STORE_MS / 1_000} s`)));
  timer.set(STORE_MS);
  try {
    return await Promise.race([work, late.promise]);
  } catch (error) {
    return { type: "fails", error: reasonOf(error).slice(0, ERROR_LENGTH_MAX) };
  } finally {
    timer.stop();
  }
}

const SAME: StoreFinding = { type: "same" };

async function lookFor(bucket: FileStore, probe: string): Promise<StoreFinding> {
  const found = await bucket.get(keyOf(probe));
  if (found === undefined) return { type: "other" };
  await found.cancel();
  const own = keyOf(crypto.randomUUID());
  try {
    await write(bucket, own);
  } catch (error) {
    // The probe may have been stored anyway. A failure to delete it must not hide the first error.
    await bucket.delete([own]).catch(() => {});
    throw error;
  }
  await bucket.delete([own]);
  return SAME;
}

/** Looks for another host's probe in this host's bucket. Never rejects: errors are returned as `fails`. */
export async function findProbe(settings: Settings, probe: Probe): Promise<StoreFinding> {
  const bucket = bucketOf(settings);
  if (bucket === undefined) return { type: "none" };
  return probe !== null && PROBE.test(probe) ? withTimeout(lookFor(bucket, probe)) : { type: "other" };
}

function differenceOf(own: string, probe: Probe, name: string, finding?: StoreFinding): string | undefined {
  switch (finding?.type) {
    case "none":
      return probe === null ? undefined : `${name} has no bucket, unlike ${own}`;
    case "other":
      return probe === null
        ? `${name} has a bucket, but ${own} has none`
        : `${name} uses a different bucket from ${own}`;
    case "fails":
      return `${name} cannot use its bucket (${finding.error})`;
    default:
      return undefined;
  }
}

/** The problems found, each as a clause about one host, ready for use in a message. */
export interface StoreComparison {
  /** The hosts whose bucket is unreachable or rejects requests. */
  readonly outages: readonly string[];
  /** The hosts that have a different store. */
  readonly differences: readonly string[];
}

/**
 * Tests the store of the host `own`, and compares it with the stores of `others`.
 *
 * @param ask Asks a host to look for the probe. Returns undefined if the host reports nothing.
 * @param excusesOutage If true and our own bucket is failing, report only the hosts that have no bucket at
 *   all.
 */
export async function compareStores(
  settings: Settings,
  own: string,
  others: readonly string[],
  ask: (name: string, probe: Probe) => Promise<StoreFinding | undefined>,
  excusesOutage = false,
): Promise<StoreComparison> {
  const bucket = bucketOf(settings);
  const id = crypto.randomUUID();
  const probe = bucket === undefined ? null : id;
  const writing = bucket && writeAndRead(bucket, keyOf(id));
  const written = writing && (await withTimeout(writing.then(() => SAME)));
  const isStoreDown = written?.type === "fails";
  const [outages, differences]: [string[], string[]] = [[], []];
  function note(name: string, finding: StoreFinding | undefined): void {
    const clause = differenceOf(own, probe, name, finding);
    if (clause !== undefined) (finding?.type === "fails" ? outages : differences).push(clause);
  }
  if (isStoreDown && !excusesOutage) {
    note(own, written);
    // Delete the probe once the write settles, because a write that timed out or reported an error may still
    // have stored it.
    void writing?.finally(() => bucket?.delete([keyOf(id)])).catch(() => {});
    return { outages, differences };
  }
  const found = await Promise.all(others.map(async (name) => [name, await ask(name, probe)] as const));
  for (const [name, finding] of found) if (!isStoreDown || finding?.type === "none") note(name, finding);
  if (bucket !== undefined)
    await withTimeout(
      bucket
        .delete([keyOf(id)])
        .then(() => tidy(bucket))
        .then(() => SAME),
    );
  return { outages, differences };
}

/**
 * Tests the disk store of the host `own`, if it has one. This writes no probe, because that could wait for a long
 * time behind the uploads on a slow disk. A full disk isn't an outage.
 */
export async function diskOutages(settings: Settings, own: string): Promise<readonly string[]> {
  const testing = fileStoreOf(settings)
    ?.requireRoom?.(0)
    .catch((error: unknown) => {
      if (!(error instanceof StoreFull)) throw error;
    });
  const found = testing && (await withTimeout(testing.then(() => SAME)));
  return found?.type === "fails" ? [`${own} cannot use its disk store (${found.error})`] : [];
}

export function withRemedy(clauses: readonly string[]): string | undefined {
  return clauses.length === 0 ? undefined : `${clauses.join(", and ")}: ${REMEDY}`;
}

/**
 * Returns a message explaining why a host's file store prevents it from joining, and how to fix that. Returns
 * undefined if no problem was found.
 */
export async function storeDifference(
  ...args: Parameters<typeof compareStores>
): Promise<string | undefined> {
  const { outages, differences } = await compareStores(...args);
  return withRemedy([...outages, ...differences]);
}
