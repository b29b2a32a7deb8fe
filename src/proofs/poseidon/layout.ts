// Where in the module's memory the constants of each width are, and what they are: Poseidon over BN254 as in circomlib, 8 full
// rounds around `partial` ones. `assemble.ts` writes the memory, `poseidon.ts` reads it.

export const FULL_ROUNDS = 8;
/** Nine limbs of 29 bits, each in 4 bytes: a product of two fits 58 bits, and a column of 63 such products 64. */
export const LIMBS = 9;
export const LIMB_BITS = 29;
export const ELEMENT = 4 * LIMBS;

export const FIXED = {
  /** The number 0. */
  zero: 0,
  /** Multiplying by this element, 1, takes a number out of Montgomery form. */
  one: ELEMENT,
  /** Multiplying by this element, R² mod r, brings a number into Montgomery form. */
  intoForm: 2 * ELEMENT,
} as const;
const FIXED_ELEMENTS = 3;

export interface Width {
  /** The number of inputs, plus one element of capacity. */
  readonly width: number;
  readonly partial: number;
  /** Addresses of consecutive elements. */
  readonly at: {
    /** The constants that are added before the S-boxes, by full round and lane. */
    readonly fullConstants: number;
    /** The MDS matrix, by row and column. */
    readonly matrix: number;
    /** The constants that are added to lane 0 before its S-box, by partial round. */
    readonly partialConstants: number;
    /** By partial round and lane from 1 on: what lane 0 takes from the others. */
    readonly rows: number;
    /** By partial round and lane from 1 on: what the others take from lane 0. */
    readonly columns: number;
    /** The factors that restore lane 0, and then the other lanes by row and column, after the partial rounds. */
    readonly scale: number;
    readonly others: number;
  };
}

let end = FIXED_ELEMENTS * ELEMENT;

/** Returns the address of so many further elements. */
function reserve(elements: number): number {
  const address = end;
  end += elements * ELEMENT;
  return address;
}

function placed(width: number, partial: number): Width {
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
export const WIDTHS: readonly Width[] = [placed(2, 56), placed(3, 57), placed(6, 60)];

/** The scratch space begins after the constants. */
export const SCRATCH = end;
