/**
 * Registers a worker with the cluster and sends its heartbeats. The worker registers again when the cluster
 * no longer knows it.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { sentence } from "../../../process/sentence.ts";
import type {
  HeartbeatRequest,
  HeartbeatResponse,
  Registered,
  Registration,
} from "../../../src/api/workers.ts";
import { backoff } from "../../../src/client/backoff.ts";
import { hasCode, isRefusal, requestedDelayMs } from "../../../src/client/errors.ts";
import { type Client, ClientError } from "../../../src/client/index.ts";
import { systemCapabilities } from "../../../src/proofs/systems/index.ts";
import { mayUseCircuit } from "../../../src/state-machine/owners.ts";
import { isPostQuantum, LEASE_PERIODS_UNTIL_DEAD } from "../../../src/state-machine/records.ts";
import type { PoolLog } from "../../log.ts";

/**
 * The number of failed registrations that we don't log. If the cluster and the pool start at the same time,
 * the cluster needs a few seconds to come up.
 */
const SILENT_FAILURES = 5;
const HEARTBEAT_RETRY_MS = 500;
/**
 * While the cluster rejects a circuit, the worker keeps re-registering, with exponential backoff because each
 * registration wakes an idle cluster. If the circuit was accepted earlier, the backoff is capped at this many
 * lease periods.
 */
const REREGISTER_PERIODS_MAX = 4;

/** A dummy lease ID that no cluster ever grants. */
const NO_LEASE = "00000000-0000-0000-0000-000000000000.1";

/** Thrown when the cluster rejects this pool. The message is suitable for showing to the user. */
export class PoolRefused extends Error {
  override readonly name = "PoolRefused";
}

const TOKEN_ADVICE =
  "Create a prover token with `troika token NAME prover`, and give it to the pool, for example in TROIKA_TOKEN.";

function superseded(workerId: string): PoolRefused {
  return new PoolRefused(
    `Another process has registered as worker ${workerId}. Give each pool a different WORKER_ID.`,
  );
}

/** Waits after a failed request, or until the signal is aborted. */
export async function pause(failures: number, signal: AbortSignal, error?: ClientError): Promise<void> {
  const pauseMs = backoff(failures, { retry_after_ms: error && requestedDelayMs(error) });
  await sleep(pauseMs, undefined, { signal }).catch(() => {});
}

export interface Session {
  /**
   * Registers the worker, with retries. Concurrent calls share one registration. Resolves with undefined when
   * `signal` is aborted.
   */
  register(): Promise<Registered | undefined>;
  /** Waits for any registration in progress, and then registers again with the current circuits. */
  announce(): Promise<void>;
  /**
   * Sends a heartbeat if the held leases may have expired, so that the cluster renews them. Returns false if
   * they remain unconfirmed.
   */
  confirmLeases(): Promise<boolean>;
  /** Sends a heartbeat now, unless the server has told us to back off. */
  report(): Promise<void>;
  /** Sends heartbeats until `signal` is aborted. */
  sendHeartbeats(): Promise<void>;
}

/** The part of a registration that changes while the pool runs. */
export type Offer = Pick<Registration, "circuits" | "max_concurrent_tasks" | "prefetch" | "problems">;

export interface SessionOptions {
  readonly client: Client;
  readonly log: PoolLog;
  readonly registration: Omit<Registration, keyof Offer>;
  readonly offer: () => Offer;
  readonly signal: AbortSignal;
  readonly holdsLeases: () => boolean;
  /** Returns the held leases with their status. It is called once for each heartbeat. */
  readonly listing: () => HeartbeatRequest["leases"];
  readonly onRegistered: (registered: Registered, offer: Offer) => void;
  readonly onHeartbeat: (response: HeartbeatResponse, listing: HeartbeatRequest["leases"]) => void;
  /** Whether the worker may re-register. It must not once the pool is draining and holds no leases. */
  readonly mayRegister: () => boolean;
  /** Whether the periodic heartbeat can be skipped right now. */
  readonly skipsHeartbeat: () => boolean;
}

/**
 * Creates the registration and heartbeat logic of one worker. The methods reject with {@link PoolRefused} if
 * the cluster refuses the worker.
 */
