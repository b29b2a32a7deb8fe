/**
 * Manages the slots that limit how many proofs run concurrently.
 *
 * A slot can have a GPU, which only one pool on the machine may use at a time. It can also have a
 * long-running program, which holds on to the GPU between proofs unless another pool needs it.
 *
 * A broken GPU fails immediately, so its slot is always free and would fail one task after another. To
 * prevent that, a slot that keeps failing enters a cooldown, provided that another GPU is working.
 */
import { rm } from "node:fs/promises";
import { lockGpu } from "../machine/locks.ts";
import type { LongRunningProgram } from "./long-running-program.ts";

const FAILURES_UNTIL_COOLDOWN = 3;
const COOLDOWN_FIRST_MS = 60_000;
const COOLDOWN_MS_MAX = 600_000;
/**
 * How long a program must be idle before it yields its GPU to another pool. Shorter gaps are normal between
 * tasks.
 */
const IDLE_MS = 1_000;
/**
 * Once another pool has waited this long for the GPU, a busy program yields it after the current proof. The
 * interval is long because every switch reloads a key.
 */
const TIME_SLICE_MS = 300_000;
/** If another pool hasn't requested the GPU for this long, we assume that it has stopped waiting. */
const REQUEST_INTERVAL_MS_MAX = 5_000;

export interface Slot {
  readonly device: string | undefined;
  longRunning?: {
    /** The circuit that this program was started for. The program receives jobs only for this circuit. */
    readonly circuit: string;
    /** The program's working directory, which is removed after it exits. */
    readonly directory: string;
    readonly program: LongRunningProgram;
    /** The times of the program's failures and rejected proofs since its last accepted proof. */
    failed_at: readonly number[];
    /** Set if the program appears to be broken. It is replaced before the next job. */
    broken?: true;
    /** Whether the program has produced a proof, which shows that its key is loaded. */
    used: boolean;
    /** Whether the program has seen a sealed input, which it could leak in a later task's error message. */
    knows_secrets?: true;
  };
  /** Releases the GPU's lock. It is set only while this slot holds the lock. */
  unlock?: () => void;
  /** The times of the slot's most recent failures since its last accepted proof. */
  failed_at: readonly number[];
  /** The number of cooldowns since the last accepted proof. */
  rests: number;
  cooldownTimer?: NodeJS.Timeout;
  busy_since?: number;
  idle_since: number;
  /** When another pool first and last asked for the GPU. */
  wanted?: { readonly since: number; readonly at: number };
}

interface Waiter {
  readonly circuit: string;
  readonly signal: AbortSignal;
  /** Called with the reason while the slot's GPU is in use elsewhere. */
  readonly onWait?: ((reason: string) => void) | undefined;
}

export interface Slots {
  readonly count: number;
  /** The circuits that currently have a long-running program. */
  readonly loaded: readonly string[];
  readonly gpusInCooldown: readonly string[];
  /** Records a failure or a rejected proof, and returns whether the slot is now in cooldown. */
  failed(slot: Slot): boolean;
  /**
   * Records that the cluster accepted a proof, and clears the slot's failures from before `provedAt`.
   * Failures that occurred while we waited for the verdict still count.
   */
  accepted(slot: Slot, provedAt: number): void;
  /**
   * Waits for a free slot and calls `use` with it. The slot is released once `use` has settled and all
   * processes except the long-running program have exited.
   */
  with<Result>(waiter: Waiter, use: (slot: Slot) => Promise<Result>): Promise<Result>;
  /**
   * Stops the long-running programs of circuits that are no longer served. A busy program finishes its proof
   * first.
   */
  endRetired(): void;
  /** Stops all programs and releases their GPUs. Call it only after all proofs have finished. */
  close(): Promise<void>;
}

/** Stops the slot's long-running program and removes its directory, without releasing the GPU. */
export async function stopLongRunning(slot: Slot): Promise<void> {
  if (slot.longRunning === undefined) return;
  await slot.longRunning.program.end();
  await rm(slot.longRunning.directory, { recursive: true, force: true });
  delete slot.longRunning;
}

