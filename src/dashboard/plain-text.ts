/** Errors, descriptions and tags come from other people. No page shows their escapes, or lets them reorder its text. */
import { options } from "preact";
import { withoutControls } from "../telemetry/printable.ts";

function plain(content: unknown): unknown {
  if (Array.isArray(content)) return content.map(plain);
  return typeof content === "string" ? withoutControls(content) : content;
}

/** Applies to the text and the title of every element, so that a new page cannot forget it. */
export function dropControls(): void {
  const next = options.vnode;
  options.vnode = (vnode) => {
    const props: { children?: unknown; title?: unknown } = vnode.props ?? {};
    if (props.children !== undefined) props.children = plain(props.children);
    if (props.title !== undefined) props.title = plain(props.title);
    next?.(vnode);
  };
}
