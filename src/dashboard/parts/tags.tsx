import { href } from "../routes.ts";

/**
 * Shows a task's tags, each linking to all tasks with that tag. Inputs are private, so tags help users tell
 * tasks apart.
 */
export function Tags({ of = [] }: { readonly of: readonly string[] | undefined }) {
  return of.map((tag) => (
    <a key={tag} class="tag" href={href("tasks", undefined, { tag })}>
      {tag}
    </a>
  ));
}
