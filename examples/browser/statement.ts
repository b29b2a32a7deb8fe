/** Relates a proof's public signals to the input that the visitor entered. */

export type Input = Readonly<Record<string, unknown>>;

export interface PublicValue {
  readonly name: string;
  readonly value: string;
  /** False for an output, which the prover determines. */
  readonly isFromInput: boolean;
}

/** Returns the name of the input or output that a signal belongs to: `p` for `p[0].x`. */
export const rootOf = (signal: string): string => signal.replace(/[.[].*/, "");

/** Finds a signal's value. Like circom, we accept an array or a bus as a flat list. */
function valueIn(input: Input, signal: string, signals: readonly string[]): unknown {
  const root = rootOf(signal);
  const flat: readonly unknown[] = [input[root]].flat(32);
  if (flat.every((value) => typeof value !== "object"))
    return input[signal] ?? flat[signals.filter((name) => rootOf(name) === root).indexOf(signal)];
  return signal.split(/[.[\]]+/).reduce<unknown>((part, key) => (key ? Object(part)[key] : part), input);
}

/**
 * Names a proof's public values, and throws unless those that the input specifies are equal to it. Without
 * this check, the server or the cluster could return a valid proof of some other statement.
 *
 * @param order The order of the scalar field, modulo which circom reads its inputs.
 */
export function checkStatement(
  signals: readonly string[],
  input: Input,
  values: readonly string[],
  order: bigint,
): readonly PublicValue[] {
  const given = new Set(Object.keys(input).map(rootOf));
  return signals.map((name, index) => {
    const value = values[index] ?? "";
    const isFromInput = given.has(rootOf(name));
    const asked = valueIn(input, name, signals) as string | undefined;
    if (isFromInput && (asked === undefined || (BigInt(asked) - BigInt(value)) % order !== 0n))
      throw new Error(`The proof is for a different value of ${name}.`);
    return { name, value, isFromInput };
  });
}
