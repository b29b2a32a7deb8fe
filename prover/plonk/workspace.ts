// A thread's WebAssembly code and memory for PLONK on one curve. Their size doesn't depend on the circuit.
//
// The code operates on "registers", which are vectors of four field elements in WebAssembly memory.
// Polynomials are arrays of such vectors, and live outside that memory. That lets all threads read a key's
// polynomials, and lets the garbage collector free a proof's. All elements are in Montgomery form.
// common/bounds.ts defines an element's weight.

import { CURVES, perCurve } from "../common/curve-parameters.ts";
import { Field } from "../common/field.ts";
import { instantiate } from "../common/generator.ts";
import {
  LANES,
  LIMB_BITS,
  limbsOf,
  SCALAR_R as R,
  range,
  SCALAR_FORMAT,
  SCALAR_LIMBS,
  SCALAR_VECTOR_BYTES,
  writeVector,
} from "../common/limbs.ts";
import { GATES_MAX } from "../common/limits.ts";
import { defineLineFft, LineFft } from "../common/line-fft.ts";
import { log2 } from "../common/roots.ts";
import type { CurveName } from "../files/binary-files.ts";

export const VECTOR_DOUBLES = SCALAR_VECTOR_BYTES / 8;
/** The FFT works on at most this many vectors at a time. */
const LINE_MAX = 2 ** Math.ceil(log2(GATES_MAX) / 2);
const REGISTERS_MAX = 32;
/**
 * The largest weight of any multiplication. It occurs at the end of an FFT, whose input has a weight of at
 * most 3, and whose rounds add 1 each.
 */
export const WEIGHT_MAX: number = 3 + log2(GATES_MAX);

/** One value for all four lanes, or the value of each lane. */
export type Lanes = bigint | ((lane: number) => bigint);

function compileRoutines(curve: CurveName) {
  const field = new Field(CURVES[curve].Fr.ORDER, SCALAR_FORMAT);
  // An addition of the key (wires.ts) has two products of numbers from files.
  field.assertPackable(Math.max(WEIGHT_MAX, 2 * field.bounds.file ** 2));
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
  const addresses = {
    one: field.constant(R),
    /** Multiplying by this takes an element out of Montgomery form. */
    to_plain: field.constant(1n),
    /** Multiplying by this takes an element into Montgomery form. */
    from_plain: field.constant(R * R),
    /** Multiplying by this converts from the Montgomery form of key files, which is x·2^256. */
    from_file: field.constant(SCALAR_FORMAT.fromFile),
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
  const scratch = defineLineFft(field);
  const instance = instantiate(field.compile());
  const { doubles, routine } = instance;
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
    lineFft: new LineFft(curve, instance, scratch),
  };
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

/** Copies one element between lanes. `toAt` and `fromAt` are the indexes of its lowest limb. */
export function copyElement(to: Float64Array, toAt: number, from: Float64Array, fromAt: number): void {
  for (let i = 0; i < VECTOR_DOUBLES; i += LANES) to[toAt + i] = from[fromAt + i] ?? 0;
}

function createWorkspace(curve: CurveName) {
  const routines = compileRoutines(curve);
  const { doubles, first_register } = routines;
  const { Fr } = CURVES[curve];
  const rInverse = Fr.inv(Fr.create(R));

  /** Sets a register's lanes, converting to Montgomery form. The values don't need to be reduced. */
  function setRegister(register: number, value: Lanes): void {
    const valueIn = typeof value === "bigint" ? () => value : value;
    writeVector(doubles, register, (lane) => Fr.create(valueIn(lane) * R));
  }

  /**
   * Allocates registers with these initial values, and returns their addresses. They are valid until the next
   * call, which reuses them.
   */
  function registers<Name extends string>(values: Record<Name, Lanes>): Record<Name, number> {
    const entries = Object.entries<Lanes>(values).map(([name, value], i) => {
      if (i === REGISTERS_MAX) throw new Error(`more than ${REGISTERS_MAX} registers are needed`);
      const register = first_register + i * SCALAR_VECTOR_BYTES;
      setRegister(register, value);
      return [name, register];
    });
    return Object.fromEntries(entries);
  }

  /** Copies vector `index` of an array into a register, and returns the register. */
  function load(register: number, vectors: Float64Array, index: number): number {
    copyVector(doubles, register >> 3, vectors, index * VECTOR_DOUBLES);
    return register;
  }

  function store(vectors: Float64Array, index: number, register: number): void {
    copyVector(vectors, index * VECTOR_DOUBLES, doubles, register >> 3);
  }

  /** Copies one element into all lanes of a register, and returns the register. */
  function broadcast(register: number, from: Float64Array, fromAt: number): number {
    for (let i = 0, at = register >> 3; i < VECTOR_DOUBLES; i += LANES, at += LANES) {
      const limb = from[fromAt + i] ?? 0;
      doubles[at] = doubles[at + 1] = doubles[at + 2] = doubles[at + 3] = limb;
    }
    return register;
  }

  /** Returns the element whose lowest limb has the index `at`. */
  function readElement(from: Float64Array, at: number): bigint {
    const limbs = range(SCALAR_LIMBS).map((i) => BigInt(from[at + LANES * i] ?? 0) << BigInt(LIMB_BITS * i));
    return Fr.create(limbs.reduce((sum, limb) => sum + limb) * rInverse);
  }

  function writeElement(to: Float64Array, at: number, value: bigint): void {
    for (const [i, limb] of limbsOf(Fr.create(value * R), SCALAR_LIMBS).entries()) to[at + LANES * i] = limb;
  }

  function readLanes(register: number): bigint[] {
    return range(LANES).map((lane) => readElement(doubles, (register >> 3) + lane));
  }

  const transfers = { setRegister, registers, load, store, broadcast, readElement, writeElement, readLanes };
  return { curve, Fr, ...routines, ...transfers };
}

export type Workspace = ReturnType<typeof createWorkspace>;

export const workspaceOf: (curve: CurveName) => Workspace = perCurve(createWorkspace);
