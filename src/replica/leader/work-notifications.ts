/**
 * WebSockets of workers that wait for a task: each is sent a message when there is a task that its worker could pull, and when
 * the list of registered circuits has changed. An open socket is a sign of life, and does not keep the group active. A replica that leads no longer closes its sockets, and the
 * workers connect to the new leader through the router.
 */
import {
  bootSuperseded,
  type ChangeCosts,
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
  /** The hash of the token that has opened the socket. */
  readonly token?: string | undefined;
  /** When that token expires. The table does not know that of a token of the variable. */
  readonly expires_at?: number | undefined;
}

interface Connection extends Listener {
  readonly socket: WorkerSocket;
  /** Older connections are notified first, so that a trickle of tasks leaves the other pools idle and they can end. */
  readonly number: number;
  /** When the worker was notified; undefined if it has pulled since. */
  notified_at?: number | undefined;
  /** The costs that the worker stated in its last pull. */
  change_ms?: ChangeCosts | undefined;
  /** How many tasks it asked for then; undefined if its leases have changed since, because it may now ask for more. */
  max?: number | undefined;
}

export const WORK = JSON.stringify({ type: "work" });
export const CIRCUITS = JSON.stringify({ type: "circuits" });
/** This message precedes the closing, because runtimes report a closed socket only when its connection ends, seconds later. */
export const OVER = JSON.stringify({ type: "over" });
/** This close code asks the worker to open its socket again, elsewhere or later. */
const TRY_AGAIN = 1013;
const REPLACED = 4000;
const HEAD_START_MS = 500;
/** A pool pings every three seconds, an older one every ten. */
const SILENT_MS = 60_000;
const SILENCE_CHECK_MS = 10_000;

export class WorkNotifier {
  readonly #connections = new Map<string, Connection>();
  /** How many changes of the list of circuits the workers have been told about. */
  #circuitChanges = 0;
  /** The workers that may have a free slot. A full one is left out until its record or leases change, so that it costs an event nothing. */
  #maybeFree = new Set<string>();
  /** The workers whose records may have changed since their sockets were last checked. */
  #unchecked = new Set<string>();
  #tokenIndex = 0;
  #watched: StateMachine | undefined;
  #opened = 0;

  /** Workers that should have a socket, and may have none. */
  readonly #awaited = new Set<string>();
  #registrations = -1;
  #checkedAt = Number.NEGATIVE_INFINITY;
  readonly #pingedAt: (socket: WorkerSocket) => number | undefined;

  /** @param pingedAt when the platform last answered a ping on this socket, by the wall clock */
  constructor(pingedAt: (socket: WorkerSocket) => number | undefined) {
    this.#pingedAt = pingedAt;
  }

  get listeners(): Iterable<Listener> {
    return this.#connections.values();
  }

  isListening(worker_id: string): boolean {
    return this.#connections.has(worker_id);
  }

  get hasListeners(): boolean {
    return this.#connections.size > 0;
  }

