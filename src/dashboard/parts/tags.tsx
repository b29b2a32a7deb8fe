import { href } from "../routes.ts";

/** Shows the tags of a task, which identify it because its input is secret. Each tag links to its run. */
export function Tags({ of = [] }: { readonly of: readonly string[] | undefined }) {
  return of.map((tag) => (
    <a key={tag} class="tag" href={href("tasks", undefined, { tag })}>
      {tag}
    </a>
  ));
}
