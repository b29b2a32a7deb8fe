/** Erases a user from D1 and from the cluster. */
import { type Env, sql, troika } from "./env.ts";

/**
 * Deletes a user's orders and ID, and returns their tag, or undefined if there is no such user. Do this before
 * `eraseTasks`, because an order whose task is missing would be submitted again.
 */
export async function eraseUser(env: Env, user: string): Promise<string | undefined> {
  // A batch is one transaction.
  const [, erased] = await env.DB.batch<{ tag: string }>([
    sql(env, "DELETE FROM orders WHERE tag = (SELECT tag FROM users WHERE id = ?)", user),
    sql(env, "UPDATE users SET id = NULL, erased_at = datetime() WHERE id = ? RETURNING tag", user),
  ]);
  return erased?.results[0]?.tag;
}

/** Deletes the tasks with this tag, including their inputs and proofs. Returns only once none is left. */
export async function eraseTasks(env: Env, tag: string): Promise<void> {
  const { tasks } = troika(env);
  const remains = async () => (await tasks.list({ tag, limit: 1 })).items.length > 0;
  while (await remains()) {
    // Only a finished task can be deleted.
    await tasks.bulk({ action: "cancel", filter: { tag } });
    const { changed } = await tasks.bulk({ action: "delete", filter: { tag } });
    if (changed === 0 && (await remains())) throw new Error(`a task with the tag ${tag} wasn't deleted`);
  }
}
