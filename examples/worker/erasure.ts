/** Erases a user from D1 and from the cluster. */
import { type Env, sql, troika } from "./env.ts";

/**
 * Deletes a user's orders and ID. Do this before `eraseTasks`, because an order whose task is missing would be
 * submitted again.
 */
export async function eraseUser(env: Env, tag: string): Promise<void> {
  // A batch is one transaction.
  await env.DB.batch([
    sql(env, "DELETE FROM orders WHERE tag = ?", tag),
    sql(env, "UPDATE users SET id = NULL, erased_at = datetime() WHERE tag = ?", tag),
  ]);
}

/**
 * Returns the reason if our token might not see all tasks with this tag. The cluster omits such tasks without an
 * error, so an empty list doesn't prove that they are gone.
 */
export async function findObstacle(env: Env, tag: string): Promise<string | undefined> {
  const { token, circuits = ["*"] } = await troika(env).session();
  const patterns = circuits.map((pattern) => pattern.split("*").map(RegExp.escape).join(".*"));
  const allowed = new RegExp(`^(${patterns.join("|")})$`);
  const { results } = await sql(env, "SELECT token_name, circuit FROM submissions WHERE tag = ?", tag).all<{
    token_name: string;
    circuit: string;
  }>();
  const hidden = results.find(({ token_name, circuit }) => token_name !== token || !allowed.test(circuit));
  return (
    hidden && `erasing the tag ${tag} needs a token named ${hidden.token_name} that covers ${hidden.circuit}`
  );
}

/** Deletes the tasks with this tag, including their inputs and proofs. Returns only once none is left. */
export async function eraseTasks(env: Env, tag: string): Promise<void> {
  const { tasks } = troika(env);
  const obstacle = await findObstacle(env, tag);
  const remains = async () => (await tasks.list({ tag, limit: 1 })).items.length > 0;
  while (await remains()) {
    // Only a finished task can be deleted.
    await tasks.bulk({ action: "cancel", filter: { tag } });
    const { changed } = await tasks.bulk({ action: "delete", filter: { tag } });
    if (changed === 0 && (await remains()))
      throw new Error(obstacle ?? `a task with the tag ${tag} wasn't deleted`);
  }
  if (obstacle) throw new Error(obstacle);
}
