/**
 * Parses responses that contain leases. If converting an input to JavaScript numbers loses precision, we also
 * provide it as JSON text.
 */
import type { LeaseOffer } from "../api/workers.ts";
import { hasExactNumbers, losesDigits, withExactNumbers, writeExactJson } from "../util/exact-numbers.ts";
import { readContent } from "./responses.ts";

export interface Lease extends LeaseOffer {
  /** The input as JSON text, with full precision. Present only if a number in `input` had to be rounded. */
  readonly input_json?: string;
}

export type WithLeases<Body> = Omit<Body, "leases"> & { leases: Lease[] };

export async function withLeases<Body>(response: Response): Promise<WithLeases<Body>> {
  const body = (await readContent(response)) as { readonly text: string; readonly value: WithLeases<Body> };
  const exact = withExactNumbers(body, losesDigits) as WithLeases<Body>;
  if (exact === body.value) return exact;
  const leases = body.value.leases.map((lease, at) => {
    const input = exact.leases[at]?.input;
    return hasExactNumbers(input) ? { ...lease, input_json: writeExactJson(input) } : lease;
  });
  return { ...body.value, leases };
}
