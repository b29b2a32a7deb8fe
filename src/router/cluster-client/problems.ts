/** Converts failed calls to the replicas into HTTP problem responses (RFC 9457) for the client. */
import { type Problem, problem } from "../../api/problem.ts";
import type { Declined, ReplicaName } from "../../protocol/rpc.ts";
import type { Unreachable } from "./call.ts";

export type Unanswered =
  | { readonly type: "stopped"; readonly replica: ReplicaName }
  /** The request has had no effect. */
  | Extract<Declined, { readonly type: "unavailable" }>
  /** The request targeted one specific replica, which didn't respond. Nothing was written. */
  | ({ readonly type: "unreachable"; readonly replica: ReplicaName } & Unreachable)
  | (Extract<Declined, { readonly type: "outcome-unknown" }> & { readonly overloaded?: true });

export function overloaded(replica: ReplicaName): Extract<Declined, { readonly type: "unavailable" }> {
  const detail = `the platform reports that ${replica} is overloaded; nothing was changed`;
  return { type: "unavailable", code: "overloaded", detail, retry_after_ms: 1_000 };
}

export function stoppedProblem(replica: ReplicaName): Problem {
  return problem(
    "replica-stopped",
    `${replica} was stopped by an operator; start it, or use another replica`,
  );
}

export function unreachableProblem(replica: ReplicaName, { detail, mismatch }: Unreachable): Problem {
  return mismatch === undefined
    ? problem("replica-unreachable", `${replica} is not responding (${detail})`)
    : problem("replica-unreachable", detail, { mismatch });
}

/**
 * Converts a failure to a problem. If the request is read-only (`reads`), the problem suggests a stale read.
 */
export function problemOf(forwarded: Unanswered, { reads }: { readonly reads: boolean }): Problem {
  switch (forwarded.type) {
    case "stopped":
      return stoppedProblem(forwarded.replica);
    case "unreachable":
      return unreachableProblem(forwarded.replica, forwarded);
    case "outcome-unknown":
      return problem(
        "commit-outcome-unknown",
        forwarded.detail,
        forwarded.overloaded ? { headers: { "retry-after": "1" } } : {},
      );
    case "unavailable": {
      const { code, detail, retry_after_ms } = forwarded;
      if (code === "overloaded" || code === "too-large" || code === "import-in-progress")
        return problem(code, detail, { retry_after_ms });
      if (code === "upgrade-pending") return problem(code, detail);
      if (!reads) return problem(code, `${detail}; nothing was changed`, { retry_after_ms });
      // A stale read would need the same damaged row.
      if (code === "storage-damaged") return problem(code, detail, { retry_after_ms });
      return problem(code, detail, {
        retry_after_ms,
        http_hint: "add ?consistency=stale to read one replica's state, which may be out of date",
      });
    }
  }
}
