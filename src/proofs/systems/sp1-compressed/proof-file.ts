// Parses the file that the SP1 SDK saves for a compressed proof: a bincode-encoded `SP1ProofWithPublicValues`
// for circuit version 6.1. Integers are little-endian, and lists have a 64-bit length prefix. The readers
// below mirror the names and field order of SP1's types.
//
// SP1's verifier parses the proof again, and both parsers must see the same values. We therefore accept only
// canonical encodings: no unreduced field elements, duplicate map keys or trailing bytes. We also run
// some of the shape checks that SP1 added after 6.3.1, the version of the verifier that we use. Its source
// shows that it makes each of the others later, or traps.

import { DamagedFile, Malformed, WrongProver } from "../../verification/malformed.ts";
import { PUBLIC_VALUES_BYTES_MAX } from "../zkvm/public-values.ts";

export const PROOF_BYTES_MAX = 4_000_000;
/** The order of KoalaBear, SP1's field. */
export const KOALA_BEAR = 2 ** 31 - 2 ** 24 + 1;
/** `SP1_CIRCUIT_VERSION`, which the SDKs from 6.1 to 6.10 write. */
const VERSION = "v6.1.0";
/** The variants of `SP1Proof`. */
const KINDS = ["core", "compressed", "PLONK", "Groth16"];
/**
 * The size of the Merkle tree of SP1's recursion programs. We range-check a proof's leaf index ourselves,
 * because SP1's verifier ignores any index bits above the tree's height.
 */
const RECURSION_KEYS = { count: 185_862, height: 18 };
/** A generous limit: SP1's recursion tables have only a few hundred columns in total. */
const COLUMNS_MAX = 10_000;
/** The offsets of fields within `RecursionPublicValues`. */
const PUBLIC_VALUE_OFFSETS = { values_digest: 32, program: 136, is_complete: 168, exit_code: 170, end: 187 };

const NOT_A_PROOF = `the file is not a compressed proof in the SP1 SDK's format for ${VERSION}`;
/** How many bytes at the end of a file can hold its version. */
const TRAILER_BYTES = 80;

const malformed = (detail: string): Malformed => new DamagedFile(`${NOT_A_PROOF}: ${detail}`);
const fromWrongProver = (detail: string): Malformed => new WrongProver(`${NOT_A_PROOF}: ${detail}`);

/**
 * Reads the version from the end of a file. Each version and mode has its own layout, so we can't get there by
 * parsing, but all of them end with the length-prefixed version and, in newer SDKs, an empty `tee_proof`.
 */
function trailingVersion(file: Uint8Array): string | undefined {
  const trailer = String.fromCharCode(...file.subarray(-TRAILER_BYTES));
  const [, length = "", version] = /(.)\0{7}(v\d+\.\d+\.\d+[\w.-]*)\0?$/s.exec(trailer) ?? [];
  return length.charCodeAt(0) === version?.length ? version : undefined;
}

class Reader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  require(holds: boolean, what: string): void {
    if (!holds) throw malformed(`${what}, before byte ${this.at}`);
  }

  /** Advances by `length` bytes, and returns the offset at which they start. */
  #advance(length: number): number {
    if (length > this.#bytes.length - this.at) throw malformed("it is truncated");
    this.at += length;
    return this.at - length;
  }

  u32(): number {
    return this.#view.getUint32(this.#advance(4), true);
  }

  /** Reads a 64-bit size. It must fit in 32 bits, because the verifier is a 32-bit program. */
  usize(): number {
    const low = this.u32();
    this.require(this.u32() === 0, "a size is too large");
    return low;
  }

  element(): number {
    const value = this.u32();
    this.require(value < KOALA_BEAR, "a number is outside the field");
    return value;
  }

  isSome(): boolean {
    const tag = this.#view.getUint8(this.#advance(1));
    this.require(tag <= 1, "an option has an unknown tag");
    return tag === 1;
  }

  bytes(): Uint8Array {
    return this.#bytes.subarray(this.#advance(this.usize()), this.at);
  }

  name(): string {
    const bytes = this.bytes();
    this.require(
      bytes.length <= 64 && bytes.every((byte) => byte > 32 && byte < 127),
      "a name is not plain text",
    );
    return String.fromCharCode(...bytes);
  }
}

/** Consumes one value. Every value takes at least one byte, so the file size bounds every loop. */
type Type = (reader: Reader) => unknown;

const struct =
  (fields: Readonly<Record<string, Type>>): Type =>
  (reader) => {
    for (const field of Object.values(fields)) field(reader);
  };

const array =
  (item: Type, length: number): Type =>
  (reader) => {
    for (let i = 0; i < length; i++) item(reader);
  };

/** Consumes a length-prefixed list, and returns its length. */
const list = (item: Type) => (reader: Reader) => {
  const length = reader.usize();
  array(item, length)(reader);
  return length;
};

const map =
  (value: Type): Type =>
  (reader) => {
    let last = "";
    list(() => {
      const key = reader.name();
      reader.require(key > last, "a map's keys are not in order");
      last = key;
      value(reader);
    })(reader);
  };

/**
 * Consumes a tensor and checks its dimensions. The verifier trusts them, and would read out of bounds if
 * there were too few items (GHSA-p7v2-jjv3-8p8f).
 */
const tensor =
  (item: Type, rank: number): Type =>
  (reader) => {
    const length = list(item)(reader);
    let product = 1;
    const dimensions = list(() => (product *= reader.usize()))(reader);
    reader.require(
      dimensions === rank && product === length,
      "a tensor's size does not match its dimensions",
    );
  };

