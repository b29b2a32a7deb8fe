/** What the proof of a task states, and what a browser can check of it. */
import type { CircuitAnswer } from "../../../api/circuits.ts";
import { factsOf } from "../../../proofs/systems/catalog.ts";

export interface Signal {
  readonly name: string;
  readonly meaning: string;
  /** The signal binds a proof to its task. */
  readonly isContext: boolean;
}

type Circuit = Pick<CircuitAnswer, "source"> & Partial<CircuitAnswer>;

const sources: Readonly<Record<string, string>> = {
  input: "From the task's input.",
  context: "Binds the proof to this task.",
};

/** The public signals in their order, lists element by element. */
export function signalsOf(circuit: Circuit): readonly Signal[] {
  if (circuit.source === "built-in")
    return (circuit.statement ?? []).map(({ name, meaning }) => ({
      name,
      meaning,
      isContext: name === "context",
    }));
  return (circuit.signals ?? []).flatMap(({ name, from, equals, count }) => {
    const meaning =
      equals === undefined ? (sources[from ?? ""] ?? "Determined by the prover.") : "Always has this value.";
    return Array.from({ length: count }, (_, i) => ({
      name: count === 1 ? name : `${name}[${i}]`,
      meaning,
      isContext: from === "context",
    }));
  });
}

/** Why a browser cannot verify the proofs of this circuit; undefined where it can. */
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
export function forge(public_inputs: readonly string[]): Forgery | undefined {
  const [first, ...others] = public_inputs;
  if (first === undefined) return undefined;
  const from = first.slice(-1);
  // The digit becomes smaller where it can, so that the number stays below the field's order.
  const to = from === "0" ? "1" : String(Number(from) - 1);
  return { public_inputs: [first.slice(0, -1) + to, ...others], from, to };
}
