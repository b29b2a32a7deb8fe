// The names and traits of the proof systems. This file has no imports, which keeps the dashboard's bundle
// small.

/**
 * The traits of a proof system. Each one is required and controls a single thing, so a new system can't
 * inherit behavior by accident.
 */
export interface SystemFacts {
  readonly title: string;
  /**
   * The format of a task's input:
   * - "signals": named integers. A task file called `input` can supply more of them.
   * - "json-or-file": any object, or a file referenced by URL.
   * - "json": an object that is passed to the prover unchanged.
   */
  readonly input: "signals" | "json-or-file" | "json";
  /**
   * What a valid proof attests to:
   * - "signals": the numbers listed in the definition's `signals`, which the prover submits alongside the
   *   proof.
   * - "public-values": bytes that are embedded in the proof.
   * - "nothing": the result is a file that Troika doesn't verify.
   */
  readonly states: "signals" | "public-values" | "nothing";
  /** How a prover delivers its result: as a JSON object in the completion request, or as an uploaded file. */
  readonly result: "json" | "file";
  /**
   * The artifacts that a pool needs to prove a circuit without an external command, or false if a command is
   * always required.
   */
  readonly proved_with: readonly string[] | false;
  /**
   * Whether the dashboard can verify this system's proofs in the browser. If so, the system needs an entry in
   * `protocols.ts`.
   */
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

/**
 * Whether these artifacts let a pool prove the circuit without an external command. A witness-only circuit
 * doesn't need the `wasm` witness calculator.
 */
export function isProvedByPool(name: string, artifacts: object, witnessOnly = false): boolean {
  const needed = factsOf(name)?.proved_with ?? false;
  return (
    needed !== false &&
    needed.every((artifact) => artifact in artifacts || (witnessOnly && artifact === "wasm"))
  );
}

/**
 * Looks up a proof system's traits. Returns undefined for an unknown system, such as one added in a later
 * release.
 */
export function factsOf(name: SystemName): SystemFacts;
export function factsOf(name: string | undefined): SystemFacts | undefined;
export function factsOf(name: string | undefined): SystemFacts | undefined {
  return Object.entries(catalog).find(([known]) => known === name)?.[1];
}
