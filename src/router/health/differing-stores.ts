/**
 * Tests this host's file store, and compares it with those of the other members. Each test writes to the
 * bucket, so its result is cached. The store's health also follows the routers' real transfers.
 */
import { CLUSTER, type Finding, notice } from "../../api/findings/finding.ts";
import type { Configuration } from "../../config/configuration.ts";
import type { Role } from "../../config/tokens.ts";
import { failingTransfers, storeUpMetric } from "../../files/health.ts";
import { fileStoreOf } from "../../files/index.ts";
import { compareStores, diskOutages, FINDING_MS, withRemedy } from "../../files/same-store.ts";
import { sleep } from "../../runtime/timers.ts";
import type { Reported } from "../cluster-client/cluster-client.ts";
import type { RequestContext } from "../route.ts";
import { isRecent } from "../util/recent.ts";
import { ownTransfers } from "./transfer-records.ts";

/**
 * How long an explicit check may reuse a result. This is short, because it needs the store's current state.
 */
const CHECK_MS = 5_000;
/**
 * How long monitoring may reuse a result. Dashboards and scrapers poll constantly, but must show an outage
 * within two minutes.
 */
const MONITOR_MS = 45_000;
/**
 * How long monitoring waits for a test before using the previous result, so that a hung bucket doesn't delay
 * the response.
 */
const MONITOR_WAIT_MS = 500;
/** If a test hasn't finished after this long, we assume that the runtime canceled it. */
const TEST_MS = 12_000;
/**
 * How long pools may reuse a result. They only need to know whether the stores differ, and changing a host's
 * store requires a restart, which invalidates the result anyway.
 */
const POOL_MS = 3_600_000;

interface Stores {
  readonly refusals: readonly string[];
  /** Which hosts cannot use their store, and why. */
  readonly error: string | undefined;
  /**
   * True if some host definitely uses a different store, as opposed to having trouble reaching the shared
   * one.
   */
  readonly is_split: boolean;
}

interface Comparison {
  readonly processes: string;
  result?: { readonly at: number; readonly stores: Stores };
  /** When the running test began, or zero. */
  started_at: number;
}

type Context = Pick<RequestContext, "configuration" | "cluster">;
type Cache = WeakMap<Configuration, Comparison>;
type Others = readonly { readonly node_id: string; readonly process_id: string }[];

const KEEPS_VERSIONS =
  "the bucket has versioning enabled, so deleted files are only hidden. Make sure that a lifecycle rule expires noncurrent versions";
const FINE: Stores = { refusals: [], error: undefined, is_split: false };
const comparisons: Cache = new WeakMap();
const ownTests: Cache = new WeakMap();

async function compare({ configuration, cluster }: Context, own: string, others: Others): Promise<Stores> {
  const unresponsive: string[] = [];
  const names = others.map(({ node_id }) => node_id);
  const { outages, differences } = await compareStores(configuration, own, names, async (name, probe) => {
    const finding = await cluster.findProbe(name, probe, FINDING_MS);
    if (finding === undefined) unresponsive.push(name);
    return finding;
  });
  const error = [...(await diskOutages(configuration, own)), ...outages].join(", and ") || undefined;
  const unknown =
    unresponsive.length === 0 ? undefined : `${unresponsive.join(" and ")} did not confirm that in time`;
  const difference = withRemedy(differences) ?? (error === undefined ? unknown : undefined);
  const refusals = difference === undefined ? [] : [`all hosts must share one file store, but ${difference}`];
  return { refusals, error, is_split: differences.length > 0 };
}

/**
 * Returns the cached comparison, or runs a new one if it has expired.
 * @param may_lag Whether to return the previous result, if any, while a test is slow or already running.
 */
async function cached(
  cache: Cache,
  context: Context,
  others: Others,
  { valid_ms, may_lag }: { readonly valid_ms: number; readonly may_lag: boolean },
): Promise<Stores | undefined> {
  const { configuration, cluster } = context;
  const own = configuration.hosts?.own;
  if (own === undefined) return undefined;
  const processes = others.map(({ process_id }) => process_id).join();
  const earlier = cache.get(configuration);
  const known: Comparison = earlier?.processes === processes ? earlier : { processes, started_at: 0 };
  cache.set(configuration, known);
  const { at = 0, stores } = known.result ?? {};
  const hasProblem = stores !== undefined && (stores.refusals.length > 0 || stores.error !== undefined);
  if (stores !== undefined && isRecent(at, hasProblem ? CHECK_MS : valid_ms)) return stores;
  if (may_lag && isRecent(known.started_at, TEST_MS)) return stores;
  known.started_at = Date.now();
  const testing = compare(context, own, others).then((found) => {
    known.result = { at: Date.now(), stores: found };
    known.started_at = 0;
    return found;
  });
  if (!may_lag) return testing;
  cluster.keepAlive(testing);
  return Promise.race([testing, sleep(MONITOR_WAIT_MS).then(() => stores)]);
}

async function differingStores(
  context: Context & { readonly role: Role | undefined },
  reported: readonly Reported[],
  purpose: "check" | "monitor",
): Promise<Stores> {
  const others = reported.flatMap(({ node_id, seen }) =>
    seen.ok && seen.value.process_id !== undefined && node_id !== context.configuration.hosts?.own
      ? { node_id, process_id: seen.value.process_id }
      : [],
  );
  const isPool = context.role === "prover";
  if (isPool && others.length === 0) return FINE;
  const mayLag = purpose === "monitor";
  const validMs = isPool ? POOL_MS : mayLag ? MONITOR_MS : CHECK_MS;
  return (await cached(comparisons, context, others, { valid_ms: validMs, may_lag: mayLag })) ?? FINE;
}

/** Combines the tests of the hosts' stores with the outcomes of real transfers. */
export async function storeHealth(
  ...[context, reported, purpose]: Parameters<typeof differingStores>
): Promise<Stores & { readonly warnings: readonly Finding[] }> {
  const { configuration } = context;
  const tested = await differingStores(context, reported, purpose);
  const reports = reported.flatMap(({ seen }) => (seen.ok ? seen.value : []));
  const transfers = [...ownTransfers(configuration), ...reports.flatMap(({ transfers = [] }) => transfers)];
  const error = tested.error ?? (failingTransfers(transfers).join(", and ") || undefined);
  const keepsVersions =
    fileStoreOf(configuration)?.keepsVersions?.() || reports.some(({ keeps_versions }) => keeps_versions);
  return {
    ...tested,
    error,
    warnings: keepsVersions ? [notice("bucket-keeps-versions", CLUSTER, KEEPS_VERSIONS)] : [],
  };
}

/**
 * Returns the entry in `refusals` for an outage of the store. It affects only tasks with files, but health checks
 * that read only that list must notice it.
 */
export function outageRefusals({ error }: Stores): readonly string[] {
  return error === undefined ? [] : [`their files cannot be stored or read: ${error}`];
}

/** Renders a host's `troika_file_store_up`. It has a value once the first test of the store has finished. */
export async function storeMetrics(context: Context): Promise<string> {
  const { configuration } = context;
  const node = configuration.hosts?.own;
  if (node === undefined) return "";
  const stores =
    configuration.file_store &&
    (await cached(ownTests, context, [], { valid_ms: MONITOR_MS, may_lag: true }));
  return storeUpMetric(
    node,
    stores && stores.error === undefined && failingTransfers(ownTransfers(configuration)).length === 0,
  );
}
