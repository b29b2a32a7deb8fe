/**
 * Follows the circuits that operators register while the pool runs. The pool downloads their files, and announces a circuit only when
 * it can prove it.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { backoff } from "../../src/client/backoff.ts";
import { askedPause } from "../../src/client/errors.ts";
import type { Client } from "../../src/client/index.ts";
import { ClientError } from "../../src/client/index.ts";
import { pagesOf } from "../../src/client/pages.ts";
import { mayUseCircuit } from "../../src/state-machine/owners.ts";
import type { ArtifactCache } from "../artifacts/cache.ts";
import { ArtifactProblem } from "../artifacts/problem.ts";
import type { OpenProver } from "../prover/prover.ts";
import { ProverError } from "../prover/prover-error.ts";
import { filesOf, type RegisteredCircuit, registeredCircuit } from "../prover/registered-circuit.ts";
import type { PoolLog } from "./log.ts";
import type { Pool } from "./pool.ts";

const READ_EVERY_MS = 10_000;
/** The backoff after a failed download doubles up to this limit. */
const RETRY_MS_MAX = 3_600_000;
/** After a download has failed because of the local disk, the backoff is capped sooner, because a retry puts no load on a server. */
const DISK_RETRY_MS_MAX = 30_000;
/** A registration can name this many circuits. */
const ANNOUNCED_MAX = 100;

/** A prover, and the pool that announces its circuits. */
export interface Subpool {
  readonly prover: OpenProver;
  readonly pool: Pick<Pool, "announce" | "setProblem" | "doneWith">;
  /** Returns what the pool's settings lack for this circuit. Only a restart can change that, so nothing is downloaded or retried. */
  readonly missingSetting?: (circuit: RegisteredCircuit) => string | undefined;
  /** Throws if the machine has too little memory for the circuit. */
  readonly assertFits?: (circuit: string) => void;
  /** Called with the paths of the circuit's files after their download, so that the estimate of a proof's memory can be refined. */
  readonly onDownloaded?: (
    circuit: RegisteredCircuit,
    files: Readonly<Record<string, string>>,
  ) => Promise<void>;
}

export interface FollowOptions {
  readonly client: Client;
  readonly cache: ArtifactCache;
  readonly log: PoolLog;
  readonly signal: AbortSignal;
  /** Returns undefined for a circuit that this pool does not prove. */
  readonly subpoolOf: (circuit: RegisteredCircuit) => Subpool | undefined;
  /** The circuits that the pool has built in or was told to prove. It logs those that its token excludes, or that the cluster lacks. */
  readonly wanted?: readonly string[];
  /** Returns the number of WebSocket messages from the cluster so far. The cluster sends one when the list of circuits has changed. */
  readonly messages: () => number;
  /** Returns a promise for the cluster's next WebSocket message, or undefined while no socket is open. The list of circuits is then polled. */
  readonly nextMessage: () => Promise<void> | undefined;
  /** Holds the circuits whose files are being downloaded. */
  readonly downloading: Set<RegisteredCircuit>;
  /** The least time from a successful read of the list to the next read; 10 s by default. A failed read can be retried sooner. */
  readonly read_every_ms?: number;
}

interface Known {
  /** The circuit's definition as JSON. It is compared with each new listing to detect changes. */
  text: string;
  subpool: Subpool;
  circuit: RegisteredCircuit;
  state: "preparing" | "served" | "failed";
  failures: number;
  retry_at: number;
}

