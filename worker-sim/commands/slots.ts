/**
 * Slots limit the number of proofs at the same time. A slot can have a GPU, which one pool of the machine uses at a time, and a
 * resident program, which keeps the GPU between two proofs unless another pool needs it. A dead GPU fails at once and is always
 * free, so it would take task after task. Its slot therefore rests while another one proves.
 */
import { rm } from "node:fs/promises";
import { lockGpu } from "../machine/locks.ts";
import type { LongRunningProgram } from "./long-running-program.ts";

const FAILURES_UNTIL_REST = 3;
const REST_FIRST_MS = 60_000;
const REST_MS_MAX = 600_000;
/** A program yields its GPU after so long without a job. A shorter gap lies between two tasks. */
const IDLE_MS = 1_000;
/** A busy program yields after the proof during which another pool has waited so long, because each change loads a key. */
const TURN_MS = 300_000;
/** A pool that has not asked for so long no longer waits. */
const ASKS_EVERY_MS_MAX = 5_000;

export interface Slot {
  readonly device: string | undefined;
  resident?: {
    /** The only circuit that it proves. */
    readonly circuit: string;
    /** Its working directory, which is removed when it has ended. */
    readonly directory: string;
    readonly program: LongRunningProgram;
    /** When its failures and refused proofs since its last accepted proof were. */
    failed_at: readonly number[];
    /** It seems broken, and gets no further job. */
    broken?: true;
    /** Whether it has made a proof, and so has loaded its key. */
    used: boolean;
    /** Whether it has seen a sealed input, which it may quote in the error of a later task. */
    knows_secrets?: true;
  };
  /** Releases the GPU. Absent while this pool does not have it. */
  unlock?: () => void;
  /** When its last few failures since an accepted proof were. */
  failed_at: readonly number[];
  /** The number of rests since that proof. */
  rests: number;
  resting?: NodeJS.Timeout;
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
  /** The circuits of the resident programs. */
  readonly loaded: readonly string[];
  readonly gpusInCooldown: readonly string[];
  /** Records a failure or a refused proof, and returns whether the slot rests now. */
  failed(slot: Slot): boolean;
  /** Forgets the failures before an accepted proof. Its verdict can arrive after further ones, which still count. */
  accepted(slot: Slot, proved_at: number): void;
  /** Waits for a slot. It is free again when `use` has ended, and no process is left but the resident program. */
  with<Result>(waiter: Waiter, use: (slot: Slot) => Promise<Result>): Promise<Result>;
  /** Ends the resident programs of circuits that are no longer served. A program that is proving finishes first. */
  endRetired(): void;
  /** Call it when nothing is proved any more. */
  close(): Promise<void>;
}

/** The slot keeps its GPU. */
export async function stopLongRunning(slot: Slot): Promise<void> {
  if (slot.resident === undefined) return;
  await slot.resident.program.end();
  await rm(slot.resident.directory, { recursive: true, force: true });
  delete slot.resident;
}

/** @param devices the GPU of each slot; undefined for a slot without one */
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
    const { resident, wanted } = slot;
    const is_overdue = wanted !== undefined && wanted.at - wanted.since >= TURN_MS;
    if (yields || is_overdue || !resident?.program.runs || resident.broken || !isServed(resident.circuit))
      await vacate(slot);
    delete slot.busy_since;
    free.push(slot);
    waiting.shift()?.();
  }

  /** Looks again at a free slot, which gets no proof meanwhile. */
  function review(slot: Slot, yields: boolean): void {
    free.splice(free.indexOf(slot), 1);
    const released = release(slot, yields).finally(() => releasing.delete(released));
    releasing.add(released);
  }

  function onWanted(slot: Slot): void {
    const at = performance.now();
    const { wanted } = slot;
    slot.wanted = { since: wanted && at - wanted.at < ASKS_EVERY_MS_MAX ? wanted.since : at, at };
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

  function rest(slot: Slot): void {
    const wake = () => {
      delete slot.resting;
      waiting.shift()?.();
    };
    slot.resting = setTimeout(wake, Math.min(REST_FIRST_MS * 2 ** slot.rests++, REST_MS_MAX)).unref();
  }

  /** Of the slots that fail least, an empty one is preferred to one that has another circuit's key loaded. */
  function bestFor(circuit: string): number {
    const rank = ({ failed_at, resident }: Slot): number =>
      3 * failed_at.length + (resident === undefined ? 1 : resident.circuit === circuit ? 0 : 2);
    const [best] = free.filter(({ resting }) => resting === undefined).sort((a, b) => rank(a) - rank(b));
    return best === undefined ? -1 : free.indexOf(best);
  }

  return {
    count: devices.length,
    get gpusInCooldown() {
      return all.flatMap(({ device = "", resting }) => (resting === undefined ? [] : device));
    },
    failed(slot) {
      // Slots without a GPU are all alike.
      if (slot.device === undefined) return false;
      slot.failed_at = [...slot.failed_at, performance.now()].slice(-FAILURES_UNTIL_REST);
      const [since = 0] = slot.failed_at;
      const proves = ({ resting, failed_at, busy_since = Infinity }: Slot): boolean =>
        resting === undefined && (failed_at.length === 0 || busy_since < since);
      const is_alone = all.some((other) => other.device !== slot.device && proves(other));
      if (slot.failed_at.length === FAILURES_UNTIL_REST && is_alone && slot.resting === undefined) rest(slot);
      return slot.resting !== undefined;
    },
    accepted(slot, proved_at) {
      slot.rests = 0;
      for (const failing of [slot, slot.resident])
        if (failing) failing.failed_at = failing.failed_at.filter((at) => at > proved_at);
    },
    get loaded() {
      return all.flatMap(({ resident }) => resident?.circuit ?? []);
    },
    async with(waiter, use) {
      const { circuit, signal } = waiter;
      while (bestFor(circuit) < 0) await new Promise<void>((resolve) => waiting.push(resolve));
      const [slot] = free.splice(bestFor(circuit), 1);
      if (slot === undefined) throw new Error("there is no free slot");
      slot.busy_since = performance.now();
      try {
        signal.throwIfAborted();
        const { resident } = slot;
        if (!resident?.program.runs || resident.broken || resident.circuit !== circuit) await vacate(slot);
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
