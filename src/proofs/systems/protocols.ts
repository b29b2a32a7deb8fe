// The protocols of the systems of the kind "circuit". Browsers verify with these.

import type { CircuitSystemName } from "./catalog.ts";
import type { Protocol } from "./circom/protocol.ts";
import { fflonk } from "./fflonk/protocol.ts";
import { groth16 } from "./groth16/protocol.ts";
import { plonk } from "./plonk/protocol.ts";

export const protocols: { readonly [Name in CircuitSystemName]: Protocol<Name> } = { groth16, plonk, fflonk };

export function protocolNamed(name: unknown): Protocol<CircuitSystemName> | undefined {
  return Object.values(protocols).find((protocol) => protocol.name === name);
}
