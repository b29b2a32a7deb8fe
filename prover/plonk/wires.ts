// Computes the wires' values at each gate from the witness and the key.

import { laneAt, pack, SCALAR_WORDS, unpack } from "../common/limbs.ts";
import { ADDITION_WORDS, type ByWire, byWire, type PlonkKey } from "./key.ts";
import { type Column, cellOf, convert, emptyColumn } from "./polynomials.ts";
import { type Workspace, workspaceOf } from "./workspace.ts";

export interface WireValues {
  readonly wires: ByWire<Column>;
  /** The public signals at the first gates, followed by zeros. This is the negation of the paper's PI(X). */
  readonly inputs: Column;
}

/**
 * Returns the witness, followed by the signals that the key's additions define. None is in Montgomery form.
 */
function allSignals(workspace: Workspace, { additions }: PlonkKey, witness: Uint32Array): Uint32Array {
  const { doubles, multiply, multiplyTwo, from_file, modulus, registers } = workspace;
  const signals = new Uint32Array(witness.length + (additions.length / ADDITION_WORDS) * SCALAR_WORDS);
  // Signal 0 is the constant 1 in a witness, but we treat it as 0 here. The gates have their own constants,
  // and unused wires refer to signal 0.
  signals.set(witness.subarray(SCALAR_WORDS), SCALAR_WORDS);
  const { x, y, f, g } = registers({ x: 0n, y: 0n, f: 0n, g: 0n });
  // An addition can depend on the previous one, so we can use only one SIMD lane.
  for (let at = 0, to = witness.length; at < additions.length; at += ADDITION_WORDS, to += SCALAR_WORDS) {
    unpack(doubles, laneAt(x, 0), signals, SCALAR_WORDS * (additions[at] ?? 0));
    unpack(doubles, laneAt(y, 0), signals, SCALAR_WORDS * (additions[at + 1] ?? 0));
    unpack(doubles, laneAt(f, 0), additions, at + 2);
    unpack(doubles, laneAt(g, 0), additions, at + 2 + SCALAR_WORDS);
    multiplyTwo(x, x, f, y, g);
    multiply(x, x, from_file);
    pack(signals, to, doubles, laneAt(x, 0), modulus);
  }
  return signals;
}

export function wireValues(key: PlonkKey, witness: Uint32Array): WireValues {
  const { domain: n, verifying_key } = key.header;
  const workspace = workspaceOf(verifying_key.curve);
  const signals = allSignals(workspace, key, witness);
  function columnOf(indexes: Uint32Array): Column {
    const column = emptyColumn(n);
    for (let i = 0; i < indexes.length; i++)
      unpack(column, cellOf(column, i), signals, SCALAR_WORDS * (indexes[i] ?? 0));
    convert(workspace, column, workspace.from_plain);
    return column;
  }
  return {
    wires: byWire((k) => columnOf(key.wires[k])),
    inputs: columnOf(Uint32Array.from({ length: verifying_key.nPublic }, (_, i) => i + 1)),
  };
}