/** Creates one slot for each item of `devices`, which is the slot's GPU, or undefined if it has none. */
export function createSlots(
  devices: readonly (string | undefined)[],
  isServed: (circuit: string) => boolean,
): Slots {
  const all: readonly Slot[] = devices.map((device) => ({
    device,
    failed_at: [],
    rests: 0,
    idle_since: 0,
  }));
  const free = [...all];
  const waiting: (() => void)[] = [];
  const releasing = new Set<Promise<void>>();

  async function vacate(slot: Slot): Promise<void> {
    await stopLongRunning(slot);
    slot.unlock?.();
    delete slot.unlock;
    delete slot.wanted;
  }

  async function release(slot: Slot, yields = false): Promise<void> {
    const { longRunning, wanted } = slot;
    const isOverdue = wanted !== undefined && wanted.at - wanted.since >= TIME_SLICE_MS;
    if (
      yields ||
      isOverdue ||
      !longRunning?.program.runs ||
      longRunning.broken ||
      !isServed(longRunning.circuit)
    )
      await vacate(slot);
    delete slot.busy_since;
    free.push(slot);
    waiting.shift()?.();
  }

  /**
   * Rechecks whether a free slot should keep its program and GPU. The slot is unavailable until that is done.
   */
  function review(slot: Slot, yields: boolean): void {
    free.splice(free.indexOf(slot), 1);
    const released = release(slot, yields).finally(() => releasing.delete(released));
    releasing.add(released);
  }

  function onWanted(slot: Slot): void {
    const at = performance.now();
    const { wanted } = slot;
    slot.wanted = { since: wanted && at - wanted.at < REQUEST_INTERVAL_MS_MAX ? wanted.since : at, at };
    if (free.includes(slot) && at - slot.idle_since >= IDLE_MS) review(slot, true);
  }

  function lock(slot: Slot, device: string, { signal, onWait }: Waiter): Promise<() => void> {
    return lockGpu(device, signal, {
      share: all.filter((other) => other.device === device).indexOf(slot),
      onWait: () =>
        onWait?.(
          `The proof is waiting for GPU ${device}, which another pool or prover on this machine is using.`,
        ),
      onWanted: () => onWanted(slot),
    });
  }

  function startCooldown(slot: Slot): void {
    const wake = () => {
      delete slot.cooldownTimer;
      waiting.shift()?.();
    };
    slot.cooldownTimer = setTimeout(
      wake,
      Math.min(COOLDOWN_FIRST_MS * 2 ** slot.rests++, COOLDOWN_MS_MAX),
    ).unref();
  }

  /**
   * Returns the index of the best free slot, or -1. Among those with the fewest failures, we prefer one that
   * has this circuit's key loaded, and then an empty one.
   */
  function bestFor(circuit: string): number {
    const rank = ({ failed_at, longRunning }: Slot): number =>
      3 * failed_at.length + (longRunning === undefined ? 1 : longRunning.circuit === circuit ? 0 : 2);
    const [best] = free
      .filter(({ cooldownTimer }) => cooldownTimer === undefined)
      .sort((a, b) => rank(a) - rank(b));
    return best === undefined ? -1 : free.indexOf(best);
  }

  return {
    count: devices.length,
    get gpusInCooldown() {
      return all.flatMap(({ device = "", cooldownTimer }) => (cooldownTimer === undefined ? [] : device));
    },
    failed(slot) {
      // Slots without a GPU are interchangeable, so a cooldown wouldn't help.
      if (slot.device === undefined) return false;
      slot.failed_at = [...slot.failed_at, performance.now()].slice(-FAILURES_UNTIL_COOLDOWN);
      const [since = 0] = slot.failed_at;
      const proves = ({ cooldownTimer, failed_at, busy_since = Infinity }: Slot): boolean =>
        cooldownTimer === undefined && (failed_at.length === 0 || busy_since < since);
      const isAlone = all.some((other) => other.device !== slot.device && proves(other));
      if (slot.failed_at.length === FAILURES_UNTIL_COOLDOWN && isAlone && slot.cooldownTimer === undefined)
        startCooldown(slot);
      return slot.cooldownTimer !== undefined;
    },
    accepted(slot, provedAt) {
      slot.rests = 0;
      for (const failing of [slot, slot.longRunning])
        if (failing) failing.failed_at = failing.failed_at.filter((at) => at > provedAt);
    },
    get loaded() {
      return all.flatMap(({ longRunning }) => longRunning?.circuit ?? []);
    },
    async with(waiter, use) {
      const { circuit, signal } = waiter;
      while (bestFor(circuit) < 0) await new Promise<void>((resolve) => waiting.push(resolve));
      const [slot] = free.splice(bestFor(circuit), 1);
      if (slot === undefined) throw new Error("there is no free slot");
      slot.busy_since = performance.now();
      try {
        signal.throwIfAborted();
        const { longRunning } = slot;
        if (!longRunning?.program.runs || longRunning.broken || longRunning.circuit !== circuit)
          await vacate(slot);
        if (slot.device !== undefined) slot.unlock ??= await lock(slot, slot.device, waiter);
        return await use(slot);
      } finally {
        slot.idle_since = performance.now();
        await release(slot);
      }
    },
    endRetired() {
      for (const slot of [...free]) review(slot, false);
    },
    async close() {
      await Promise.all(releasing);
      await Promise.all(free.splice(0).map(vacate));
    },
  };
}
