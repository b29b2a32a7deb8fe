/**
 * Watches for circuits that operators register while the pool is running. If the pool can't offer all of them
 * at the same time, it also watches which ones have tasks.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { backoff } from "../../../src/client/backoff.ts";
import { requestedDelayMs } from "../../../src/client/errors.ts";
import type { Client } from "../../../src/client/index.ts";
import { ClientError } from "../../../src/client/index.ts";
import { pagesOf } from "../../../src/client/pages.ts";
import { noop } from "../../../src/proofs/built-in/noop/circuit.ts";
import { mayUseCircuit } from "../../../src/state-machine/owners.ts";
import { type RegisteredCircuit, registeredCircuit } from "../../prover/downloads/registered-circuit.ts";
import { demandReader } from "./circuit-demand.ts";
import { ServedCircuits, type ServedOptions, within } from "./served-circuits.ts";

const READ_EVERY_MS = 10_000;

export interface FollowOptions extends Omit<ServedOptions, "pause_ms" | "timeouts"> {
  readonly client: Client;
  /**
   * The pool's built-in and configured circuits. We log any that the token excludes or the cluster doesn't
   * have.
   */
  readonly wanted?: readonly string[];
  /** Whether one of the pool's provers already offers this circuit, for example because it is built in. */
  readonly offers?: (name: string) => boolean;
  /** Whether the pool needs the circuit's `verifying_key`, which costs one more request. */
  readonly needsKey?: (circuit: RegisteredCircuit) => boolean;
  /**
   * Returns the number of WebSocket messages from the cluster so far. The cluster sends one when the list of
   * circuits has changed.
   */
  readonly messages: () => number;
  /**
   * Returns a promise for the cluster's next WebSocket message. Returns undefined while no socket is open, in
   * which case we poll the list of circuits.
   */
  readonly nextMessage: () => Promise<void> | undefined;
  /**
   * The minimum interval between reads of the circuit list. Defaults to 10 s. A failed read may be retried
   * sooner.
   */
  readonly read_every_ms?: number;
}

/** Keeps the pool's circuits in sync with the cluster until `signal` is aborted. */
export async function followCircuits(options: FollowOptions): Promise<void> {
  const { read_every_ms = READ_EVERY_MS } = options;
  const timeouts = { idle_ms: read_every_ms / 5, turn_ms_min: 3 * read_every_ms };
  const served = new ServedCircuits({ ...options, pause_ms: read_every_ms, timeouts });
  await Promise.all([
    followList(served, options, read_every_ms),
    followDemand(served, options, timeouts.idle_ms),
  ]);
}

async function followDemand(
  served: ServedCircuits,
  { client, signal }: FollowOptions,
  everyMs: number,
): Promise<void> {
  const read = demandReader(client, signal);
  let pauseMs = everyMs;
  for (;;) {
    await sleep(pauseMs, undefined, { signal }).catch(() => {});
    if (signal.aborted) return;
    pauseMs = everyMs;
    const { dormant } = served;
    if (dormant.length === 0) continue;
    try {
      await served.meet(await read(dormant));
    } catch (error) {
      if (signal.aborted) return;
      // Don't log an outage here, because the pool's other requests already do.
      if (!(error instanceof ClientError)) throw error;
      pauseMs = Math.max(everyMs, requestedDelayMs(error) ?? 0);
    }
  }
}

