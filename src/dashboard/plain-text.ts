/**
 * Strips control characters from rendered text. Errors, descriptions and tags are untrusted, and could
 * contain escape sequences or bidirectional overrides.
 */
import { options } from "preact";
import { withoutControls } from "../telemetry/printable.ts";

function plain(content: unknown): unknown {
  if (Array.isArray(content)) return content.map(plain);
  return typeof content === "string" ? withoutControls(content) : content;
}

/**
 * Installs a Preact hook that sanitizes every element's text and title, so that no view can forget to do so.
 */
export function dropControls(): void {
  const next = options.vnode;
  options.vnode = (vnode) => {
    const props: { children?: unknown; title?: unknown } = vnode.props ?? {};
    if (props.children !== undefined) props.children = plain(props.children);
    if (props.title !== undefined) props.title = plain(props.title);
    next?.(vnode);
  };
}
