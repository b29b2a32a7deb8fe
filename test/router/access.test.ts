/**
 * Which roles may call which route. The list is written by hand on purpose: a new route or a changed role fails here
 * until the list is updated.
 */
import { createHash } from "node:crypto";
import { afterEach, expect, test, vi } from "vitest";
import { route } from "../../src/router/router.ts";
import { routes } from "../../src/router/routes/index.ts";

const CALLERS = ["no token", "unknown token", "submitter", "prover", "viewer", "backup", "operator"] as const;
type Caller = (typeof CALLERS)[number];

const ALL_CALLERS: readonly Caller[] = CALLERS;
const ANY_TOKEN: readonly Caller[] = ["submitter", "prover", "viewer", "backup", "operator"];
const SUBMITTERS: readonly Caller[] = ["submitter", "operator"];
const PROVERS: readonly Caller[] = ["prover", "operator"];
const WRITERS: readonly Caller[] = ["submitter", "prover", "operator"];
const OPERATORS: readonly Caller[] = ["operator"];

const ALLOWED: Readonly<Record<string, readonly Caller[]>> = {
  "GET /": ALL_CALLERS,
  "GET /livez": ALL_CALLERS,
  "GET /readyz": ALL_CALLERS,
  "GET /ready": ALL_CALLERS,
  "GET /health": ALL_CALLERS,
  "GET /openapi.json": ALL_CALLERS,
  "GET /docs": ALL_CALLERS,
  "GET /docs/viewer.js": ALL_CALLERS,
  "GET /dashboard": ALL_CALLERS,
  "GET /dashboard/:file": ALL_CALLERS,

  "GET /status": ANY_TOKEN,
  "GET /metrics": ANY_TOKEN,
  "GET /events": ANY_TOKEN,
  "GET /api/v1/tasks": ANY_TOKEN,
  "GET /api/v1/tasks/:task_id": ANY_TOKEN,
  "GET /api/v1/tasks/:task_id/attempts": ANY_TOKEN,
  "GET /api/v1/tasks/:task_id/proof": ANY_TOKEN,
  "GET /api/v1/tasks/:task_id/relatives": ANY_TOKEN,
  "GET /api/v1/tasks/:task_id/pipeline": ANY_TOKEN,
  "GET /api/v1/tasks/:task_id/result": ANY_TOKEN,
  "GET /api/v1/workers": ANY_TOKEN,
  "GET /api/v1/workers/:worker_id": ANY_TOKEN,
  "GET /api/v1/operations": ANY_TOKEN,
  "GET /api/v1/operations/:operation_id": ANY_TOKEN,
  "GET /api/v1/operations/export": ANY_TOKEN,
  "GET /api/v1/circuits": ANY_TOKEN,
  "GET /api/v1/circuits/:circuit": ANY_TOKEN,
  "PUT /api/v1/circuits/:circuit": OPERATORS,
  "DELETE /api/v1/circuits/:circuit": OPERATORS,
  "POST /api/v1/circuits/:circuit/pause": OPERATORS,
  "POST /api/v1/circuits/:circuit/resume": OPERATORS,
  "POST /api/v1/proofs/verify": ANY_TOKEN,
  "GET /api/v1/cluster": ANY_TOKEN,
  "GET /api/v1/overview": ANY_TOKEN,
  "GET /api/v1/history": ANY_TOKEN,
  "GET /api/v1/session": ANY_TOKEN,

  "POST /api/v1/files": WRITERS,
  "PUT /api/v1/files/:file_id/parts/:n": WRITERS,
  "POST /api/v1/files/:file_id/complete": WRITERS,
  // The state machine decides who may read which.
  "GET /api/v1/files/:file_id": ANY_TOKEN,
  "GET /api/v1/files": ANY_TOKEN,
  "DELETE /api/v1/files/:file_id": WRITERS,
  "POST /api/v1/files/:file_id/release": WRITERS,

  "POST /events": SUBMITTERS,
  "POST /api/v1/tasks/:circuit": SUBMITTERS,
  "POST /api/v1/tasks/batch": SUBMITTERS,
  "POST /api/v1/tasks/:circuit/strict": SUBMITTERS,
  "POST /api/v1/tasks/batch/strict": SUBMITTERS,
  "POST /api/v1/tasks/bulk": SUBMITTERS,
  "POST /api/v1/tasks/batch/wait": ANY_TOKEN,
  "POST /api/v1/tasks/:task_id/cancel": SUBMITTERS,
  "POST /api/v1/tasks/:task_id/retry": SUBMITTERS,
  "DELETE /api/v1/tasks/:task_id": SUBMITTERS,
  "PUT /api/v1/operations/:operation_id": SUBMITTERS,

  "POST /api/v1/workers": PROVERS,
  "DELETE /api/v1/workers/:worker_id": PROVERS,
  "POST /api/v1/workers/:worker_id/pull": PROVERS,
  "GET /api/v1/workers/:worker_id/hints": PROVERS,
  "POST /api/v1/workers/:worker_id/heartbeat": PROVERS,
  "POST /api/v1/workers/:worker_id/drain": PROVERS,
  "POST /api/v1/leases/:lease_id/complete": PROVERS,
  "POST /api/v1/leases/:lease_id/fail": PROVERS,
  "POST /api/v1/leases/:lease_id/release": PROVERS,

  // Exports hold the secret inputs of all submitters.
  "GET /api/v1/cluster/export": ["backup", "operator"],
  "POST /api/v1/cluster/import": OPERATORS,
  "DELETE /api/v1/cluster/retired/:cluster_id": OPERATORS,
  "POST /api/v1/cluster/members": OPERATORS,
  "POST /api/v1/cluster/members/:id/promote": OPERATORS,
  "DELETE /api/v1/cluster/members/:id": OPERATORS,
  "POST /api/v1/cluster/leader/transfer": OPERATORS,
  "POST /api/v1/cluster/checkpoint": OPERATORS,
  "POST /api/v1/faults/:replica": OPERATORS,
};

