// What a sealed task may have in the clear: public signals, and nothing else. The command line checks it before it sends a task, and
// the router before it stores one.

import { checkClearSignals, NOT_PUBLIC, type PublicSignals } from "./clear-signals.ts";
import type { Abi } from "./noir/abi.ts";
import { refuseSecretFields } from "./noir/values.ts";

/** The parts of a definition that say what is public. Programs of zkVMs and external circuits have neither. */
export interface PublicParts {
  readonly signals?: PublicSignals | undefined;
  readonly abi?: Abi | undefined;
}

/** @throws {InvalidField} */
export function checkClearInput({ signals = [], abi }: PublicParts, input: object): void {
  if (abi === undefined) checkClearSignals(signals, input);
  else refuseSecretFields(abi, input, NOT_PUBLIC);
}
