/**
 * Slots limit the number of proofs at the same time. A slot can have a GPU, which one pool of the machine uses at a time, and a
 * resident program, which keeps the GPU between two proofs.
 */
import { rm } from "node:fs/promises";
import { lockGpu } from "./machine-locks.ts";
import type { ResidentProgram } from "./resident-program.ts";

export interface Slot {
  readonly device: string | undefined;
  resident?: {
    /** The only circuit that it proves. */
    readonly circuit: string;
    /** Its working directory, which is removed when it has ended. */
    readonly directory: string;
    readonly program: ResidentProgram;
    /** The number of proofs in a row that the program has failed. */
    errors: number;
    /** Whether it has begun a proof, and so has loaded its key. */
    used: boolean;
    /** Whether it has seen a sealed input, which it may quote in the error of a later task. */
    knows_secrets?: true;
  };
}

interface LockableSlot extends Slot {
  /** Releases the GPU. Absent while this pool does not have it. */
  unlock?: () => void;
}

export interface Slots {
  readonly count: number;
  /** The circuits of the resident programs. */
  readonly loaded: readonly string[];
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
  const all: readonly LockableSlot[] = devices.map((device) => ({ device }));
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
    if (!slot.resident?.program.runs || !isServed(slot.resident.circuit)) await vacate(slot);
    free.push(slot);
    waiting.shift()?.();
  }

  return {
    count: devices.length,
    get loaded() {
      return all.flatMap(({ resident }) => resident?.circuit ?? []);
    },
    async with(circuit, signal, use) {
      while (free.length === 0) await new Promise<void>((resolve) => waiting.push(resolve));
      const loaded = free.findIndex(({ resident }) => resident?.circuit === circuit);
      // An empty slot is preferred, so that another circuit's key stays loaded.
      const prepared = loaded >= 0 ? loaded : free.findIndex(({ resident }) => resident === undefined);
      const [slot] = free.splice(Math.max(prepared, 0), 1);
      if (slot === undefined) throw new Error("there is no free slot");
      try {
        signal.throwIfAborted();
        const { resident } = slot;
        if (!resident?.program.runs || resident.circuit !== circuit) await vacate(slot);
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
