/**
 * Checks which tokens may call each route against the manual's "Who may do what" table. The routes for each
 * row are deliberately listed by hand, so that a new route or a changed role fails this test until it is
 * documented.
 */
import { readFileSync } from "node:fs";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { LIMITED_ROLES, ROLES } from "../../src/config/tokens.ts";
import { route } from "../../src/router/router.ts";
import { routes } from "../../src/router/routes/index.ts";
import { tokenEntryOf } from "../support/tokens.ts";
import { fakeGroup, NAMES } from "./fake-group.ts";

const OPEN = [
  "GET /",
  "GET /livez",
  "GET /readyz",
  "GET /ready",
  "GET /health",
  "GET /openapi.json",
  "GET /docs",
  "GET /docs/viewer.js",
  "GET /dashboard",
  "GET /dashboard/:file",
];

const ROWS: Readonly<Record<string, readonly string[]>> = {
  "read the status of the cluster and of the token": [
    "GET /status",
    "GET /api/v1/cluster",
    "GET /api/v1/session",
  ],
  "read the overview": ["GET /api/v1/overview"],
  "read metrics": ["GET /metrics"],
  "read history": ["GET /api/v1/history"],
  "read tasks, proofs and events": [
    "GET /events",
    "GET /api/v1/tasks",
    "GET /api/v1/tasks/:task_id",
    "GET /api/v1/tasks/:task_id/attempts",
    "GET /api/v1/tasks/:task_id/proof",
    "GET /api/v1/tasks/:task_id/relatives",
    "GET /api/v1/tasks/:task_id/pipeline",
    "POST /api/v1/tasks/batch/wait",
  ],
  "read circuits, and verify proofs": [
    "GET /api/v1/circuits",
    "GET /api/v1/circuits/:circuit",
    "POST /api/v1/proofs/verify",
  ],
  "read workers": ["GET /api/v1/workers", "GET /api/v1/workers/:worker_id"],
  "read the files and results that [it may see](reference/access.md#who-sees-what)": [
    "GET /api/v1/files",
    "GET /api/v1/files/:file_id",
    "GET /api/v1/tasks/:task_id/result",
  ],
  "report damage to a file that it can read": ["POST /api/v1/files/:file_id/damaged"],
  "read operations": [
    "GET /api/v1/operations",
    "GET /api/v1/operations/:operation_id",
    "GET /api/v1/operations/export",
  ],
  "upload and delete files": [
    "POST /api/v1/files",
    "PUT /api/v1/files/:file_id/parts/:n",
    "POST /api/v1/files/:file_id/complete",
    "DELETE /api/v1/files/:file_id",
    "POST /api/v1/files/:file_id/release",
  ],
  "submit, cancel, retry and delete tasks": [
    "POST /api/v1/tasks/:circuit",
    "POST /api/v1/tasks/batch",
    "POST /api/v1/tasks/bulk",
    "POST /api/v1/tasks/:task_id/cancel",
    "POST /api/v1/tasks/:task_id/retry",
    "DELETE /api/v1/tasks/:task_id",
  ],
  "write events and operations": [
    "POST /events",
    "PUT /api/v1/operations/:operation_id",
    "POST /api/v1/operations",
  ],
  "register, run, drain and remove workers": [
    "POST /api/v1/workers",
    "DELETE /api/v1/workers/:worker_id",
    "POST /api/v1/workers/:worker_id/pull",
    "GET /api/v1/workers/:worker_id/hints",
    "POST /api/v1/workers/:worker_id/heartbeat",
    "POST /api/v1/workers/:worker_id/drain",
  ],
  "complete, fail and release a lease": [
    "POST /api/v1/leases/:lease_id/complete",
    "POST /api/v1/leases/:lease_id/fail",
    "POST /api/v1/leases/:lease_id/release",
  ],
  "export, and report a backup": ["GET /api/v1/cluster/export", "POST /api/v1/cluster/backups"],
  "register, pause and retire circuits": [
    "PUT /api/v1/circuits/:circuit",
    "DELETE /api/v1/circuits/:circuit",
    "POST /api/v1/circuits/:circuit/pause",
    "POST /api/v1/circuits/:circuit/resume",
  ],
  "list, create and revoke tokens": [
    "GET /api/v1/tokens",
    "PUT /api/v1/tokens/:token",
    "DELETE /api/v1/tokens/:token",
  ],
  "import, delete operations, and change the cluster": [
    "DELETE /api/v1/operations",
    "POST /api/v1/cluster/import",
    "PUT /api/v1/cluster/import/files/:file_id/:part",
    "GET /api/v1/cluster/import/files",
    "POST /api/v1/cluster/import/files",
    "DELETE /api/v1/cluster/import/files",
    "DELETE /api/v1/cluster/retired/:cluster_id",
    "POST /api/v1/cluster/members",
    "POST /api/v1/cluster/members/:id/promote",
    "DELETE /api/v1/cluster/members/:id",
    "POST /api/v1/cluster/leader/transfer",
    "POST /api/v1/cluster/finalize",
    "POST /api/v1/cluster/checkpoint",
    "POST /api/v1/faults/:replica",
  ],
};

