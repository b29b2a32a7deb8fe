/** Chooses the path of a submission. */
import { optionsWith } from "../api/task-options.ts";
import { ClientError } from "./errors.ts";

const ESSENTIAL_FIELDS = optionsWith("needs_strict");

/** Sends tasks with an essential field to the strict form of `path`, which refuses them where the field is unknown. */
export async function submitting<Answer>(
  path: string,
  tasks: readonly unknown[],
  send: (path: string) => Promise<Answer>,
): Promise<Answer> {
  const field = ESSENTIAL_FIELDS.find(
    (name) => Array.isArray(tasks) && tasks.some((task) => (Object(task)[name] ?? null) !== null),
  );
  if (field === undefined) return send(path);
  try {
    return await send(`${path}/strict`);
  } catch (cause) {
    if (!(cause instanceof ClientError) || cause.code !== "not-found") throw cause;
    const message = `this cluster is too old for tasks with "${field}", and has accepted nothing: upgrade it`;
    throw new ClientError({ ...cause, message, cause });
  }
}
