// The names and traits of the proof systems. It imports nothing, so that the dashboard's page stays small.

/** Every trait is required, and each answers one question, so a new system gets no behaviour by default. */
export interface SystemFacts {
  readonly title: string;
  /**
   * The form of a task's input. "signals": whole numbers by name, of which a task's file `input` may hold more.
   * "json-or-file": any object, or a file by its URL. "json": an object that reaches the prover as it is.
   */
  readonly input: "signals" | "json-or-file" | "json";
  /**
   * What a valid proof says. "signals": the numbers that the definition's `signals` name, which a prover hands in beside the
   * proof. "public-values": bytes that are part of the proof. "nothing": the result is a file that Troika does not verify.
   */
  readonly states: "signals" | "public-values" | "nothing";
  /** What a prover hands in: a JSON object in its completion, or a file that it has uploaded. */
  readonly result: "json" | "file";
  /** The artifacts with which a pool proves a circuit by itself. False where it always needs a command. */
  readonly proved_with: readonly string[] | false;
  /** Whether the dashboard verifies proofs itself. Such a system has an entry in `protocols.ts`. */
  readonly in_browser: boolean;
}

const CIRCOM = {
  input: "signals",
  states: "signals",
  result: "json",
  proved_with: ["wasm", "zkey"],
  in_browser: true,
} as const;
const ZKVM = {
  input: "json-or-file",
  states: "public-values",
  result: "json",
  proved_with: false,
  in_browser: false,
} as const;

const catalog = {
  groth16: { title: "Groth16", ...CIRCOM },
  plonk: { title: "PLONK", ...CIRCOM },
  fflonk: { title: "FFLONK", ...CIRCOM },
  "gnark-plonk": { title: "gnark PLONK", ...CIRCOM, proved_with: false },
  noir: {
    title: "Noir",
    input: "json",
    states: "signals",
    result: "json",
    proved_with: ["program"],
    in_browser: false,
  },
  sp1: { title: "SP1", ...ZKVM },
  "sp1-compressed": { title: "SP1 compressed", ...ZKVM, result: "file" },
  risc0: { title: "RISC Zero", ...ZKVM },
  external: {
    title: "External",
    input: "json",
    states: "nothing",
    result: "file",
    proved_with: false,
    in_browser: false,
  },
} as const satisfies Record<string, SystemFacts>;

export type SystemName = keyof typeof catalog;
export type BrowserSystemName = {
  [Name in SystemName]: (typeof catalog)[Name]["in_browser"] extends true ? Name : never;
}[SystemName];

export function isVerified(name: string | undefined): boolean {
  return factsOf(name)?.states !== "nothing";
}

export function hasResultFile(name: string | undefined): boolean {
  return factsOf(name)?.result === "file";
}

/** Whether a pool proves a circuit with these artifacts without a command. A witness-only circuit needs no calculator. */
export function isProvedByPool(name: string, artifacts: object, witness_only = false): boolean {
  const needed = factsOf(name)?.proved_with ?? false;
  return (
    needed !== false &&
    needed.every((artifact) => artifact in artifacts || (witness_only && artifact === "wasm"))
  );
}

/** Returns undefined for a system of a later version. */
export function factsOf(name: SystemName): SystemFacts;
export function factsOf(name: string | undefined): SystemFacts | undefined;
export function factsOf(name: string | undefined): SystemFacts | undefined {
  return Object.entries(catalog).find(([known]) => known === name)?.[1];
}