/** Maps each value in the table's "limited token" column to the `limit` values that a route may declare. */
const LIMITS: Readonly<Record<string, readonly (string | undefined)[]>> = {
  yes: ["unaffected", "lease"],
  no: ["refused", "totals", undefined],
  "its circuits": ["path", "filtered"],
  "its own": ["filtered"],
  "without tasks": ["filtered"],
};

const page = readFileSync(new URL("../../docs/security.md", import.meta.url), "utf8");
const [header = [], , ...lines] = (/^\| action \|.*?\n\n/ms.exec(page)?.[0] ?? "")
  .trim()
  .split("\n")
  .map((line) => line.split(/ *\| */).slice(1, -1));
const MANUAL = new Map(
  lines.map((cells) => [cells[0], Object.fromEntries(header.map((name, at) => [name, cells[at]]))]),
);

const TROIKA_TOKENS = JSON.stringify([
  ...ROLES.map((role) => tokenEntryOf(role, role)),
  ...LIMITED_ROLES.map((role) => tokenEntryOf(`limited-${role}`, role, ["x*"])),
]);
const ENVS = { shared: { TROIKA_TOKENS }, separate: { TROIKA_TOKENS, TENANTS: "separate" } };
const nameOf = ({ method, path }: (typeof routes)[number]) => `${method} ${path}`;

afterEach(() => void vi.restoreAllMocks());

/**
 * The router caches the (empty) token table that the fake replicas return. Freeze the clock so that this
 * cache never expires.
 */
beforeAll(() => void vi.useFakeTimers({ toFake: ["Date"] }));
afterAll(() => void vi.useRealTimers());
const fake = fakeGroup();
for (const name of NAMES) fake.observed(name, { term: 1, voters: NAMES });
const reached = vi.fn(() => ({ status: 204, headers: {}, body: null }));
const handlers = routes.map((each) => [each, each.handle] as const);
beforeAll(() => routes.forEach((each) => void Object.assign(each, { handle: reached })));
afterAll(() => handlers.forEach(([each, handle]) => void Object.assign(each, { handle })));

/** Returns "allowed" if the request reaches its handler, or else the status that it was rejected with. */
async function outcomeOf(request: string, token: string | undefined, env: Record<string, unknown>) {
  reached.mockClear();
  const [method = "", path = ""] = request.split(" ");
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const { status } = await route(new Request(`https://troika.example${path}`, { method, headers }), {
    env,
    pages: { viewer: "", dashboard: {} },
    transport: () => fake.group.transport,
  });
  return reached.mock.calls.length > 0 ? "allowed" : status;
}

test("each route belongs to exactly one row of the manual's access table", () => {
  expect(routes.map(nameOf).toSorted()).toEqual([...OPEN, ...Object.values(ROWS).flat()].toSorted());
  expect([...MANUAL.keys()]).toEqual(Object.keys(ROWS));
  expect(header).toEqual(["action", ...ROLES, "limited token"]);
});

test.each(routes.map((each) => [nameOf(each), each] as const))(
  "%s accepts only the documented roles",
  async (name, { limit }) => {
    vi.spyOn(console, "log").mockImplementation(() => undefined);
    const row = MANUAL.get(Object.keys(ROWS).find((action) => ROWS[action]?.includes(name)));
    const isOpen = OPEN.includes(name);
    const limited = row?.["limited token"] ?? "";
    if (!isOpen) expect(LIMITS[limited]).toContain(limit);
    for (const [tenants, env] of Object.entries(ENVS)) {
      const may = (role: string) => isOpen || ["yes", `if ${tenants}`].includes(row?.[role] ?? "");
      for (const prefix of ["", "/replicas/coordinator-2"]) {
        const request = name.replace(" ", ` ${prefix}`);
        const check = async (token: string | undefined, allowed: boolean, refusal = 403, parameter = "x") =>
          expect(
            await outcomeOf(request.replaceAll(/:\w+/g, parameter), token, env),
            `${token}, ${tenants}`,
          ).toBe(allowed ? "allowed" : refusal);
        for (const token of [undefined, "unknown"]) await check(token, isOpen, 401);
        for (const role of ROLES) await check(role, may(role));
        for (const role of LIMITED_ROLES) {
          await check(`limited-${role}`, may(role) && limited !== "no");
          if (name.includes(":circuit")) await check(`limited-${role}`, false, 403, "other");
        }
      }
    }
  },
);

test("a token's circuit limit can't be changed by editing its entry or by prefixing the token", async () => {
  vi.spyOn(console, "log").mockImplementation(() => undefined);
  const { circuits: _, ...lost } = tokenEntryOf("lost", "prover", ["a"]);
  const gained = { ...tokenEntryOf("gained", "prover"), circuits: ["a"] };
  const env = { TROIKA_TOKENS: JSON.stringify([lost, gained]) };
  for (const token of ["lost", "gained", "restricted lost"])
    expect(await outcomeOf("GET /status", token, env)).toBe(401);
});
