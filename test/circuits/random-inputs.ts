/** Generates random inputs for the test circuits, using every notation that circom accepts. */
import { FIELD_ORDER } from "../../src/proofs/encoding/field.ts";
import { rootOf } from "../../src/proofs/inputs/signal-input.ts";
import type { Random } from "../proofs/random.ts";

/** The shape of an input: the length of a plain signal, a bus, or an array of buses. */
type Shape = number | Bus | readonly Bus[];
interface Bus {
  readonly [field: string]: Shape;
}

const point = { y: 1, x: 1 };
export const SHAPES = {
  mul: { p: 1, s: 1 },
  shapes: { line: { ends: [point, point], colour: 2 }, hidden: [point, point], m: 4, one: 1, s: 1 },
  grid: { m: 4, unused: 1, s: 1, gone: 1 },
} as const satisfies Record<string, Bus>;

function literal({ pick, below, bigBelow }: Random, isPublic: boolean): unknown {
  const n = pick([
    0n,
    BigInt(below(10)),
    bigBelow(FIELD_ORDER),
    FIELD_ORDER - 1n,
    ...(isPublic ? [] : [FIELD_ORDER, bigBelow(2n ** 300n)]),
  ]);
  const negated = isPublic ? BigInt.asUintN(128, n) : n;
  const hex = n.toString(16);
  const texts = [
    `${n}`,
    `-${negated}`,
    `+${n}`,
    `00${n}`,
    ` ${n}\n`,
    `0x${hex}`,
    `0X00${hex.toUpperCase()}`,
    `0b${n.toString(2)}`,
    `0o${n.toString(8)}`,
  ];
  return pick([...texts, n, -negated, below(10), -1 - below(10), Number.MAX_SAFE_INTEGER, true, false]);
}

/**
 * Generates a random input. `flat` contains the same literals with each bus flattened to an array, because
 * snarkjs doesn't accept objects. Only the inputs that aren't in `publicInputs` can be outside the field.
 */
export function randomInput(
  inputs: Bus,
  publicInputs: readonly string[],
  random: Random,
): Readonly<Record<"input" | "flat", Record<string, unknown>>> {
  const grouped = (values: readonly unknown[]): unknown =>
    random.pick([values, values.length === 1 ? values[0] : [values.slice(0, 1), [values.slice(1)]]]);

  function spell(
    name: string,
    shape: Shape,
  ): { nested: unknown; dotted: [string, unknown][]; values: unknown[] } {
    if (typeof shape === "number") {
      const values = Array.from({ length: shape }, () =>
        literal(random, publicInputs.includes(rootOf(name))),
      );
      return { nested: grouped(values), dotted: [[name, grouped(values)]], values };
    }
    const list = Array.isArray(shape);
    const parts = Object.entries(shape).map(([key, part]) => ({
      key,
      ...spell(list ? `${name}[${key}]` : `${name}.${key}`, part),
    }));
    const shuffled = random.pick([parts, parts.toReversed()]);
    return {
      nested: list
        ? parts.map(({ nested }) => nested)
        : Object.fromEntries(shuffled.map(({ key, nested }) => [key, nested])),
      dotted: shuffled.flatMap(({ dotted }) => dotted),
      values: parts.flatMap(({ values }) => values),
    };
  }

  const input = {};
  const flat: Record<string, unknown> = {};
  for (const [name, shape] of Object.entries(inputs)) {
    const { nested, dotted, values } = spell(name, shape);
    Object.assign(
      input,
      random.pick([{ [name]: nested }, Object.fromEntries(dotted), { [name]: grouped(values) }]),
    );
    flat[name] = values;
  }
  return { input, flat };
}