async function followList(
  served: ServedCircuits,
  options: FollowOptions,
  readEveryMs: number,
): Promise<void> {
  const { client, log, signal, messages, nextMessage, wanted = [] } = options;
  let reportedLimit: string | undefined;
  function reportLimit(circuits: readonly string[] | undefined, canProveAny: () => boolean): void {
    const limitedTo = circuits?.join(",");
    if (limitedTo === reportedLimit) return;
    reportedLimit = limitedTo;
    if (circuits === undefined) return;
    const excluded = wanted.filter((name) => !mayUseCircuit(name, { circuits })).join(",");
    if (!canProveAny())
      log(
        "this pool has nothing to prove, because the token excludes all of its circuits. Unless you are about to register a matching circuit, rotate the token with different --circuits and restart the pool",
        { ...(excluded !== "" && { excluded }), limited_to: limitedTo },
        // Don't warn if nothing is excluded, because it is normal to start a pool before its circuit is
        // registered.
        excluded === "" ? "info" : "warn",
      );
    else if (excluded === "") log("the token is limited to some circuits", { limited_to: limitedTo });
    else
      log(
        "the token excludes circuits that this pool could prove. To include them, rotate the token with different --circuits and restart the pool",
        { excluded, limited_to: limitedTo },
        "warn",
      );
  }

  let reportedUnknown = "";
  function reportUnknown(names: ReadonlySet<string>, circuits: readonly string[] | undefined): void {
    const isAllowed = (name: string): boolean => circuits === undefined || mayUseCircuit(name, { circuits });
    // Skip the load-testing circuit, which every pool supports but most clusters disable.
    const unknown = wanted
      .filter((name) => name !== noop.name && isAllowed(name) && !names.has(name))
      .join(",");
    if (unknown !== "" && unknown !== reportedUnknown)
      log("the pool's settings list circuits that the cluster does not have yet", { unknown });
    reportedUnknown = unknown;
  }

  /** The keys of the last listing's circuits, by `vk_hash`. */
  let keys = new Map<string, RegisteredCircuit["verifying_key"]>();
  async function withKeys(listed: readonly RegisteredCircuit[]): Promise<readonly RegisteredCircuit[]> {
    const current: typeof keys = new Map();
    for (const { name, vk_hash } of listed.filter((circuit) => options.needsKey?.(circuit))) {
      const read = async () =>
        registeredCircuit.safeParse(await client.circuits.get(name, { signal, retry_for_ms: 0 })).data
          ?.verifying_key;
      if (!keys.has(vk_hash)) keys.set(vk_hash, await read());
      current.set(vk_hash, keys.get(vk_hash));
    }
    keys = current;
    return listed.map((circuit) => ({ ...circuit, verifying_key: keys.get(circuit.vk_hash) }));
  }

  let isConnected = false;
  async function refresh(): Promise<void> {
    const pages = await Array.fromAsync(
      pagesOf((from) => client.circuits.list({ signal, retry_for_ms: 0, inputs: true, ...from })),
    );
    // The items include the built-in circuits.
    const items = pages.flatMap((page) => page.items);
    const listed = items.flatMap((item) => registeredCircuit.safeParse(item).data ?? []);
    const limitedTo = pages.at(-1)?.limited_to;
    if (!isConnected) log("connected", { listed: listed.length });
    isConnected = true;
    // The cluster lists only the circuits that the token allows.
    reportLimit(
      limitedTo,
      () =>
        listed.some((circuit) => options.subpoolOf(circuit)) ||
        items.some(({ name }) => options.offers?.(name)),
    );
    reportUnknown(new Set(items.map(({ name }) => name)), limitedTo);
    await served.follow(await withKeys(listed));
  }

  /**
   * Waits until the cluster signals a change or a failed download is due for a retry. Polling the list would
   * keep waking an idle cluster.
   */
  async function changed(seen: number): Promise<void> {
    while (!signal.aborted && messages() === seen && Date.now() < served.retry_at) {
      const next = nextMessage();
      if (next === undefined) return;
      // Cap the wait, because a download that fails in the meantime may schedule an earlier retry.
      await within(Math.min(served.retry_at - Date.now(), 3 * readEveryMs), next, signal);
    }
  }

  let failures = 0;
  while (!signal.aborted) {
    const seen = messages();
    try {
      await refresh();
      failures = 0;
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ClientError)) throw error;
      log("couldn't fetch the list of circuits", { code: error.code, error: error.message }, "warn");
      const pauseMs = backoff(failures++, {
        first_ms: 500,
        max_ms: readEveryMs,
        retry_after_ms: requestedDelayMs(error),
      });
      await sleep(pauseMs, undefined, { signal }).catch(() => {});
      continue;
    }
    await sleep(readEveryMs, undefined, { signal }).catch(() => {});
    await changed(seen);
  }
}
