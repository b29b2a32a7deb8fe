// The names and kinds of the proof systems. It imports nothing, so that the dashboard's page stays small.

/** Public signals of one circuit, each element of a list counted. */
export const SIGNALS_MAX = 4_096;

export interface SystemFacts {
  readonly title: string;
  /**
   * A circuit has a verifying key and named signals, and takes numbers. A program runs in a zkVM, takes any input, and its
   * output is part of its proof. An external result is a file that Troika does not verify.
   */
  readonly kind: "circuit" | "program" | "external";
}

const catalog = {
  groth16: { title: "Groth16", kind: "circuit" },
  plonk: { title: "PLONK", kind: "circuit" },
  fflonk: { title: "FFLONK", kind: "circuit" },
  sp1: { title: "SP1", kind: "program" },
  risc0: { title: "RISC Zero", kind: "program" },
  external: { title: "External", kind: "external" },
} as const satisfies Record<string, SystemFacts>;

export type SystemName = keyof typeof catalog;
export type CircuitSystemName = {
  [Name in SystemName]: (typeof catalog)[Name]["kind"] extends "circuit" ? Name : never;
}[SystemName];

export function isVerified(name: string | undefined): boolean {
  return factsOf(name)?.kind !== "external";
}

/** Undefined for a system of a later version. */
export function factsOf(name: SystemName): SystemFacts;
export function factsOf(name: string | undefined): SystemFacts | undefined;
export function factsOf(name: string | undefined): SystemFacts | undefined {
  return Object.entries(catalog).find(([known]) => known === name)?.[1];
}
