/**
 * Slots limit the number of proofs at the same time. A slot can have a GPU, which one pool of the machine uses at a time, and a
 * resident program, which keeps the GPU between two proofs. A dead GPU fails at once and is always free, so it would take task
 * after task. Its slot therefore rests while another one proves.
 */
import { rm } from "node:fs/promises";
import { lockGpu } from "./machine-locks.ts";
import type { ResidentProgram } from "./resident-program.ts";

const FAILURES_UNTIL_REST = 3;
const REST_FIRST_MS = 60_000;
const REST_MS_MAX = 600_000;

export interface Slot {
  readonly device: string | undefined;
  resident?: {
    /** The only circuit that it proves. */
    readonly circuit: string;
    /** Its working directory, which is removed when it has ended. */
    readonly directory: string;
    readonly program: ResidentProgram;
    /** When its failures and refused proofs since its last accepted proof were. */
    failed_at: readonly number[];
    /** It seems broken, and gets no further job. */
    broken?: true;
    /** Whether it has begun a proof, and so has loaded its key. */
    used: boolean;
    /** Whether it has seen a sealed input, which it may quote in the error of a later task. */
    knows_secrets?: true;
  };
}

interface LockableSlot extends Slot {
  /** Releases the GPU. Absent while this pool does not have it. */
  unlock?: () => void;
  /** When its last few failures since an accepted proof were. */
  failed_at: readonly number[];
  /** The number of rests since that proof. */
  rests: number;
  resting?: NodeJS.Timeout;
  busy_since?: number;
}

export interface Slots {
  readonly count: number;
  /** The circuits of the resident programs. */
  readonly loaded: readonly string[];
  /** The GPUs that rest. */
  readonly resting: readonly string[];
  /** Records a failure or a refused proof, and returns whether the slot rests now. */
  failed(slot: Slot): boolean;
  /** Forgets the failures before an accepted proof. Its verdict can arrive after further ones, which still count. */
  accepted(slot: Slot, proved_at: number): void;
  /** Waits for a slot. It is free again when `use` has ended, and no process is left but the resident program. */
  with<Result>(circuit: string, signal: AbortSignal, use: (slot: Slot) => Promise<Result>): Promise<Result>;
  /** Ends the resident programs of circuits that are no longer served. A program that is proving finishes first. */
  endRetired(): void;
  /** Call it when nothing is proved any more. */
  close(): Promise<void>;
}

/** @param devices the GPU of each slot; undefined for a slot without one */
export function createSlots(
  devices: readonly (string | undefined)[],
  isServed: (circuit: string) => boolean,
): Slots {
  const all: readonly LockableSlot[] = devices.map((device) => ({ device, failed_at: [], rests: 0 }));
  const free = [...all];
  const waiting: (() => void)[] = [];
  const releasing = new Set<Promise<void>>();

  async function vacate(slot: LockableSlot): Promise<void> {
    await slot.resident?.program.end();
    if (slot.resident !== undefined) await rm(slot.resident.directory, { recursive: true, force: true });
    slot.unlock?.();
    delete slot.resident;
    delete slot.unlock;
  }

  async function release(slot: LockableSlot): Promise<void> {
    const { resident } = slot;
    if (!resident?.program.runs || resident.broken || !isServed(resident.circuit)) await vacate(slot);
    delete slot.busy_since;
    free.push(slot);
    waiting.shift()?.();
  }

  function rest(slot: LockableSlot): void {
    const wake = () => {
      delete slot.resting;
      waiting.shift()?.();
    };
    slot.resting = setTimeout(wake, Math.min(REST_FIRST_MS * 2 ** slot.rests++, REST_MS_MAX)).unref();
  }

  /** Of the slots that fail least, an empty one is preferred to one that has another circuit's key loaded. */
  function bestFor(circuit: string): number {
    const rank = ({ failed_at, resident }: LockableSlot): number =>
      3 * failed_at.length + (resident === undefined ? 1 : resident.circuit === circuit ? 0 : 2);
    const [best] = free.filter(({ resting }) => resting === undefined).sort((a, b) => rank(a) - rank(b));
    return best === undefined ? -1 : free.indexOf(best);
  }

  return {
    count: devices.length,
    get resting() {
      return all.flatMap(({ device = "", resting }) => (resting === undefined ? [] : device));
    },
    failed(given) {
      const slot = all.find((one) => one === given);
      // Slots without a GPU are all alike.
      if (slot?.device === undefined) return false;
      slot.failed_at = [...slot.failed_at, performance.now()].slice(-FAILURES_UNTIL_REST);
      const [since = 0] = slot.failed_at;
      const proves = ({ resting, failed_at, busy_since = Infinity }: LockableSlot): boolean =>
        resting === undefined && (failed_at.length === 0 || busy_since < since);
      const is_alone = all.some((other) => other !== slot && proves(other));
      if (slot.failed_at.length === FAILURES_UNTIL_REST && is_alone && slot.resting === undefined) rest(slot);
      return slot.resting !== undefined;
    },
    accepted(given, proved_at) {
      const slot = all.find((one) => one === given);
      if (slot === undefined) return;
      slot.rests = 0;
      for (const failing of [slot, slot.resident])
        if (failing) failing.failed_at = failing.failed_at.filter((at) => at > proved_at);
    },
    get loaded() {
      return all.flatMap(({ resident }) => resident?.circuit ?? []);
    },
    async with(circuit, signal, use) {
      while (bestFor(circuit) < 0) await new Promise<void>((resolve) => waiting.push(resolve));
      const [slot] = free.splice(bestFor(circuit), 1);
      if (slot === undefined) throw new Error("there is no free slot");
      slot.busy_since = performance.now();
      try {
        signal.throwIfAborted();
        const { resident } = slot;
        if (!resident?.program.runs || resident.broken || resident.circuit !== circuit) await vacate(slot);
        if (slot.device !== undefined) slot.unlock ??= await lockGpu(slot.device, signal);
        return await use(slot);
      } finally {
        await release(slot);
      }
    },
    endRetired() {
      for (const slot of free.splice(0)) {
        const released = release(slot).finally(() => releasing.delete(released));
        releasing.add(released);
      }
    },
    async close() {
      await Promise.all(releasing);
      await Promise.all(free.map(vacate));
    },
  };
}
