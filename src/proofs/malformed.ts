// Code in this folder throws `Malformed`, and the functions that others call return it as a value.

import type { Steps } from "./steps.ts";

/** Why something is not a valid key, point or proof. */
export class Malformed extends Error {
  override readonly name = "Malformed";
}

export type Judged<Output> =
  | ({ readonly valid: true } & Output)
  | { readonly valid: false; readonly reason: string };

export function* judged<Output extends object>(steps: Steps<Output>): Steps<Judged<Output>> {
  try {
    return { valid: true, ...(yield* steps) };
  } catch (error) {
    if (error instanceof Malformed) return { valid: false, reason: error.message };
    throw error;
  }
}
