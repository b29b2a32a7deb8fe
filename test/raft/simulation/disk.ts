/**
 * A simulated disk. Writes are atomic and visible immediately, but become durable only when they are flushed,
 * in order. A crash discards unflushed writes, though the oldest ones may survive.
 */
import type {
  Configuration,
  HardState,
  LogReader,
  Persist,
  RestoredState,
  SnapshotDescriptor,
} from "../../../src/raft/index.ts";
import { COMMAND_BYTES, type Command, Machine, type SimEntry } from "./state-machine.ts";

/** A snapshot's descriptor and its copy of the state machine. The copy must not be mutated. */
export interface Image {
  readonly descriptor: SnapshotDescriptor;
  readonly machine: Machine;
}

export interface Write {
  readonly persist?: Persist<Command>;
  /** The state machine, written in the same transaction. */
  readonly checkpoint?: Machine;
  readonly image?: Image;
  /** Delete the log up to this index. */
  readonly cutThrough?: number;
}

interface DiskState {
  hardState: HardState;
  /** The remaining entries, starting at index `base.index + 1`. */
  entries: SimEntry[];
  base: { readonly index: number; readonly term: number };
  image: Image | undefined;
  machine: Machine;
}

/** The maximum number of snapshots received from other replicas that the disk retains. */
const MAX_RECEIVED = 3;

export class Disk implements LogReader<Command> {
  /** The initial configuration, or `undefined` for a replica that joins later. */
  readonly founders: Configuration | undefined;
  readonly #visible: DiskState;
  #durable: DiskState;
  #pending: Write[] = [];
  readonly #received = new Map<string, Image>();

  constructor(founders: Configuration | undefined) {
    this.founders = founders;
    this.#visible = blank();
    this.#durable = blank();
  }

  write(write: Write): void {
    this.#process(this.#visible, write);
    this.#pending.push(write);
  }

  /** Makes the oldest `count` writes durable. */
  flush(count: number): void {
    for (const write of this.#pending.splice(0, count)) this.#process(this.#durable, write);
  }

  get unflushed(): number {
    return this.#pending.length;
  }

  /** Simulates a crash by discarding unflushed writes, except for the oldest `survivors` of them. */
  crash(survivors: number): void {
    this.flush(survivors);
    this.#pending = [];
    Object.assign(this.#visible, this.#durable, { entries: [...this.#durable.entries] });
  }

  /** Stores a snapshot received from another replica. */
  receive(image: Image): void {
    this.#received.delete(image.descriptor.handle);
    this.#received.set(image.descriptor.handle, image);
    for (const handle of this.#received.keys()) {
      if (this.#received.size <= MAX_RECEIVED) break;
      this.#received.delete(handle);
    }
  }

  image(handle: string): Image | undefined {
    const own = this.#visible.image;
    return own?.descriptor.handle === handle ? own : this.#received.get(handle);
  }

  /** The newest snapshot, whether or not it is durable yet. */
  get newestImage(): Image | undefined {
    return this.#visible.image;
  }

  get machine(): Machine {
    return this.#visible.machine;
  }

  get restored(): RestoredState {
    const { hardState, machine, image } = this.#visible;
    const configuration = image?.descriptor.configuration ?? this.founders;
    return {
      hardState,
      applied: machine.applied,
      ...(configuration !== undefined && { configuration }),
      ...(image !== undefined && { snapshot: image.descriptor }),
    };
  }

  get hardState(): HardState {
    return this.#visible.hardState;
  }

  /** The state that is guaranteed to survive a crash at this moment. */
  get durable(): { readonly hardState: HardState; readonly lastIndex: number } {
    const { hardState, base, entries } = this.#durable;
    return { hardState, lastIndex: base.index + entries.length };
  }

  /** Whether the entry is durable, either in the log or as part of a snapshot. */
  holds({ index, term }: { readonly index: number; readonly term: number }): boolean {
    const { base, entries, image } = this.#durable;
    if (index <= Math.max(base.index, image?.descriptor.last.index ?? 0)) return true;
    return entries[index - base.index - 1]?.term === term;
  }

  get firstIndex(): number {
    return this.#visible.base.index + 1;
  }

  get lastIndex(): number {
    return this.#visible.base.index + this.#visible.entries.length;
  }

  entryAt(index: number): SimEntry | undefined {
    return this.#visible.entries[index - this.#visible.base.index - 1];
  }

  termAt(index: number): number | undefined {
    const { base } = this.#visible;
    return index === base.index ? base.term : this.entryAt(index)?.term;
  }

  read(start: number, end: number, maxBytes: number): readonly SimEntry[] {
    const { base, entries } = this.#visible;
    if (start <= base.index) throw new Error(`entry ${start} was cut: the log begins at ${base.index + 1}`);
    const from = start - base.index - 1;
    let to = from;
    let bytes = 0;
    for (const most = Math.min(end - base.index - 1, entries.length); to < most; to += 1) {
      bytes += entries[to]?.type === "command" ? COMMAND_BYTES : 0;
      if (to > from && bytes > maxBytes) break;
    }
    return entries.slice(from, to);
  }

  #process(plate: DiskState, { persist, checkpoint, image, cutThrough }: Write): void {
    if (persist !== undefined) this.#persist(plate, persist);
    if (checkpoint !== undefined && checkpoint.applied > plate.machine.applied) plate.machine = checkpoint;
    if (image !== undefined) {
      plate.image = image;
      if (image.machine.applied > plate.machine.applied) plate.machine = image.machine;
    }
    if (cutThrough !== undefined && cutThrough > plate.base.index) {
      const last = plate.entries[cutThrough - plate.base.index - 1];
      if (last === undefined)
        throw new Error(`the log cannot be cut at entry ${cutThrough}, which it does not contain`);
      plate.entries = plate.entries.slice(cutThrough - plate.base.index);
      plate.base = { index: cutThrough, term: last.term };
    }
  }

  #persist(plate: DiskState, { snapshot, entries, hardState }: Persist<Command>): void {
    if (snapshot !== undefined) {
      const image = this.#received.get(snapshot.handle);
      if (image === undefined)
        throw new Error(`image ${snapshot.handle} is to be installed but was never received`);
      plate.image = image;
      plate.machine = image.machine;
      plate.entries = [];
      plate.base = { index: snapshot.last.index, term: snapshot.last.term };
    }
    const [first] = entries;
    if (first !== undefined) {
      plate.entries.length = first.index - plate.base.index - 1;
      plate.entries.push(...entries);
    }
    if (hardState !== undefined) plate.hardState = hardState;
  }
}

function blank(): DiskState {
  return {
    hardState: { term: 0, commit: 0 },
    entries: [],
    base: { index: 0, term: 0 },
    image: undefined,
    machine: new Machine(),
  };
}
