import type { ComponentChildren } from "preact";
import { mayAct, type Role, writesRefused } from "../live/permission.ts";
import { session } from "../live/session.ts";

/**
 * Wraps buttons that perform writes. They are replaced by a hint if the token doesn't have the required role,
 * and disabled while the cluster can't accept writes.
 */
export function Actions({ needs, children }: { readonly needs: Role; readonly children: ComponentChildren }) {
  if (session.value === undefined) return null;
  if (!mayAct(needs))
    return (
      <small>
        To change this, use a token with the role {needs === "operator" ? "" : `${needs} or `}operator.
      </small>
    );
  return (
    <fieldset class="actions" disabled={writesRefused.value !== undefined} title={writesRefused.value}>
      {children}
    </fieldset>
  );
}
