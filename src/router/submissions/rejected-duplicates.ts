/**
 * Keeps a submission from being merged into a task whose proof the circuit now rejects. A completed task is
 * final, so the submission gets another content hash instead. That has to happen before it is proposed, because
 * a merge ends its holds, and is stored under its idempotency key.
 */
import type { Result } from "../../api/problem.ts";
import type { Narrowing } from "../../proofs/verification/narrowing.ts";
import type { Steps } from "../../proofs/verification/steps.ts";
import type { SubmitTask } from "../../state-machine/commands.ts";
import type { CachedProof } from "../../state-machine/views.ts";
import type { TaskCircuit } from "../circuits/lookup.ts";
import { FORWARD_MS } from "../cluster-client/cluster-client.ts";
import type { RequestContext } from "../route.ts";
import { tooBusy } from "../util/concurrency-limiter.ts";
import { sha256Hex } from "../util/digest.ts";
import { runOrQueue } from "./new-task.ts";

/** The circuits of submissions that need the check, by content hash. */
type Unchecked = ReadonlyMap<string, Narrowing>;

/** Returns the submissions, in the same order, with content hashes that lead to no rejected proof. */
export async function avoidRejectedDuplicates<Submission extends Pick<SubmitTask, "task">>(
  context: RequestContext,
  submissions: readonly Submission[],
  circuits: readonly TaskCircuit[],
  deadline: number,
): Promise<Result<readonly Submission[]>> {
  const narrowings = new Map(circuits.map(({ name, narrowing }) => [name, narrowing]));
  const unchecked = new Map<string, Narrowing>();
  for (const { task } of submissions) {
    const narrowing = narrowings.get(task.circuit);
    if (narrowing !== undefined) unchecked.set(task.content_hash, narrowing);
  }
  const replaced = await replacementsFor(context, unchecked, deadline);
  if (!replaced.ok) return replaced;
  const value = submissions.map((submission) => {
    const hash = replaced.value.get(submission.task.content_hash);
    return hash === undefined
      ? submission
      : { ...submission, task: { ...submission.task, content_hash: hash } };
  });
  return { ok: true, value };
}

/**
 * Maps each hash that leads to a rejected proof to a usable one. It is derived from the first, so that the next
 * resend finds the new task, and it is checked in turn.
 */
async function replacementsFor(
  context: RequestContext,
  unchecked: Unchecked,
  deadline: number,
): Promise<Result<ReadonlyMap<string, string>>> {
  const replacements = new Map<string, string>();
  if (unchecked.size === 0) return { ok: true, value: replacements };
  const { cluster } = context;
  cluster.extend(Math.max(0, Math.min(deadline, Date.now() + FORWARD_MS) - cluster.deadline));
  const read = await cluster.read(
    { type: "cached-proofs", content_hashes: [...unchecked.keys()] },
    "linearizable",
  );
  if (!read.ok) return read;
  const { result } = read.value;
  if (result === undefined) {
    // A replica that can't show us the proofs can't vouch for them, so match none of its tasks.
    const nonce = crypto.randomUUID();
    for (const hash of unchecked.keys()) replacements.set(hash, await sha256Hex(`${nonce}\n${hash}`));
    return { ok: true, value: replacements };
  }
  const rejected = await runOrQueue(rejectedAmong(result, unchecked), deadline);
  if (rejected.type === "too-busy") return { ok: false, problem: tooBusy("proof verifications") };
  const derived = new Map<string, Narrowing>();
  for (const [hash, narrowing] of rejected.value) {
    const next = await sha256Hex(`instead of ${hash}`);
    replacements.set(hash, next);
    derived.set(next, narrowing);
  }
  const further = await replacementsFor(context, derived, deadline);
  if (!further.ok) return further;
  for (const [hash, next] of replacements) replacements.set(hash, further.value.get(next) ?? next);
  return { ok: true, value: replacements };
}

function* rejectedAmong(proofs: readonly CachedProof[], unchecked: Unchecked): Steps<Unchecked> {
  const rejected = new Map<string, Narrowing>();
  for (const stored of proofs) {
    const narrowing = unchecked.get(stored.content_hash);
    if (narrowing !== undefined && !(yield* narrowing.accepts(stored)))
      rejected.set(stored.content_hash, narrowing);
  }
  return rejected;
}