export function createSession(options: SessionOptions): Session {
  const { client, log, registration, signal } = options;
  const { worker_id, boot_id } = registration;
  let heartbeatIntervalMs = 0;
  let leaseMs = 0;
  let confirmedAt = 0;
  /** When the server's last `Retry-After` expires. Retries and extra heartbeats wait until then. */
  let quietUntil = 0;
  /**
   * When a heartbeat failure was last logged. We rate-limit these messages, because failed heartbeats are
   * retried twice a second and would flood the log during an outage.
   */
  let failureLoggedAt = -Infinity;
  /** The circuits that the cluster has accepted in any registration. */
  const accepted = new Set<string>();
  /**
   * When to re-register. Set while the cluster is rejecting one of our circuits or keys. We keep trying because the
   * cluster may be in the middle of a restore, and will accept the circuit once it has imported its backup.
   */
  let nextRegistration: { readonly at: number; readonly since: number } | undefined;
  /** Identifies the cluster that last accepted this process. The ID changes when a cluster is restored. */
  let foundingId: string | undefined;
  let registering: Promise<Registered | undefined> | undefined;
  let sending: Promise<boolean> | undefined;
  let following: Promise<boolean> | undefined;

  /** This is only a warning, because another worker of the same pool can still get work. */
  async function warnOfRejection(offered: readonly string[], { warnings }: Registered): Promise<void> {
    const page = await client.circuits.list({ signal, retry_for_ms: 0, limit: 1 }).catch(() => undefined);
    const circuits = page?.limited_to;
    // Don't warn here if the token excludes the circuits. `followCircuits` logs that once, and knows which
    // circuits are configured.
    if (signal.aborted || !offered.some((name) => mayUseCircuit(name, circuits && { circuits }))) return;
    // Prefer the cluster's warning, because we can't tell whether the circuit is unregistered or was
    // registered with a different key.
    const reason = warnings?.join(". ") ?? "they aren't registered in the cluster, or have different keys";
    log(
      "the cluster rejected these circuits, so this worker won't receive tasks for them",
      { circuits: offered.join(","), reason },
      "warn",
    );
  }

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: One retry loop. Its flat guards score high because they sit inside a closure and a loop.
  async function registerOnce(): Promise<Registered | undefined> {
    let withoutNewKeys: Pick<Registration, "recipients"> | undefined;
    for (let failures = 0; !signal.aborted; failures++) {
      try {
        const offer = options.offer();
        const registered = await client.workers.register(
          {
            ...registration,
            ...withoutNewKeys,
            capabilities: [...systemCapabilities, ...(registration.capabilities ?? [])],
            ...offer,
          },
          { signal, retry_for_ms: 0 },
        );
        const { circuits } = registered;
        leaseMs = registered.lease_ms;
        for (const circuit of circuits) accepted.add(circuit);
        const offered = offer.circuits.map((one) => (typeof one === "string" ? one : one.name));
        const rejectedCircuits = offered.filter((name) => !circuits.includes(name));
        const [now, since] = [Date.now(), nextRegistration?.since ?? Date.now()];
        const longestMs =
          withoutNewKeys || rejectedCircuits.some((name) => accepted.has(name))
            ? REREGISTER_PERIODS_MAX * leaseMs
            : Infinity;
        const at = now + Math.min(leaseMs + now - since, longestMs);
        nextRegistration = withoutNewKeys || rejectedCircuits.length > 0 ? { at, since } : undefined;
        heartbeatIntervalMs = registered.heartbeat_interval_ms;
        log("registered", {
          slots: offer.max_concurrent_tasks,
          lease_ms: leaseMs,
          circuits: circuits.join(","),
        });
        if (circuits.length === 0 && offered.length > 0) void warnOfRejection(offered, registered);
        options.onRegistered(registered, offer);
        return registered;
      } catch (error) {
        if (signal.aborted) return undefined;
        if (!(error instanceof ClientError)) throw error;
        // Release 0.18.0 rejects post-quantum keys. After a rollback to it, keep proving with the other keys.
        if (!withoutNewKeys && error.errors.some(({ pointer }) => pointer.startsWith("/recipients/"))) {
          withoutNewKeys = {
            recipients: registration.recipients?.filter((key) => !isPostQuantum(key)) ?? [],
          };
          log("the cluster must be upgraded before this pool can use its post-quantum keys", {}, "warn");
          continue;
        }
        // A rejection isn't fatal while there are proofs to finish. Neither is a 401 after an earlier
        // success, because the token file may still be updated.
        const waits = options.holdsLeases() || (leaseMs > 0 && error.status === 401);
        if (isRefusal(error) && !waits) {
          const advice = hasCode(error, "unauthorized", "role-not-allowed") ? ` ${TOKEN_ADVICE}` : "";
          throw new PoolRefused(`${sentence(error.message)}${advice}`);
        }
        if (failures >= SILENT_FAILURES || !error.retryable || requestedDelayMs(error)) {
          log("not registered yet, retrying", { code: error.code, error: error.message }, "warn");
        }
        await pause(failures, signal, error);
      }
    }
    return undefined;
  }

  function register(): Promise<Registered | undefined> {
    registering ??= registerOnce().finally(() => {
      registering = undefined;
    });
    return registering;
  }

  async function announce(): Promise<void> {
    await registering;
    await register();
  }

  /**
   * Handles `boot-superseded`, which means that the cluster has a different process registered under this
   * worker ID. If the cluster has been restored since it last accepted us, that registration came from the
   * backup, so we register again. Otherwise we have been replaced, and throw. If the cluster doesn't respond,
   * the next heartbeat tries again.
   */
  async function reclaimAfterRestore(): Promise<void> {
    // To learn the cluster's `founding_id`, complete a nonexistent lease. The error includes that ID, and the
    // request is harmless and allowed for any prover token.
    const refusal = await client.workers
      .complete(NO_LEASE, { worker_id, proof: {} }, { signal, retry_for_ms: 0 })
      .catch((error: unknown) => error);
    if (!(refusal instanceof ClientError) || refusal.code !== "lease-unknown") return;
    const isRestored = foundingId !== undefined && (refusal.founding_id ?? foundingId) !== foundingId;
    if (!isRestored) throw superseded(worker_id);
    if (!options.mayRegister()) return;
    log("the cluster was restored from a backup, so the pool is registering again", {}, "warn");
    await announce();
    foundingId = refusal.founding_id;
  }

  /**
   * Returns the longest `Retry-After` that we honor, which is half the time left until our leases expire.
   * After they expire, the limit is one heartbeat interval, because a heartbeat can still revive them.
   */
  function maxRetryDelay(): number {
    const leftMs = confirmedAt + LEASE_PERIODS_UNTIL_DEAD * leaseMs - Date.now();
    return leftMs > 0 ? leftMs / 2 : heartbeatIntervalMs;
  }

  async function sendHeartbeat(): Promise<boolean> {
    const leases = options.listing();
    try {
      const response = await client.workers.heartbeat(
        worker_id,
        { boot_id, leases },
        { signal, retry_for_ms: 0 },
      );
      foundingId = response.founding_id;
      options.onHeartbeat(response, leases);
      confirmedAt = Date.now();
      return true;
    } catch (error) {
      if (signal.aborted) return true;
      if (!(error instanceof ClientError)) throw error;
      quietUntil = Date.now() + Math.min(requestedDelayMs(error) ?? 0, maxRetryDelay());
      if (error.code === "boot-superseded") await reclaimAfterRestore();
      else if (error.code === "worker-unknown" && options.mayRegister()) await register();
      else if (Date.now() - failureLoggedAt >= heartbeatIntervalMs) {
        failureLoggedAt = Date.now();
        log("heartbeat failed", { code: error.code, error: error.message }, "warn");
      }
      return false;
    }
  }

  /**
   * Sends one heartbeat at a time, so that the cluster sees each lease's changes of status in order. All
   * calls that are made while a heartbeat is in flight share the next one.
   */
  function beat(): Promise<boolean> {
    if (sending === undefined) {
      sending = sendHeartbeat().finally(() => {
        sending = undefined;
      });
      return sending;
    }
    following ??= sending.then(() => {
      following = undefined;
      return beat();
    });
    return following;
  }

  return {
    register,
    announce,
    async confirmLeases() {
      if (!options.holdsLeases()) confirmedAt = Date.now();
      return Date.now() < confirmedAt + leaseMs || (Date.now() >= quietUntil && beat());
    },
    async report() {
      if (Date.now() >= quietUntil) await beat();
    },
    async sendHeartbeats() {
      const failures: unknown[] = [];
      while (!signal.aborted) {
        if (failures.length > 0) throw failures[0];
        const shouldReregister =
          nextRegistration !== undefined && Date.now() >= nextRegistration.at && registering === undefined;
        // Don't await the registration. It retries until it gets a response, and the leases still need
        // heartbeats in the meantime.
        if (shouldReregister && options.mayRegister()) register().catch((error) => failures.push(error));
        const answered = options.skipsHeartbeat() || (await beat());
        const waitMs = answered
          ? heartbeatIntervalMs
          : Math.max(Math.min(HEARTBEAT_RETRY_MS, heartbeatIntervalMs), quietUntil - Date.now());
        await sleep(waitMs, undefined, { signal }).catch(() => {});
      }
    },
  };
}
