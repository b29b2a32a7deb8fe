/** Describes a proof's public signals, and whether the browser can verify it. */
import type { CircuitResponse } from "../../../api/circuits.ts";
import { factsOf } from "../../../proofs/systems/catalog.ts";

export interface Signal {
  readonly name: string;
  readonly meaning: string;
  /** Whether this is the context signal, which binds a proof to its task. */
  readonly isContext: boolean;
}

type Circuit = Pick<CircuitResponse, "source"> & Partial<CircuitResponse>;

const BY_PROVER = "Determined by the prover.";

const sources: Readonly<Record<string, string>> = {
  input: "From the task's input.",
  context: "Binds the proof to this task.",
};

/** Returns the public signals in order, expanding arrays into their elements. */
export function signalsOf(circuit: Circuit): readonly Signal[] {
  if (circuit.source === "built-in")
    return (circuit.statement ?? []).map(({ name, meaning }) => ({
      name,
      meaning,
      isContext: name === "context",
    }));
  return (circuit.signals ?? []).flatMap(({ name, from, equals, count }) => {
    const meaning = equals === undefined ? (sources[from ?? ""] ?? BY_PROVER) : "Always has this value.";
    return Array.from({ length: count }, (_, i) => ({
      name: count === 1 ? name : `${name}[${i}]`,
      meaning,
      isContext: from === "context",
    }));
  });
}

/** Describes a signal of one task. A signal that the prover determines has a value early only if it is expected. */
export function meaningIn(
  { meaning }: Pick<Signal, "meaning">,
  value: string | null,
  isProved: boolean,
): string {
  return meaning === BY_PROVER && value !== null && !isProved
    ? "Expected by the submitter. A proof with another value is rejected."
    : meaning;
}

/** Explains why the browser can't verify this circuit's proofs, or returns undefined if it can. */
export function uncheckable({ source, verifying_key, ...circuit }: Circuit): string | undefined {
  const system = source === "registered" && "system" in circuit ? factsOf(circuit.system) : undefined;
  if (system !== undefined && !system.in_browser && system.states !== "nothing")
    return `The server verified this ${system.title} proof before accepting it, but this page can't. To check it independently, use the ${system.title} verifier.`;
  if (verifying_key !== undefined && verifying_key !== null) return undefined;
  return "This circuit has no verifying key, so its proofs cannot be checked.";
}

export interface Forgery {
  readonly public_inputs: readonly string[];
  readonly from: string;
  readonly to: string;
}

/** Changes the last digit of the first signal. Returns undefined if there are no signals. */
export function forge(publicInputs: readonly string[]): Forgery | undefined {
  const [first, ...others] = publicInputs;
  if (first === undefined) return undefined;
  const from = first.slice(-1);
  // Decrement the digit if possible, so that the value stays below the field modulus.
  const to = from === "0" ? "1" : String(Number(from) - 1);
  return { public_inputs: [first.slice(0, -1) + to, ...others], from, to };
}
