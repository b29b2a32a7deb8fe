/** Finds the proofs that submissions would receive from the completed tasks with the same content. */
import { duplicateOf } from "../apply/tasks.ts";
import type { State } from "../state/state.ts";
import type { CachedProof, Query } from "../views.ts";

export function cachedProofs(
  state: State,
  { content_hashes, by }: Extract<Query, { readonly type: "cached-proofs" }>,
): readonly CachedProof[] {
  return content_hashes.flatMap((hash) => {
    const task = duplicateOf(state, { content_hash: hash }, by);
    if (task?.status !== "completed") return [];
    return { content_hash: hash, proof: task.proof, public_inputs: task.public_inputs };
  });
}
