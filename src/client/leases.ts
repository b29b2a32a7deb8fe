/** Reads answers that have leases. `input` has the numbers of JavaScript, so an input that loses digits by that also comes as text. */
import type { LeaseOffer } from "../api/workers.ts";
import { hasExactNumbers, losesDigits, withExactNumbers, writeExactJson } from "../proofs/exact-numbers.ts";
import { contentOf } from "./answers.ts";

export interface Lease extends LeaseOffer {
  /** The input as JSON text with all digits. Present only if a number of `input` has lost some. */
  readonly input_json?: string;
}

export type WithLeases<Answer> = Omit<Answer, "leases"> & { leases: Lease[] };

export async function withLeases<Answer>(response: Response): Promise<WithLeases<Answer>> {
  const body = (await contentOf(response)) as { readonly text: string; readonly value: WithLeases<Answer> };
  const exact = withExactNumbers(body, losesDigits) as WithLeases<Answer>;
  if (exact === body.value) return exact;
  const leases = body.value.leases.map((lease, at) => {
    const input = exact.leases[at]?.input;
    return hasExactNumbers(input) ? { ...lease, input_json: writeExactJson(input) } : lease;
  });
  return { ...body.value, leases };
}
