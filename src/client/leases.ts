/** Parses responses that contain leases, without rounding the numbers in their inputs. */
import type { LeaseOffer } from "../api/workers.ts";
import {
  exceedsDouble,
  hasExactNumbers,
  needsText,
  withExactNumbers,
  writeExactJson,
} from "../util/exact-numbers.ts";
import { readContent } from "./responses.ts";

/** In `input`, a number of 2^53 or more, or with more than 17 digits, is an `ExactNumber`. */
export interface Lease extends LeaseOffer {
  /** The input as JSON text. Present only if it has an `ExactNumber`, or `JSON.parse` would change a number. */
  readonly input_json?: string;
}

export type WithLeases<Body> = Omit<Body, "leases"> & { leases: Lease[] };

export async function withLeases<Body>(response: Response): Promise<WithLeases<Body>> {
  const body = (await readContent(response)) as { readonly text: string; readonly value: WithLeases<Body> };
  const exact = withExactNumbers(body, needsText) as WithLeases<Body>;
  if (exact === body.value) return exact;
  const leases = body.value.leases.map((lease, at): Lease => {
    const input = exact.leases[at]?.input;
    if (!hasExactNumbers(input)) return lease;
    const text = writeExactJson(input);
    const unrounded = withExactNumbers({ value: lease.input, text }, exceedsDouble) as Lease["input"];
    return { ...lease, input: unrounded, input_json: text };
  });
  return { ...body.value, leases };
}
