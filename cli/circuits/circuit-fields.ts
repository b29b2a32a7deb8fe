/** Renders `circuits show` for a pipe. Scripts may parse these rows, so their names and values must not change. */
import { proofSystemOf } from "../../src/api/circuit-text.ts";
import type { CircuitResponse, CircuitView, RegisteredCircuit } from "../../src/api/circuits.ts";
import { declarationOf } from "../../src/proofs/inputs/input-list.ts";
import { fileSize } from "../../src/util/bytes.ts";
import { table } from "../terminal/output.ts";
import { signalOrigin } from "./circuit-view.ts";

export function sourceOf(circuit: CircuitView): string {
  const retired = circuit.source === "registered" && circuit.retired;
  return (retired ? "retired" : circuit.source) + (circuit.paused ? ", paused" : "");
}

/** Unrecognized fields of a proof system are passed through unchanged. */
function fieldsOf(circuit: CircuitResponse): Readonly<Record<string, unknown>> {
  const { verifying_key: _, request_id: _r, paused: _p, ...shown } = circuit;
  const source = sourceOf(circuit);
  if (shown.source === "built-in") {
    const { statement, input_schema, ...rest } = shown;
    const signals = statement.map(({ name, meaning }) => `${name}: ${meaning}`);
    return { ...rest, source, signals, example: (input_schema as { readonly examples?: unknown }).examples };
  }
  const { retired: _t, ...rest } = shown as RegisteredCircuit;
  const artifacts = Object.entries(rest.artifacts ?? {}).map(
    ([name, { bytes, sha256, url }]) => `${name}: ${fileSize(bytes)}, sha256 ${sha256}, ${url}`,
  );
  return {
    ...rest,
    source,
    signals: rest.signals?.map(signalOrigin),
    inputs: rest.inputs?.map(declarationOf),
    artifacts,
  };
}

/** Each item of an array gets its own row. */
export function fieldTable(circuit: CircuitResponse): string {
  const fields = { name: circuit.name, ...fieldsOf(circuit), protocol: proofSystemOf(circuit) };
  const rows = Object.entries(fields).flatMap(([field, values]) =>
    [values ?? []]
      .flat()
      .map((value, nth) => [
        nth === 0 ? field : "",
        typeof value === "string" ? value : JSON.stringify(value),
      ]),
  );
  return table(rows);
}