const TROIKA_TOKENS = JSON.stringify(
  ANY_TOKEN.map((role) => ({
    name: role,
    ...(role === "backup" ? { role: "viewer", backup: true } : { role }),
    sha256: createHash("sha256")
      .update(role === "backup" ? "restricted backup" : role)
      .digest("hex"),
  })),
);

afterEach(() => void vi.restoreAllMocks());

/** Whether the request gets as far as the replicas; otherwise the status with which it was refused. */
async function outcomeOf(method: string, path: string, caller: Caller): Promise<"allowed" | number> {
  let connected = false;
  const headers = caller === "no token" ? {} : { authorization: `Bearer ${caller.replace(" ", "-")}` };
  const { status } = await route(new Request(`https://troika.example${path}`, { method, headers }), {
    env: { TROIKA_TOKENS },
    pages: { viewer: "", dashboard: {} },
    transport: () => {
      connected = true;
      throw new Error("there are no replicas here");
    },
  });
  return connected ? "allowed" : status;
}

test("the list contains exactly all routes", () => {
  expect(routes.map(({ method, path }) => `${method} ${path}`).toSorted()).toEqual(
    Object.keys(ALLOWED).toSorted(),
  );
});

test.each(Object.entries(ALLOWED))("%s accepts only the roles in the list", async (name, allowed) => {
  vi.spyOn(console, "log").mockImplementation(() => undefined);
  const [method = "", pattern = ""] = name.split(" ");
  const path = pattern.replaceAll(/:\w+/g, "x");
  for (const prefix of ["", "/replicas/coordinator-2"]) {
    const outcomes: Record<string, unknown> = {};
    const expected: Record<string, unknown> = {};
    for (const caller of CALLERS) {
      outcomes[caller] = await outcomeOf(method, prefix + path, caller);
      expected[caller] = allowed.includes(caller) ? "allowed" : caller.endsWith(" token") ? 401 : 403;
    }
    expect(outcomes, prefix + path).toEqual(expected);
  }
});
