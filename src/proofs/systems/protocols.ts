// The protocols that depend only on curve arithmetic, which are the ones that browsers can verify.

import type { BrowserSystemName } from "./catalog.ts";
import type { Protocol } from "./circom/protocol.ts";
import { fflonk } from "./fflonk/protocol.ts";
import { gnarkPlonk } from "./gnark-plonk/protocol.ts";
import { groth16 } from "./groth16/protocol.ts";
import { plonk } from "./plonk/protocol.ts";

export const protocols: { readonly [Name in BrowserSystemName]: Protocol<Name> } = {
  groth16,
  plonk,
  fflonk,
  "gnark-plonk": gnarkPlonk,
};

export function protocolNamed(name: unknown): Protocol<BrowserSystemName> | undefined {
  return Object.values(protocols).find((protocol) => protocol.name === name);
}
