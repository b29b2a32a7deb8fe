// A thread's WebAssembly code and memory for PLONK. Their size doesn't depend on the circuit.
//
// The code operates on "registers", which are vectors of four field elements in WebAssembly memory.
// Polynomials are arrays of such vectors, and live outside that memory. That lets all threads read a key's
// polynomials, and lets the garbage collector free a proof's. All elements are in Montgomery form.
// common/field.ts defines an element's weight, and limits the total weight of a multiplication to 88.

import { bn254 } from "@noble/curves/bn254.js";
import { Field, R } from "../common/field.ts";
import { instantiate, plus } from "../common/generator.ts";
import { LANES, LIMB_BITS, LIMBS, limbsOf, range, VECTOR_BYTES, writeVector } from "../common/limbs.ts";
import { GATES_MAX } from "../common/limits.ts";
import { log2 } from "../common/roots.ts";

export const VECTOR_DOUBLES = VECTOR_BYTES / 8;
/** The FFT works on at most this many vectors at a time. */
const LINE_MAX = 2 ** Math.ceil(log2(GATES_MAX) / 2);
const REGISTERS_MAX = 32;

const { Fr } = bn254.fields;
const R_INVERSE = Fr.inv(Fr.create(R));

/** One value for all four lanes, or the value of each lane. */
export type Lanes = bigint | ((lane: number) => bigint);

function createWorkspace() {
  const field = new Field(Fr.ORDER);
  const { generator } = field;
  generator.define("times", (out, a, b) => field.multiply(out, [[a, b]]));
  generator.define("two products", (out, a, b, c, d) =>
    field.multiply(out, [
      [a, b],
      [c, d],
    ]),
  );
  generator.define("plus", (out, a, b) => field.add(out, a, b));
  generator.define("minus", (out, a, b) => field.subtract(out, a, b));
  generator.define("turn", (out, a) => field.rotate(out, a));
  generator.define("butterflies", (first, distance, twiddle) =>
    generator.loop(first, plus(first, distance), VECTOR_BYTES, (x) =>
      field.butterfly(x, generator.keepAddress(plus(x, distance)), twiddle),
    ),
  );
  const addresses = {
    one: field.constant(R),
    /** Multiplying by this takes an element out of Montgomery form. */
    to_plain: field.constant(1n),
    /** Multiplying by this takes an element into Montgomery form. */
    from_plain: field.constant(R * R),
    /** Multiplying by this converts from the Montgomery form of key files, which is x·2^256. */
    from_file: field.constant(R << 8n),
    first_register: field.reserve(REGISTERS_MAX),
    fft: {
      line: field.reserve(LINE_MAX),
      twiddles: field.reserve(LINE_MAX),
      roots: field.reserve(LINE_MAX / 2),
      shift: field.reserve(),
      step: field.reserve(),
      factor: field.reserve(),
      power: field.reserve(),
    },
  };
  const { doubles, routine } = instantiate(field.compile());
  return {
    ...addresses,
    doubles,
    modulus: field.limbs,
    multiply: routine("times"),
    /** out = a·b + c·d */
    multiplyTwo: routine("two products"),
    add: routine("plus"),
    subtract: routine("minus"),
    /** Lane i of the result is lane (i + 1) mod 4 of the argument. */
    rotate: routine("turn"),
    butterflies: routine("butterflies"),
  };
}

let created: ReturnType<typeof createWorkspace> | undefined;

export function workspace(): ReturnType<typeof createWorkspace> {
  created ??= createWorkspace();
  return created;
}

/** Sets a register's lanes, converting to Montgomery form. The values don't need to be reduced. */
export function setRegister(register: number, value: Lanes): void {
  const valueIn = typeof value === "bigint" ? () => value : value;
  writeVector(workspace().doubles, register, (lane) => Fr.create(valueIn(lane) * R));
}

/**
 * Allocates registers with these initial values, and returns their addresses. They are valid until the next
 * call, which reuses them.
 */
export function registers<Name extends string>(values: Record<Name, Lanes>): Record<Name, number> {
  const entries = Object.entries<Lanes>(values).map(([name, value], i) => {
    if (i === REGISTERS_MAX) throw new Error(`more than ${REGISTERS_MAX} registers are needed`);
    const register = workspace().first_register + i * VECTOR_BYTES;
    setRegister(register, value);
    return [name, register];
  });
  return Object.fromEntries(entries);
}

/** Copies one vector. `toAt` and `fromAt` count doubles. */
function copyVector(to: Float64Array, toAt: number, from: Float64Array, fromAt: number): void {
  for (let i = 0; i < VECTOR_DOUBLES; i += LANES) {
    to[toAt + i] = from[fromAt + i] ?? 0;
    to[toAt + i + 1] = from[fromAt + i + 1] ?? 0;
    to[toAt + i + 2] = from[fromAt + i + 2] ?? 0;
    to[toAt + i + 3] = from[fromAt + i + 3] ?? 0;
  }
}

/** Copies vector `index` of an array into a register, and returns the register. */
export function load(register: number, vectors: Float64Array, index: number): number {
  copyVector(workspace().doubles, register >> 3, vectors, index * VECTOR_DOUBLES);
  return register;
}

export function store(vectors: Float64Array, index: number, register: number): void {
  copyVector(vectors, index * VECTOR_DOUBLES, workspace().doubles, register >> 3);
}

/** Copies one element between lanes. `toAt` and `fromAt` are the indexes of its lowest limb. */
export function copyElement(to: Float64Array, toAt: number, from: Float64Array, fromAt: number): void {
  for (let i = 0; i < VECTOR_DOUBLES; i += LANES) to[toAt + i] = from[fromAt + i] ?? 0;
}

/** Copies one element into all lanes of a register, and returns the register. */
export function broadcast(register: number, from: Float64Array, fromAt: number): number {
  const { doubles } = workspace();
  for (let i = 0, at = register >> 3; i < VECTOR_DOUBLES; i += LANES, at += LANES) {
    const limb = from[fromAt + i] ?? 0;
    doubles[at] = doubles[at + 1] = doubles[at + 2] = doubles[at + 3] = limb;
  }
  return register;
}

/** Returns the element whose lowest limb has the index `at`. */
export function readElement(from: Float64Array, at: number): bigint {
  const limbs = range(LIMBS).map((i) => BigInt(from[at + LANES * i] ?? 0) << BigInt(LIMB_BITS * i));
  return Fr.create(limbs.reduce((sum, limb) => sum + limb) * R_INVERSE);
}

export function writeElement(to: Float64Array, at: number, value: bigint): void {
  for (const [i, limb] of limbsOf(Fr.create(value * R)).entries()) to[at + LANES * i] = limb;
}

export function readLanes(register: number): bigint[] {
  return range(LANES).map((lane) => readElement(workspace().doubles, (register >> 3) + lane));
}
