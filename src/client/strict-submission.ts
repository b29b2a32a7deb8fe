/** Chooses between the regular and `/strict` routes for a submission. */
import type { OptionWith } from "../api/task-options.ts";
import { notSent } from "./encode.ts";
import { ClientError } from "./errors.ts";
import { checkAwaited } from "./node-fetch.ts";

/**
 * The fields that a cluster must not ignore. `satisfies` keeps them in sync with `TASK_OPTIONS`, without
 * adding that table to the client bundle.
 */
const ESSENTIAL_FIELDS = Object.keys({ after: true, sealed: true } satisfies Record<
  OptionWith<"needs_strict">,
  true
>);

/**
 * Submits tasks to `path`, or to its `/strict` variant if any of them has an essential field. A cluster that
 * doesn't support the field then rejects the request instead of ignoring the field.
 */
export async function submitStrictIfNeeded<Result>(
  path: string,
  tasks: readonly unknown[],
  send: (path: string) => Promise<Result>,
): Promise<Result> {
  checkAwaited(tasks, notSent);
  const field = ESSENTIAL_FIELDS.find(
    (name) => Array.isArray(tasks) && tasks.some((task) => (Object(task)[name] ?? null) !== null),
  );
  if (field === undefined) return send(path);
  try {
    return await send(`${path}/strict`);
  } catch (cause) {
    if (!(cause instanceof ClientError) || cause.code !== "not-found") throw cause;
    const message = `this cluster is too old for tasks with "${field}", so nothing was submitted. Upgrade the cluster`;
    throw new ClientError({ ...cause, message, cause });
  }
}
