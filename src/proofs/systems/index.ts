// The registry of proof systems.

import * as z from "zod";
import type { SystemName } from "./catalog.ts";
import { circuitSystem } from "./circom/system.ts";
import { external } from "./external/system.ts";
import { noir } from "./noir/system.ts";
import { protocols } from "./protocols.ts";
import { risc0 } from "./risc0/system.ts";
import { sp1 } from "./sp1/system.ts";
import { sp1Compressed } from "./sp1-compressed/system.ts";
import type { ProofSystem } from "./system.ts";

const systems = {
  groth16: circuitSystem(protocols.groth16),
  plonk: circuitSystem(protocols.plonk),
  fflonk: circuitSystem(protocols.fflonk),
  "gnark-plonk": circuitSystem(protocols["gnark-plonk"]),
  noir,
  sp1,
  "sp1-compressed": sp1Compressed,
  risc0,
  external,
} satisfies Record<SystemName, ProofSystem>;

type Schema = (typeof systems)[SystemName]["definition"];

/**
 * The schema for a definition. It validates only the shape, and `checkDefinition` runs the cryptographic
 * checks.
 */
export const circuitDefinition = z.discriminatedUnion(
  "system",
  Object.values(systems).map(({ definition }) => definition) as [Schema, ...Schema[]],
);
export type CircuitDefinition = z.output<typeof circuitDefinition>;

export function systemOf({ system }: CircuitDefinition): ProofSystem {
  return systems[system];
}

/**
 * Looks up a proof system. Returns undefined for an unknown name, such as a system added in a later release.
 */
export function systemNamed(name: string): ProofSystem | undefined {
  return Object.entries(systems).find(([known]) => known === name)?.[1];
}

/** The capabilities that a worker advertises if it can prove every system in this release. */
export const systemCapabilities: readonly string[] = Object.values(systems).flatMap(
  ({ capabilities }) => capabilities,
);
