/**
 * What a token may see and do. Roles and circuit limits are checked with the server's own functions, and the
 * server says which records belong to other tokens.
 */
import type { Session } from "../../api/cluster.ts";
import type { Overview } from "../../api/overview.ts";
import { type Access, mayCall } from "../../api/roles.ts";
import { mayUseCircuit } from "../../state-machine/owners.ts";

export interface Permissions {
  /** Whether the token's role may call the routes with this access. */
  may(access: Access): boolean;
  /** Whether the token may change this task or worker. */
  mayChange(access: Access, record: { readonly other_owner?: true | undefined }): boolean;
  mayUse(circuit: string): boolean;
  /** Whether it sees every task, worker and event, and the totals. */
  readonly seesAll: boolean;
  readonly seesAllFiles: boolean;
  /** The circuits to which it is limited, as in `limited to solvent`. A limited token can't read operations. */
  readonly limit: string | undefined;
  /** Why some tasks, workers and events are hidden. Undefined if none are. */
  readonly whyHidden: string | undefined;
}

/** Until the session is known, nothing may be changed. */
export function permissionsOf(session: Session | undefined, overview: Overview | undefined): Permissions {
  const { role, circuits } = session ?? {};
  const may = (access: Access): boolean => session !== undefined && mayCall(access, role);
  const limit = circuits && `limited to ${circuits.join(", ")}`;
  const seesAll = overview?.sees_all ?? limit === undefined;
  return {
    may,
    mayChange: (access, { other_owner }) => may(access) && other_owner === undefined,
    mayUse: (circuit) => mayUseCircuit(circuit, circuits && { circuits }),
    seesAll,
    seesAllFiles: may("backup"),
    limit,
    whyHidden: seesAll ? undefined : `This token is ${limit ?? "a separate tenant"}`,
  };
}
