// The memory layout of the Poseidon module's constants, for each state width. We use circomlib's parameters
// for BN254: 8 full rounds, with `partial` partial rounds in the middle. `assemble.ts` writes this memory,
// and `poseidon.ts` reads it.

export const FULL_ROUNDS = 8;
/**
 * A number has nine 29-bit limbs, each stored in 4 bytes. The product of two limbs fits in 58 bits, so a
 * column of 63 products fits in 64.
 */
export const LIMBS = 9;
export const LIMB_BITS = 29;
export const ELEMENT = 4 * LIMBS;

export const FIXED = {
  /** The address of the constant 0. */
  zero: 0,
  /** The address of the constant 1. Multiplying by it converts a number out of Montgomery form. */
  one: ELEMENT,
  /** The address of R² mod r. Multiplying by it converts a number into Montgomery form. */
  intoForm: 2 * ELEMENT,
} as const;
const FIXED_ELEMENTS = 3;

export interface Width {
  /** The size of the state: one element per input, plus one capacity element. */
  readonly width: number;
  readonly partial: number;
  /** The start address of each array of constants. */
  readonly at: {
    /** The constants that are added before the S-boxes, by full round and lane. */
    readonly fullConstants: number;
    /** The MDS matrix, by row and column. */
    readonly matrix: number;
    /** The constants that are added to lane 0 before its S-box, by partial round. */
    readonly partialConstants: number;
    /**
     * The coefficients for mixing the other lanes into lane 0, indexed by partial round and lane (starting at
     * 1).
     */
    readonly rows: number;
    /**
     * The coefficients for mixing lane 0 into the other lanes, indexed by partial round and lane (starting at
     * 1).
     */
    readonly columns: number;
    /**
     * After the partial rounds, the factor at `scale` restores lane 0, and the row-major matrix at `others`
     * restores the remaining lanes.
     */
    readonly scale: number;
    readonly others: number;
  };
}

let end = FIXED_ELEMENTS * ELEMENT;

/** Allocates space for the given number of elements, and returns its address. */
function reserve(elements: number): number {
  const address = end;
  end += elements * ELEMENT;
  return address;
}

function allocateWidth(width: number, partial: number): Width {
  const others = width - 1;
  const at = {
    fullConstants: reserve(FULL_ROUNDS * width),
    matrix: reserve(width * width),
    partialConstants: reserve(partial),
    rows: reserve(partial * others),
    columns: reserve(partial * others),
    scale: reserve(1),
    others: reserve(others * others),
  };
  return { width, partial, at };
}

/** The widths for one, two and five inputs. */
export const WIDTHS: readonly Width[] = [allocateWidth(2, 56), allocateWidth(3, 57), allocateWidth(6, 60)];

/** The scratch space begins after the constants. */
export const SCRATCH = end;
