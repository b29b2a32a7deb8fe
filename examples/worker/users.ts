/** Identifies users, and erases them from D1 and from the cluster. */
import { column, type Env, each, sql, troika } from "./env.ts";

/** Returns the caller's user ID, or null to refuse the request. Replace this with your own authentication. */
export async function authenticate(request: Request, env: Env): Promise<string | null> {
  return env.TROIKA_LOCAL_URL ? request.headers.get("x-user") : null;
}

/** Returns the random tag by which the cluster knows a user. Only placing an order `creates` one. */
export async function tagOf(env: Env, user: string, creates: boolean): Promise<string | null> {
  if (creates)
    await sql(env, "INSERT OR IGNORE INTO users (tag, id) VALUES (?, ?)", crypto.randomUUID(), user).run();
  return sql(env, "SELECT tag FROM users WHERE id = ?", user).first("tag");
}

export async function eraseUser(env: Env, tag: string): Promise<void> {
  const mark =
    "UPDATE users SET erased_at = datetime(), erase_until = datetime('now', '+15 minutes') WHERE tag = ?";
  await env.DB.batch([sql(env, mark, tag), sql(env, "DELETE FROM orders WHERE tag = ?", tag)]);
  await eraseTasks(env, tag);
}

/** Deletes an erased user's tasks, and only then forgets who the user was. */
export async function eraseTasks(env: Env, tag: string): Promise<void> {
  await troika(env).tasks.erase(tag);
  const done = "UPDATE users SET id = NULL, erase_until = iif(erase_until > datetime(), erase_until, NULL)";
  await sql(env, `${done} WHERE tag = ?`, tag).run();
}

/** Erases the tasks again for those of these tags whose users have been erased. */
export async function eraseLateTasks(env: Env, tags: readonly string[]): Promise<void> {
  const mark = `UPDATE users SET erase_until = coalesce(erase_until, datetime())
    WHERE tag IN (SELECT value FROM json_each(?)) AND erased_at NOT NULL RETURNING tag`;
  await each(await column(env, mark, JSON.stringify(tags)), (tag) => eraseTasks(env, tag));
}
