import { href } from "../routes.ts";

/**
 * Shows a task's tags, which help users recognize it since its input is private. Each one links to all tasks
 * with that tag.
 */
export function Tags({ of = [] }: { readonly of: readonly string[] | undefined }) {
  return of.map((tag) => (
    <a key={tag} class="tag" href={href("tasks", undefined, { tag })}>
      {tag}
    </a>
  ));
}