/** Runs until `signal` is aborted. */
export async function followCircuits(options: FollowOptions): Promise<void> {
  const { client, cache, log, signal, subpoolOf, messages, nextMessage, downloading } = options;
  const { read_every_ms = READ_EVERY_MS, wanted = [] } = options;
  let reported_limit: string | undefined;
  const known = new Map<string, Known>();

  async function prepare(entry: Known): Promise<void> {
    const { circuit, subpool } = entry;
    const { name } = circuit;
    const missing = subpool.missingSetting?.(circuit);
    if (missing !== undefined) {
      entry.state = "failed";
      entry.retry_at = Infinity;
      log("circuit left to other pools", { circuit: name, reason: missing });
      return subpool.pool.setProblem(name, missing).catch(() => {});
    }
    entry.state = "preparing";
    try {
      if (subpool.prover.circuits.length >= ANNOUNCED_MAX) {
        const message = `one pool announces at most ${ANNOUNCED_MAX} circuits. Set CIRCUITS, and start another pool for the others.`;
        throw new ProverError("unknown-circuit", message);
      }
      subpool.assertFits?.(name);
      downloading.add(circuit);
      const files = await filesOf(circuit, cache).finally(() => downloading.delete(circuit));
      await subpool.onDownloaded?.(circuit, files);
      subpool.assertFits?.(name);
      if (known.get(name) !== entry) return;
      subpool.prover.add(circuit);
      entry.state = "served";
      log("circuit ready", { circuit: name });
      await subpool.pool.setProblem(name, undefined);
      await subpool.pool.announce();
    } catch (error) {
      if (signal.aborted) return;
      const message = error instanceof Error ? error.message : String(error);
      const max_ms = isOfDisk(error) ? DISK_RETRY_MS_MAX : RETRY_MS_MAX;
      const pause_ms = backoff(entry.failures++, { first_ms: read_every_ms, max_ms });
      entry.state = "failed";
      entry.retry_at = Date.now() + pause_ms;
      log(
        "circuit not ready",
        { circuit: name, error: message, retry_in_s: Math.ceil(pause_ms / 1_000) },
        "warn",
      );
      // An error is ignored here: if the cluster refuses this worker, the pool's own requests get that refusal too, and end the pool.
      if (known.get(name) === entry) subpool.pool.setProblem(name, message).catch(() => {});
    } finally {
      // If the circuit was removed or redefined during the download, its files are released. Otherwise they would stay until the pool ends.
      if (known.get(name) !== entry) await releaseFiles(circuit);
    }
  }

  /** Releases the files of a circuit, except those that other circuits need. */
  async function releaseFiles({ artifacts }: RegisteredCircuit): Promise<void> {
    const needed = new Set(
      [...known.values()].flatMap((other) =>
        Object.values(other.circuit.artifacts).map(({ sha256 }) => sha256),
      ),
    );
    for (const { sha256 } of Object.values(artifacts)) {
      if (!needed.has(sha256)) await cache.release(sha256);
    }
  }

  async function forget(name: string, { circuit, subpool }: Known): Promise<void> {
    known.delete(name);
    subpool.prover.remove(name);
    // The files stay until the circuit's proofs have ended. Those proofs may still be needed, because a cluster that is being restored lists no
    // circuits until it has imported its backup. If the release fails, the files stay until the pool ends.
    subpool.pool
      .doneWith(name)
      .then(() => releaseFiles(circuit))
      .catch(() => {});
    log("circuit no longer listed: it was retired, or the cluster has not imported its backup yet", {
      circuit: name,
    });
    await subpool.pool.setProblem(name, undefined);
    await subpool.pool.announce();
  }

  function reportLimit(circuits: readonly string[] | undefined): void {
    const limited_to = circuits?.join(",");
    if (limited_to === reported_limit) return;
    reported_limit = limited_to;
    if (circuits === undefined) return;
    const excluded = wanted.filter((name) => !mayUseCircuit(name, { circuits })).join(",");
    if (excluded === "") log("the token is limited to some circuits", { limited_to });
    else log("the token excludes circuits that this pool could prove", { excluded, limited_to }, "warn");
  }

  let reported_unknown = "";
  function reportUnknown(names: ReadonlySet<string>, circuits: readonly string[] | undefined): void {
    const isAllowed = (name: string): boolean => circuits === undefined || mayUseCircuit(name, { circuits });
    const unknown = wanted.filter((name) => isAllowed(name) && !names.has(name)).join(",");
    if (unknown !== "" && unknown !== reported_unknown)
      log("the pool's settings name circuits that the cluster does not have yet", { unknown });
    reported_unknown = unknown;
  }

  let is_connected = false;
  async function look(): Promise<void> {
    const { listed, limited_to, all_names } = await registeredCircuits(client, signal);
    if (!is_connected) log("connected", { listed: listed.length });
    is_connected = true;
    reportLimit(limited_to);
    reportUnknown(all_names, limited_to);
    const names = new Set(listed.map(({ name }) => name));
    for (const [name, entry] of known) if (!names.has(name)) await forget(name, entry);
    for (const circuit of listed) {
      const text = JSON.stringify(circuit);
      const before = known.get(circuit.name);
      const due = before?.state === "failed" && Date.now() >= before.retry_at;
      if (before?.text === text && !due) continue;
      const subpool = subpoolOf(circuit);
      if (subpool === undefined) continue;
      const failures = before?.text === text ? before.failures : 0;
      const entry: Known = { text, subpool, circuit, state: "preparing", failures, retry_at: 0 };
      known.set(circuit.name, entry);
      // A long download goes on in the background, and does not hold up the other circuits.
      await Promise.race([prepare(entry), sleep(read_every_ms, undefined, { signal })]);
    }
  }

  /** Waits until the cluster signals a change or a failed download is due for a retry. Polling the list would keep waking an idle cluster. */
  async function changed(seen: number): Promise<void> {
    const retry_at = Math.min(
      ...[...known.values()].map(({ state, retry_at }) => (state === "failed" ? retry_at : Infinity)),
    );
    while (!signal.aborted && messages() === seen && Date.now() < retry_at) {
      const next = nextMessage();
      if (next === undefined) return;
      const wait_ms = Math.min(retry_at - Date.now(), RETRY_MS_MAX);
      const over = new AbortController();
      const timer = sleep(wait_ms, undefined, { signal: AbortSignal.any([signal, over.signal]) });
      await Promise.race([next, timer.catch(() => {})]);
      over.abort();
    }
  }

  let failures = 0;
  while (!signal.aborted) {
    const seen = messages();
    try {
      await look();
      failures = 0;
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof ClientError)) throw error;
      log("circuits not read", { code: error.code, error: error.message }, "warn");
      const pause_ms = backoff(failures++, {
        first_ms: 500,
        max_ms: read_every_ms,
        retry_after_ms: askedPause(error),
      });
      await sleep(pause_ms, undefined, { signal }).catch(() => {});
      continue;
    }
    await sleep(read_every_ms, undefined, { signal }).catch(() => {});
    await changed(seen);
  }
}

function isOfDisk(error: unknown): boolean {
  return error instanceof Error && error.cause instanceof ArtifactProblem && error.cause.of_disk;
}

/** Lists the registered circuits, smallest files first, so that one large download does not delay all the others. */
async function registeredCircuits(
  client: Client,
  signal: AbortSignal,
): Promise<{
  readonly listed: readonly RegisteredCircuit[];
  readonly limited_to: readonly string[] | undefined;
  /** These include the built-in circuits. */
  readonly all_names: ReadonlySet<string>;
}> {
  const all_names = new Set<string>();
  let limited_to: readonly string[] | undefined;
  const found: RegisteredCircuit[] = [];
  const size = ({ artifacts }: RegisteredCircuit) =>
    Object.values(artifacts).reduce((sum, { bytes }) => sum + bytes, 0);
  for await (const page of pagesOf((from) => client.circuits.list({ signal, retry_for_ms: 0, ...from }))) {
    for (const item of page.items) {
      all_names.add(item.name);
      const parsed = registeredCircuit.safeParse(item);
      if (parsed.success) found.push(parsed.data);
    }
    limited_to = page.limited_to;
  }
  return { listed: found.sort((a, b) => size(a) - size(b)), limited_to, all_names };
}
