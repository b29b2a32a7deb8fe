// Checks that the cleartext input of a sealed task contains only public signals. The CLI runs this check
// before sending a task, and the router runs it again before storing one.

import { checkClearSignals, NOT_PUBLIC, type PublicSignals } from "./clear-signals.ts";
import type { Abi } from "./noir/abi.ts";
import { refuseSecretFields } from "./noir/values.ts";

/**
 * The fields of a definition that declare which inputs are public. Both are omitted for zkVM programs and
 * external circuits.
 */
export interface PublicParts {
  readonly signals?: PublicSignals | undefined;
  readonly abi?: Abi | undefined;
}

/** Throws `InvalidField` if `input` contains anything that isn't public. */
export function checkClearInput({ signals = [], abi }: PublicParts, input: object): void {
  if (abi === undefined) checkClearSignals(signals, input);
  else refuseSecretFields(abi, input, NOT_PUBLIC);
}
