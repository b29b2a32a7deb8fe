// Lends a proving thread's large buffers to one proof after another, so that a small proof needs neither fresh
// pages nor a garbage collection.
//
// An item is wiped when its proof ends. Until the next proof takes it, we treat it as garbage: it counts toward
// the thread's allowance, and every forced collection frees it. One happens within a minute, and whenever the
// pool evicts something (process/garbage-collection.ts).

import {
  beforeCollection,
  collectAfter,
  GARBAGE_BYTES_MAX,
  SCALARS_MAX,
} from "../../process/garbage-collection.ts";

/** Restores an item to its initial state, and returns how much physical memory it occupies. */
type Wipe = () => number;

interface Entry {
  /** Items of the same kind are interchangeable. */
  readonly kind: string;
  readonly item: unknown;
  readonly wipe: Wipe;
  /** How much of the item already counts toward the thread's allowance. */
  countedBytes: number;
}

const PAGE_BYTES = 4_096;
const BLANK = Buffer.alloc(PAGE_BYTES);

const spare: Entry[] = [];
/** The kinds of item whose proof needs more than the whole allowance, so that wiping it would be wasted. */
const tooLarge = new Set<string | undefined>();
/** The items that the running proof has borrowed, or undefined if it may not borrow. */
let lent: Entry[] | undefined;

beforeCollection(() => {
  spare.length = 0;
  for (const entry of lent ?? []) entry.countedBytes = 0;
});

/**
 * Returns an item of this kind in its initial state. During a loan, it is valid only until `giveBack`.
 *
 * @param wiperOf Is called before a new item's first use.
 */
export function borrow<Item>(kind: string, create: () => Item, wiperOf: (item: Item) => Wipe): Item {
  if (tooLarge.has(kind)) cancelLoan();
  if (lent === undefined) return create();
  const index = spare.findIndex((entry) => entry.kind === kind);
  const [found] = index < 0 ? [] : spare.splice(index, 1);
  const item = found === undefined ? create() : (found.item as Item);
  lent.push(found ?? { kind, item, wipe: wiperOf(item), countedBytes: 0 });
  return item;
}

/** Returns a buffer that is filled with zeros. */
export function borrowBuffer<Kind extends ArrayBufferLike>(
  Type: new (bytes: number) => Kind,
  bytes: number,
): Kind {
  const wiperOf = (buffer: Kind) => () => Buffer.from(buffer).fill(BLANK).length;
  return borrow(`${Type.name} ${bytes}`, () => new Type(bytes), wiperOf);
}

/** Returns a function that restores a WebAssembly memory of fixed size to its current content. */
export function restorerOf(buffer: ArrayBuffer): Wipe {
  const memory = Buffer.from(buffer);
  const initial = Array.from({ length: memory.length / PAGE_BYTES }, (_, i) => {
    const page = memory.subarray(i * PAGE_BYTES, (i + 1) * PAGE_BYTES);
    return page.equals(BLANK) ? BLANK : Buffer.from(page);
  });
  // A page has no physical memory until it is written, so we leave unchanged ones alone, and don't count them.
  const written = new Set(initial.keys().filter((i) => initial[i] !== BLANK));
  const copies = written.size;
  return () => {
    for (const [i, page] of initial.entries()) {
      if (page.compare(memory, i * PAGE_BYTES, (i + 1) * PAGE_BYTES) === 0) continue;
      page.copy(memory, i * PAGE_BYTES);
      written.add(i);
    }
    return (written.size + copies) * PAGE_BYTES;
  };
}

/** Keeps everything that the running proof has borrowed from being reused. */
export function cancelLoan(): void {
  lent = undefined;
}

/** Lets the running proof borrow, until the result is disposed of. */
export function beginLoan(): Disposable {
  lent = [];
  return { [Symbol.dispose]: cancelLoan };
}

/**
 * Wipes the borrowed items, and keeps them for later proofs. Call it only once no thread can use them anymore.
 * Returns false if there is no loan, in which case the proof's memory is ordinary garbage.
 */
export function giveBack(): boolean {
  if (lent === undefined) return false;
  for (const entry of lent) {
    const bytes = entry.wipe();
    collectAfter(((bytes - entry.countedBytes) * SCALARS_MAX) / GARBAGE_BYTES_MAX);
    entry.countedBytes = bytes;
  }
  const total = lent.reduce((sum, { countedBytes }) => sum + countedBytes, 0);
  if (total > GARBAGE_BYTES_MAX) tooLarge.add(lent[0]?.kind);
  spare.push(...lent);
  cancelLoan();
  return true;
}