  /** A worker has one socket: a newer one replaces it. */
  connected({ worker_id, boot_id, token, expires_at }: Listener, socket: WorkerSocket): void {
    const before = this.#connections.get(worker_id);
    if (before) end(before.socket, REPLACED, "the same worker opened another socket");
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

  disconnected(worker_id: string, socket: WorkerSocket): void {
    if (this.#connections.get(worker_id)?.socket === socket) this.#connections.delete(worker_id);
    this.#awaited.add(worker_id);
  }

  /**
   * Whether a worker lacks its socket and is not dead yet. The group must not become idle then, because the worker's timeout would stop.
   * A new leader does not know who had a socket, so it awaits all pools. They announce phases, and poll if they can open none.
   */
  awaitsWorker(stateMachine: StateMachine): boolean {
    if (this.#registrations !== stateMachine.registrations) {
      this.#registrations = stateMachine.registrations;
      for (const { worker_id, capabilities } of stateMachine.workerRecords())
        if (capabilities?.includes("phases")) this.#awaited.add(worker_id);
    }
    for (const worker_id of this.#awaited) {
      const { state = "dead" } = stateMachine.workerRecord(worker_id) ?? {};
      if (state !== "dead" && !this.isListening(worker_id)) return true;
      this.#awaited.delete(worker_id);
    }
    return false;
  }

  /** A machine that vanishes closes no socket, but its pings end. */
  #closeSilent(): void {
    const now = Date.now();
    if (Math.abs(now - this.#checkedAt) < SILENCE_CHECK_MS) return;
    this.#checkedAt = now;
    for (const { worker_id, socket, expires_at = Number.POSITIVE_INFINITY } of this.#connections.values()) {
      if (now - (this.#pingedAt(socket) ?? now) < SILENT_MS && now < expires_at) continue;
      this.disconnected(worker_id, socket);
      end(socket, TRY_AGAIN, now < expires_at ? "no ping has arrived for a minute" : "the token has expired");
    }
  }

  /** An idle pool makes no request, so only the end of its socket tells it that its worker was removed or replaced, or its token has ended. */
  #closeRefused(stateMachine: StateMachine): void {
    if (stateMachine.tokens.index !== this.#tokenIndex) this.#unchecked = new Set(this.#connections.keys());
    this.#tokenIndex = stateMachine.tokens.index;
    for (const worker_id of this.#unchecked) {
      const connection = this.#connections.get(worker_id);
      if (connection === undefined || listenerRefusal(connection, stateMachine) === undefined) continue;
      this.disconnected(worker_id, connection.socket);
      end(connection.socket, TRY_AGAIN, "this process is not registered, or its token is no longer valid");
    }
    this.#unchecked.clear();
  }

  /** The worker is notified again of tasks that come after this pull. */
  pulled(worker_id: string, change_ms?: ChangeCosts, max = 1): void {
    const connection = this.#connections.get(worker_id);
    if (connection === undefined) return;
    connection.notified_at = undefined;
    connection.change_ms = change_ms;
    connection.max = max;
  }

  /** Notifies workers that could be granted a task, but no more workers than there are tasks. */
  notify(stateMachine: StateMachine, now: number): void {
    this.#watch(stateMachine);
    this.#closeSilent();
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
        // A worker that is ready for a task gets a moment to pull it before one is asked that would have to load its key.
        if (cost_ms === 0 && connection.change_ms !== undefined && now < notified_at + HEAD_START_MS) tasks--;
        continue;
      }
      // Whether a worker gets a prefetched task back depends on how many tasks it asks for.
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

  /** Orders the workers by what it costs each to change to one of its circuits that have tasks. */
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
    for (const worker_id of this.#maybeFree) {
      const connection = this.#connections.get(worker_id);
      if (connection === undefined) this.#maybeFree.delete(worker_id);
      else costs.push({ connection, cost_ms: costOf(connection) });
    }
    return costs.sort((a, b) => a.cost_ms - b.cost_ms || a.connection.number - b.connection.number);
  }

  /** The state may have been rebuilt since the last time. */
  #watch(stateMachine: StateMachine): void {
    if (stateMachine === this.#watched) return;
    this.#watched = stateMachine;
    this.#maybeFree = new Set(this.#connections.keys());
    this.#unchecked = new Set(this.#maybeFree);
    stateMachine.watchWorkers((worker_id) => {
      const connection = this.#connections.get(worker_id);
      if (connection === undefined) return;
      connection.max = undefined;
      this.#maybeFree.add(worker_id);
      this.#unchecked.add(worker_id);
    });
  }

  closeAll(reason: string): void {
    for (const { worker_id, socket } of this.#connections.values()) {
      this.disconnected(worker_id, socket);
      end(socket, TRY_AGAIN, reason);
    }
  }
}

/** Why a worker cannot wait for tasks: it has to register (again), or needs another token. */
export function listenerRefusal(
  { worker_id, boot_id, token }: Listener,
  stateMachine: StateMachine,
): Refused | undefined {
  if (token !== undefined && stateMachine.tokens.get(token)?.ended) return tokenEnded();
  const worker = stateMachine.workerRecord(worker_id);
  if (worker === undefined || worker.state === "dead") return workerUnknown(worker_id);
  return worker.boot_id === boot_id ? undefined : bootSuperseded(worker_id);
}

function end(socket: WorkerSocket, code: number, reason: string): void {
  attempt(() => socket.send(OVER));
  attempt(() => socket.close(code, reason));
}

/** A socket that is already closed on either side may throw. That is no failure of this replica: the worker opens another. */
function attempt(action: () => void): boolean {
  try {
    action();
    return true;
  } catch {
    return false;
  }
}
