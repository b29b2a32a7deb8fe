/**
 * Manages the WebSockets of workers that are waiting for tasks. We notify a worker when there is a task that
 * it could pull, or when the registered circuits change.
 *
 * An open socket counts as a sign of life, but doesn't keep the cluster awake. A replica closes its sockets
 * when it loses leadership, and the workers reconnect to the new leader through the router.
 */
import {
  bootSuperseded,
  type KeyLoadCosts,
  type StateMachine,
  tokenEnded,
  workerUnknown,
} from "../../state-machine/index.ts";
import type { Refused } from "../../state-machine/outcomes.ts";

export interface WorkerSocket {
  send(text: string): void;
  close(code: number, reason: string): void;
}

/** The worker process that a socket belongs to. */
export interface Listener {
  readonly worker_id: string;
  readonly boot_id: string;
  /** The hash of the token that was used to open the socket. */
  readonly token?: string | undefined;
  /**
   * When that token expires. We store it here because the token table doesn't have the expiry of tokens from
   * `TROIKA_TOKENS`.
   */
  readonly expires_at?: number | undefined;
}

interface Connection extends Listener {
  readonly socket: WorkerSocket;
  /**
   * The connection's sequence number. Older connections are notified first, so that under light load the
   * other pools stay idle and can shut down.
   */
  readonly number: number;
  /** When the worker was notified; undefined if it has pulled since. */
  notified_at?: number | undefined;
  /** The circuit switching costs from the worker's last pull. */
  change_ms?: KeyLoadCosts | undefined;
  /**
   * How many tasks the last pull requested. Cleared when the worker's leases change, because it may then
   * request more.
   */
  max?: number | undefined;
}

export const WORK = JSON.stringify({ type: "work" });
export const CIRCUITS = JSON.stringify({ type: "circuits" });
/**
 * Sent just before closing a socket, because client runtimes may not report the close until the connection is
 * torn down, seconds later.
 */
export const OVER = JSON.stringify({ type: "over" });
/** The WebSocket close code that tells the worker to reconnect. */
const TRY_AGAIN = 1013;
const REPLACED = 4000;
const HEAD_START_MS = 500;
/** How long a socket may go without a ping. Pools ping every three seconds. */
const PING_TIMEOUT_MS = 60_000;
const PING_CHECK_INTERVAL_MS = 10_000;

export class WorkNotifier {
  readonly #connections = new Map<string, Connection>();
  /** The state machine's `circuitChanges` counter as of our last notification. */
  #circuitChanges = 0;
  /**
   * The workers that may have a free slot. A fully loaded worker is excluded until its record or leases
   * change, so that we don't check it on every event.
   */
  #maybeFree = new Set<string>();
  /** The workers whose records may have changed since their sockets were last checked. */
  #unchecked = new Set<string>();
  #tokenIndex = 0;
  #watched: StateMachine | undefined;
  #opened = 0;

  /** The workers that are expected to have a socket, but may be disconnected. */
  readonly #awaited = new Set<string>();
  #registrations = -1;
  #checkedAt = Number.NEGATIVE_INFINITY;
  readonly #pingedAt: (socket: WorkerSocket) => number | undefined;

  /**
   * @param pingedAt Returns the wall clock time at which the platform last responded to a ping on a socket.
   */
  constructor(pingedAt: (socket: WorkerSocket) => number | undefined) {
    this.#pingedAt = pingedAt;
  }

  get listeners(): Iterable<Listener> {
    return this.#connections.values();
  }

  isListening(workerId: string): boolean {
    return this.#connections.has(workerId);
  }

  get hasListeners(): boolean {
    return this.#connections.size > 0;
  }

