/** Chooses the path of a submission. */
import type { OptionWith } from "../api/task-options.ts";
import { notSent } from "./encode.ts";
import { ClientError } from "./errors.ts";
import { checkAwaited } from "./node-fetch.ts";

/** The compiler compares these with the table of options, which the client then need not bundle. */
const ESSENTIAL_FIELDS = Object.keys({ after: true, sealed: true } satisfies Record<
  OptionWith<"needs_strict">,
  true
>);

/** Sends tasks with an essential field to the strict form of `path`, which refuses them where the field is unknown. */
export async function submitting<Answer>(
  path: string,
  tasks: readonly unknown[],
  send: (path: string) => Promise<Answer>,
): Promise<Answer> {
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