const usize: Type = (reader) => reader.usize();
const element: Type = (reader) => reader.element();
const extension = array(element, 4);
const digest = array(element, 8);
const point = list(extension);
const mleEval = tensor(extension, 1);

const sumcheckProof = struct({
  univariate_polys: list(list(extension)),
  claimed_sum: extension,
  point,
  eval: extension,
});

const logupGkrProof = struct({
  numerator: tensor(extension, 2),
  denominator: tensor(extension, 2),
  round_proofs: list(struct({ fractions: array(extension, 4), sumcheck_proof: sumcheckProof })),
  point,
  chip_openings: map(struct({ main: mleEval, preprocessed: (reader) => reader.isSome() && mleEval(reader) })),
  witness: element,
});

const merkleOpening = struct({
  values: tensor(element, 2),
  merkle_root: digest,
  log_tensor_height: usize,
  width: usize,
  paths: tensor(digest, 2),
});

const basefoldProof = struct({
  univariate_messages: list(array(extension, 2)),
  fri_commitments: list(digest),
  component_openings: list(merkleOpening),
  query_phase_openings: list(merkleOpening),
  final_poly: extension,
  pow_witness: element,
  batch_grinding_witness: element,
});

/**
 * Limits the total number of columns. The verifier allocates memory for each column before checking the
 * count, and if it traps, that memory lingers until it is garbage collected.
 */
const tableSizes: Type = (reader) => {
  let columns = 0;
  list(list(struct({ rows: usize, columns: () => (columns += reader.usize()) })))(reader);
  reader.require(columns <= COLUMNS_MAX, "the tables have too many columns");
};

const jaggedPcsProof = struct({
  basefold_proof: basefoldProof,
  batch_evaluations: list(mleEval),
  sumcheck_proof: sumcheckProof,
  jagged_eval_proof: sumcheckProof,
  row_counts_and_column_counts: tableSizes,
  merkle_tree_commitments: list(digest),
  expected_eval: extension,
  max_log_row_count: usize,
  log_m: usize,
});

const machineVerifyingKey = struct({
  pc_start: array(element, 3),
  initial_global_cumulative_sum: array(element, 14),
  preprocessed_commit: digest,
  enable_untrusted_programs: element,
});

/** The fields of a `ShardProof` that follow its public values. */
const restOfShardProof = struct({
  main_commitment: digest,
  logup_gkr_proof: logupGkrProof,
  zerocheck_proof: sumcheckProof,
  opened_values: map(struct({ preprocessed: list(extension), main: list(extension), degree: list(element) })),
  evaluation_proof: jaggedPcsProof,
});

/** The claims in a proof file. None of them can be trusted until the verifier has accepted `proof`. */
export interface ProofFile {
  /** The serialized `SP1Proof`. All the other fields except `public_values` were read from it. */
  readonly proof: Uint8Array;
  /** The digest of the program's key. */
  readonly program: readonly number[];
  /** Whether the proof covers the whole execution. */
  readonly is_complete: boolean;
  readonly exit_code: number;
  /** The hash of the public values, with one byte in each field element. */
  readonly values_digest: readonly number[];
  readonly public_values: Uint8Array;
}

/** Parses a proof file without verifying it. Throws `Malformed` if the format is invalid. */
export function readProofFile(file: Uint8Array): ProofFile {
  const reader = new Reader(file);
  const kind = KINDS[reader.u32()];
  if (kind === undefined) throw malformed("its header is not recognized");
  const writtenBy = trailingVersion(file);
  // A file of zeros has the header of a core proof, but no version.
  if (kind !== "compressed") throw (writtenBy ? fromWrongProver : malformed)(`it looks like a ${kind} proof`);
  if (writtenBy !== undefined && writtenBy !== VERSION) throw fromWrongProver(`it is for ${writtenBy}`);
  machineVerifyingKey(reader);
  reader.require(
    reader.usize() === PUBLIC_VALUE_OFFSETS.end,
    "the recursion proof has the wrong number of public values",
  );
  const stated = Array.from({ length: PUBLIC_VALUE_OFFSETS.end }, () => reader.element());
  restOfShardProof(reader);
  const isLeaf = reader.usize() < RECURSION_KEYS.count && list(digest)(reader) === RECURSION_KEYS.height;
  reader.require(isLeaf, "the recursion program is not one of SP1's");
  const proof = file.subarray(0, reader.at);

  const publicValues = reader.bytes();
  const version = reader.name();
  if (version !== VERSION) throw malformed(`it is for ${version}`);
  if (reader.isSome()) throw fromWrongProver("it has a tee_proof");
  const extra = file.length - reader.at;
  if (extra > 0) throw malformed(`it has ${extra} trailing ${extra === 1 ? "byte" : "bytes"}`);
  if (publicValues.length > PUBLIC_VALUES_BYTES_MAX)
    throw new Malformed(`the public values are longer than ${PUBLIC_VALUES_BYTES_MAX} bytes`);
  return {
    proof,
    program: stated.slice(PUBLIC_VALUE_OFFSETS.program, PUBLIC_VALUE_OFFSETS.program + 8),
    is_complete: stated[PUBLIC_VALUE_OFFSETS.is_complete] === 1,
    exit_code: Number(stated[PUBLIC_VALUE_OFFSETS.exit_code]),
    values_digest: stated.slice(PUBLIC_VALUE_OFFSETS.values_digest, PUBLIC_VALUE_OFFSETS.values_digest + 32),
    public_values: publicValues,
  };
}
