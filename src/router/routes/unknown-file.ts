/**
 * Gives a helpful error when a task ID is used as a file ID. The two look alike, so people often make this
 * mistake when downloading a result.
 */
import type { Problem } from "../../api/problem.ts";
import type { RequestContext } from "../route.ts";

/** Rewords a `file-not-found` error if the ID belongs to a task that the caller can see. */
export async function explainUnknownFile(
  context: RequestContext,
  id: string,
  notFound: Problem,
): Promise<Problem> {
  if (context.role === "prover") return notFound;
  const read = await context.cluster.read({ type: "task", task_id: id }, "linearizable");
  if (!read.ok || !read.value.result) return notFound;
  const detail = `${id} is a task ID, not a file ID. If the task's result is a file, its ID is in the task's proof.file_id`;
  return { ...notFound, detail };
}