  /** Registers a worker's socket, closing its previous one if it had any. */
  connected({ worker_id, boot_id, token, expires_at }: Listener, socket: WorkerSocket): void {
    const before = this.#connections.get(worker_id);
    if (before) closeSocket(before.socket, REPLACED, "the same worker opened another socket");
    this.#connections.set(worker_id, {
      worker_id,
      boot_id,
      token,
      expires_at,
      socket,
      number: this.#opened++,
    });
    this.#maybeFree.add(worker_id);
  }

  disconnected(workerId: string, socket: WorkerSocket): void {
    if (this.#connections.get(workerId)?.socket === socket) this.#connections.delete(workerId);
    this.#awaited.add(workerId);
  }

  /**
   * Whether a worker that should have a socket is disconnected but not yet dead. If so, the cluster must stay
   * awake to keep that worker's timeout running.
   *
   * A new leader doesn't know which workers had sockets, so it expects one from every pool. Pools are
   * identified by their `phases` capability, and fall back to polling if they can't open a socket.
   */
  awaitsWorker(stateMachine: StateMachine): boolean {
    if (this.#registrations !== stateMachine.registrations) {
      this.#registrations = stateMachine.registrations;
      for (const { worker_id, capabilities } of stateMachine.workerRecords())
        if (capabilities?.includes("phases")) this.#awaited.add(worker_id);
    }
    for (const workerId of this.#awaited) {
      const { state = "dead" } = stateMachine.workerRecord(workerId) ?? {};
      if (state !== "dead" && !this.isListening(workerId)) return true;
      this.#awaited.delete(workerId);
    }
    return false;
  }

  /**
   * Closes sockets whose pings have stopped or whose token has expired. A machine that loses power or network
   * never closes its socket.
   */
  #closeUnresponsive(): void {
    const now = Date.now();
    if (Math.abs(now - this.#checkedAt) < PING_CHECK_INTERVAL_MS) return;
    this.#checkedAt = now;
    for (const { worker_id, socket, expires_at = Number.POSITIVE_INFINITY } of this.#connections.values()) {
      if (now - (this.#pingedAt(socket) ?? now) < PING_TIMEOUT_MS && now < expires_at) continue;
      this.disconnected(worker_id, socket);
      closeSocket(
        socket,
        TRY_AGAIN,
        now < expires_at ? "no ping has arrived for a minute" : "the token has expired",
      );
    }
  }

  /**
   * Closes the sockets of workers that were removed or replaced, or whose token is no longer valid. An idle
   * pool makes no requests, so this is its only way to find out.
   */
  #closeRefused(stateMachine: StateMachine): void {
    if (stateMachine.tokens.index !== this.#tokenIndex) this.#unchecked = new Set(this.#connections.keys());
    this.#tokenIndex = stateMachine.tokens.index;
    for (const workerId of this.#unchecked) {
      const connection = this.#connections.get(workerId);
      if (connection === undefined || listenerRefusal(connection, stateMachine) === undefined) continue;
      this.disconnected(workerId, connection.socket);
      closeSocket(
        connection.socket,
        TRY_AGAIN,
        "this process is not registered, or its token is no longer valid",
      );
    }
    this.#unchecked.clear();
  }

  /** Records a pull, after which the worker can be notified again. */
  pulled(workerId: string, changeMs?: KeyLoadCosts, max = 1): void {
    const connection = this.#connections.get(workerId);
    if (connection === undefined) return;
    connection.notified_at = undefined;
    connection.change_ms = changeMs;
    connection.max = max;
  }

  /** Notifies workers that could be granted a task, but no more workers than there are tasks. */
  notify(stateMachine: StateMachine, now: number): void {
    this.#watch(stateMachine);
    this.#closeUnresponsive();
    this.#closeRefused(stateMachine);
    const { circuitChanges } = stateMachine;
    if (circuitChanges !== this.#circuitChanges) {
      this.#circuitChanges = circuitChanges;
      for (const { socket } of this.#connections.values()) attempt(() => socket.send(CIRCUITS));
    }
    let tasks = this.hasListeners ? stateMachine.counts.tasks.pending + stateMachine.leases.prefetched() : 0;
    if (tasks === 0) return;
    for (const { connection, cost_ms } of this.#cheapestFirst(stateMachine, now)) {
      if (tasks <= 0) return;
      const { worker_id, boot_id, socket, notified_at } = connection;
      const preview = stateMachine.grantable(worker_id, boot_id, 1, now, connection.change_ms);
      if (preview === "no-slot") this.#maybeFree.delete(worker_id);
      else if (notified_at !== undefined) {
        // Give a worker that already has the proving key in memory a head start, before notifying one that
        // would have to load it.
        if (cost_ms === 0 && connection.change_ms !== undefined && now < notified_at + HEAD_START_MS) tasks--;
        continue;
      }
      // Whether a worker can take over a prefetched task depends on how many tasks it requests.
      const { max = 1 + (stateMachine.workerRecord(worker_id)?.prefetch ?? 0) } = connection;
      const recalls =
        preview === "no-task" &&
        max > 1 &&
        stateMachine.grantable(worker_id, boot_id, max, now, connection.change_ms) === "yes";
      if (preview !== "yes" && preview !== "again" && !recalls) continue;
      if (attempt(() => socket.send(WORK))) {
        connection.notified_at = now;
        tasks--;
      } else this.disconnected(worker_id, socket);
    }
  }

  /** Sorts the workers by their cost of switching to a circuit that has due tasks. */
  #cheapestFirst(
    stateMachine: StateMachine,
    now: number,
  ): readonly { connection: Connection; cost_ms: number }[] {
    const costOf = ({ worker_id, change_ms }: Connection): number => {
      if (change_ms === undefined) return 0;
      const circuits = stateMachine.workerRecord(worker_id)?.circuits ?? [];
      const due = circuits.filter((circuit) => stateMachine.dueTasks(circuit, now) > 0);
      return Math.min(Number.MAX_SAFE_INTEGER, ...due.map((circuit) => change_ms[circuit] ?? 0));
    };
    const costs: { connection: Connection; cost_ms: number }[] = [];
    for (const workerId of this.#maybeFree) {
      const connection = this.#connections.get(workerId);
      if (connection === undefined) this.#maybeFree.delete(workerId);
      else costs.push({ connection, cost_ms: costOf(connection) });
    }
    return costs.sort((a, b) => a.cost_ms - b.cost_ms || a.connection.number - b.connection.number);
  }

  /** Subscribes to worker changes, and resubscribes if the state machine has been rebuilt. */
  #watch(stateMachine: StateMachine): void {
    if (stateMachine === this.#watched) return;
    this.#watched = stateMachine;
    this.#maybeFree = new Set(this.#connections.keys());
    this.#unchecked = new Set(this.#maybeFree);
    stateMachine.watchWorkers((workerId) => {
      const connection = this.#connections.get(workerId);
      if (connection === undefined) return;
      connection.max = undefined;
      this.#maybeFree.add(workerId);
      this.#unchecked.add(workerId);
    });
  }

  closeAll(reason: string): void {
    for (const { worker_id, socket } of this.#connections.values()) {
      this.disconnected(worker_id, socket);
      closeSocket(socket, TRY_AGAIN, reason);
    }
  }
}

/**
 * Returns an error if a worker may not listen for tasks, because it isn't registered or its token is no
 * longer valid.
 */
export function listenerRefusal(
  { worker_id, boot_id, token }: Listener,
  stateMachine: StateMachine,
): Refused | undefined {
  if (token !== undefined && stateMachine.tokens.get(token)?.ended) return tokenEnded();
  const worker = stateMachine.workerRecord(worker_id);
  if (worker === undefined || worker.state === "dead") return workerUnknown(worker_id);
  return worker.boot_id === boot_id ? undefined : bootSuperseded(worker_id);
}

function closeSocket(socket: WorkerSocket, code: number, reason: string): void {
  attempt(() => socket.send(OVER));
  attempt(() => socket.close(code, reason));
}

/**
 * Runs a socket operation and returns whether it succeeded. It can throw if either side has closed the
 * socket, which is harmless because the worker reconnects.
 */
function attempt(action: () => void): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
}
