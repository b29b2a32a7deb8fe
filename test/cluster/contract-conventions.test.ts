/**
 * Tests the HTTP conventions that apply to every route, on real workerd. Other files cover roles
 * (authentication.test.ts), loss of quorum (no-quorum.test.ts), internal routes (internal-routes.test.ts) and
 * rate limits (test/router/rate-limit.cluster.test.ts).
 */
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { ProblemBody } from "../../src/api/problem.ts";
import { type Cluster, event, eventually, ready, slowestClock, startCluster } from "./harness.ts";
import { expectProblem } from "./problems.ts";
import { submitTask } from "./provers.ts";

const UUID = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster();
  await ready(cluster);
});
afterAll(() => cluster.stop());

describe("every response", () => {
  it("echoes the client's request ID in the header and body, even for errors", async () => {
    for (const [path, status] of [
      ["/", 200],
      ["/nowhere", 404],
      ["/api/v1/tasks/x", 400],
      ["/livez", 200],
    ] as const) {
      for (const given of ["my-id-7", '{"span": "two words"}']) {
        const {
          status: seen,
          body,
          headers,
        } = await cluster.json(path, { headers: { "x-request-id": given } });
        expect([path, seen, headers.get("x-request-id"), body.request_id]).toEqual([
          path,
          status,
          given,
          given,
        ]);
      }
    }
  });

  it("contains a new request id if the client sent none or an invalid one", async () => {
    for (const headers of [{}, { "x-request-id": "\u00e9" }, { "x-request-id": "x".repeat(200) }]) {
      const response = await cluster.json("/livez", { headers });
      expect(response.headers.get("x-request-id")).toMatch(UUID);
      expect(response.body.request_id).toBe(response.headers.get("x-request-id"));
    }
  });

  it("allows any origin if the request has no Origin header", async () => {
    for (const path of ["/health", "/nowhere"]) {
      expect((await cluster.fetch(path)).headers.get("access-control-allow-origin")).toBe("*");
    }
    const preflight = await cluster.fetch("/api/v1/tasks/merkle", { method: "OPTIONS" });
    expect(preflight.status).toBe(204);
    expect(preflight.headers.get("access-control-allow-methods")).toContain("POST");
    expect(preflight.headers.get("access-control-allow-headers")).toContain("idempotency-key");
  });

  it("is logged on one line, without the body or query string", async () => {
    await cluster.json("/api/v1/tasks?limit=3", { headers: { "x-request-id": "logged-1" } });
    // The log line travels separately from the response, so it may arrive later.
    const line = await eventually("the line", async () =>
      cluster.logs.find((each) => each.includes("request_id=logged-1") && each.includes("replica=router")),
    );
    expect(line).toMatch(
      /level=info replica=router request_id=logged-1 method=GET path=\/api\/v1\/tasks status=200 ms=\d+$/,
    );
  });
});

describe("a path or method that does not exist", () => {
  it.each([
    "/nothing",
    "/api/v1",
    "/api/v2/tasks",
    "/replicas",
    "/replicas/coordinator-1/nothing",
    "/replicas/coordinator-1/replicas/coordinator-2/health",
  ])("%s returns 404 in the standard error format", async (path) => {
    const reply = await cluster.json<ProblemBody>(path);
    expectProblem(reply, 404, "not-found");
    expect(reply.body.instance).toBe(path);
  });

  it("a missing task, worker or circuit returns 404 with a specific code", async () => {
    const unknown = "00000000-0000-4000-8000-000000000000";
    expectProblem(await cluster.json("/replicas/coordinator-9/health"), 404, "replica-unknown");
    const missing = await cluster.json<ProblemBody>(`/api/v1/tasks/${unknown}`);
    expectProblem(missing, 404, "task-not-found");
    expect(missing.body.error).toBe("Task not found");
    expectProblem(await cluster.post("/api/v1/tasks/sudoku", {}), 404, "circuit-unknown");
    expectProblem(await cluster.json("/api/v1/workers/unknown"), 404, "worker-unknown");
    expectProblem(await cluster.json("/api/v1/operations/nothing"), 404, "operation-not-found");
    const release = await cluster.post<ProblemBody>("/api/v1/leases/a.1/release", { worker_id: "w" });
    expectProblem(release, 404, "lease-unknown");
  });

  it.each([
    ["/api/v1/tasks/42", "/task_id"],
    ["/api/v1/tasks/%00", "/task_id"],
    ["/api/v1/workers/no%20body", "/worker_id"],
    ["/api/v1/operations/-x", "/operation_id"],
  ])("GET %s returns 400 and identifies the malformed ID", async (path, pointer) => {
    const reply = await cluster.json<ProblemBody>(path);
    expectProblem(reply, 400, "invalid-request");
    expect(reply.body.detail).toMatch(new RegExp(`^${pointer.slice(1)} must be `));
    expect(reply.body.errors).toEqual([{ pointer, detail: reply.body.detail }]);
  });

  it("a path with invalid percent-encoding returns 400", async () => {
    expectProblem(await cluster.json("/api/v1/tasks/%ff"), 400, "invalid-request");
  });

  it.each([
    ["DELETE", "/api/v1/tasks", ["GET", "HEAD"]],
    ["PUT", "/api/v1/tasks/merkle", ["DELETE", "GET", "HEAD", "POST"]],
    ["GET", "/api/v1/leases/a/complete", ["POST"]],
    ["POST", "/health", ["GET", "HEAD"]],
    ["DELETE", "/replicas/coordinator-2/events", ["GET", "HEAD", "POST"]],
  ])("%s %s returns 405 and lists the supported methods in Allow", async (method, path, allowed) => {
    const reply = await cluster.json<ProblemBody>(path, { method });
    expectProblem(reply, 405, "method-not-allowed");
    expect(reply.headers.get("allow")?.split(", ").sort()).toEqual(allowed);
  });

  it("HEAD responds like GET without the body", async () => {
    const head = await cluster.fetch("/health", { method: "HEAD" });
    expect([head.status, await head.text()]).toEqual([200, ""]);
  });
});

describe("every read", () => {
  const PATHS = [
    "/events",
    "/api/v1/tasks",
    "/api/v1/tasks/TASK",
    "/api/v1/tasks/TASK/attempts",
    "/api/v1/workers",
    "/api/v1/workers/reader",
    "/api/v1/operations",
    "/api/v1/operations/read",
    "/api/v1/operations/export",
    "/api/v1/cluster/export",
  ];

  it("can be served by any replica, and reports that replica's applied index", async () => {
    const taskId = await submitTask(cluster);
    const worker = { worker_id: "reader", boot_id: "b", max_concurrent_tasks: 1, circuits: [] };
    expect((await cluster.post("/api/v1/workers", worker)).status).toBe(201);
    const operation = { method: "PUT", body: JSON.stringify({ type: "note", payload: 1 }) };
    const { body } = await cluster.json("/api/v1/operations/read", operation);
    for (const path of PATHS.map((each) => each.replace("TASK", taskId))) {
      for (const prefix of ["", ...cluster.names.map((name) => `/replicas/${name}`)]) {
        for (const query of ["", "?consistency=linearizable", "?consistency=stale"]) {
          const response = await cluster.fetch(`${prefix}${path}${query}`);
          await response.text();
          const index = Number(response.headers.get("x-raft-applied-index"));
          expect([prefix, path, query, response.status]).toEqual([prefix, path, query, 200]);
          // A stale read may lag behind. Every other read must include all acknowledged writes.
          if (query.endsWith("stale")) expect(index).toBeGreaterThan(0);
          else expect(index).toBeGreaterThanOrEqual(Number(body.log_index));
        }
      }
    }
  });

  it("returns 400 for an unknown consistency level", async () => {
    for (const path of PATHS.map((each) => each.replace("TASK", crypto.randomUUID()))) {
      const reply = await cluster.json<ProblemBody>(`${path}?consistency=eventual`);
      expect([path, reply.status, reply.body.detail]).toEqual([
        path,
        400,
        "consistency must be linearizable or stale",
      ]);
    }
  });
});

describe("long polling and pagination", () => {
  it.each([
    "/api/v1/tasks/00000000-0000-4000-8000-000000000000?wait=26",
    "/api/v1/tasks/00000000-0000-4000-8000-000000000000?wait=-1",
    "/events?after=0&wait=soon",
    "/api/v1/tasks?limit=0",
    "/api/v1/tasks?limit=501",
    "/api/v1/tasks?cursor=zzz",
    "/api/v1/tasks?cursor=-5",
    "/api/v1/tasks?cursor=1e3",
    "/api/v1/workers?limit=many",
    "/api/v1/workers?cursor=",
    "/api/v1/operations?limit=501",
    "/events?limit=0",
  ])("GET %s returns 400 and identifies the invalid parameter", async (path) => {
    const reply = await cluster.json<ProblemBody>(path);
    expectProblem(reply, 400, "invalid-request");
    const name = /(wait|limit|cursor)=/.exec(path)?.[1];
    expect(reply.body.errors).toEqual([
      { pointer: `/${name}`, detail: expect.stringMatching(`^${name} must be `) },
    ]);
  });

  it("a long poll times out as specified in the query or the Prefer header", async () => {
    const taskId = await submitTask(cluster);
    for (const [query, headers] of [
      ["?wait=0.3", {}],
      ["", { prefer: "respond-async, wait=1" }],
    ] as const) {
      const begun = await slowestClock(cluster);
      const { body } = await cluster.json(`/api/v1/tasks/${taskId}${query}`, { headers });
      expect(body.status).toBe("pending");
      expect(Date.now() - begun).toBeGreaterThanOrEqual(290);
      expect(Date.now() - begun).toBeLessThan(15_000);
    }
  });
});

describe("a request body", () => {
  it("is parsed as JSON with any content type", async () => {
    for (const type of ["text/plain", "application/x-www-form-urlencoded", "nonsense"]) {
      const { status } = await cluster.post(
        "/api/v1/tasks/merkle",
        { leaves: [Buffer.from(type).toString("hex").slice(0, 64)] },
        { "content-type": type },
      );
      expect(status).toBe(202);
    }
  });

  it.each([
    ["", "the body is empty; it must be a JSON object"],
    ["{leaves:[]}", "the body is not valid JSON"],
    ["[]", "the body must be an object"],
    ["null", "the body must be an object"],
    ['"x"', "the body must be an object"],
    ['{"leaves":["01"]}x', "the body is not valid JSON"],
  ])("the body %j returns 400 with an explanation", async (body, sentence) => {
    const response = await cluster.post("/api/v1/tasks/merkle", body);
    expect(response.status).toBe(400);
    expect(response.body.error).toContain(sentence);
    expect(response.body.success).toBe(false);
  });

  it("a body with invalid UTF-8 returns 400", async () => {
    const { status } = await cluster.json("/events", {
      method: "POST",
      body: new Uint8Array([0x7b, 0xff, 0x7d]),
    });
    expect(status).toBe(400);
  });

  it("an oversized body returns 413, with or without Content-Length", async () => {
    const big = JSON.stringify({ leaves: ["01"], padding: "x".repeat(1_100_000) });
    const huge = JSON.stringify({ worker_id: "w", proof: "x".repeat(5_300_000), public_inputs: [] });
    const small = JSON.stringify({ worker_id: "w", boot_id: "b", padding: "x".repeat(300_000) });
    const whole = (text: string): RequestInit => ({
      method: "POST",
      body: text,
      headers: { "content-type": "text/plain" },
    });
    const chunked = (text: string): RequestInit =>
      ({ method: "POST", body: new Blob([text]).stream(), duplex: "half" }) as RequestInit;
    for (const send of [whole, chunked]) {
      for (const [path, text] of [
        ["/api/v1/tasks/merkle", big],
        ["/events", JSON.stringify(event("Big", { s: "x".repeat(1_048_576) }))],
        ["/api/v1/leases/x.1/complete", huge],
        ["/api/v1/leases/x.1/fail", huge],
        ["/api/v1/leases/x.1/release", small],
        ["/api/v1/workers", small],
        ["/api/v1/workers/w/pull", small],
        ["/api/v1/workers/w/heartbeat", big],
      ] as const) {
        const { status, body } = await cluster.json(path, send(text));
        expect([send.name, path, status, body.code]).toEqual([send.name, path, 413, "too-large"]);
      }
    }
  });
});

describe("GET /openapi.json and GET /docs", () => {
  it("serves the spec, or 304 if the client's ETag is current", async () => {
    const first = await cluster.fetch("/openapi.json");
    expect([first.status, first.headers.get("content-type")]).toEqual([200, "application/json"]);
    const { openapi, paths } = (await first.json()) as { openapi: string; paths: Record<string, unknown> };
    expect([openapi, Object.keys(paths).includes("/api/v1/tasks/{task_id}")]).toEqual(["3.1.0", true]);
    const etag = first.headers.get("etag") ?? "";
    for (const known of [etag, `W/${etag}`, `"other", ${etag}`]) {
      const again = await cluster.fetch("/openapi.json", { headers: { "if-none-match": known } });
      expect([again.status, again.headers.get("etag"), await again.text()]).toEqual([304, etag, ""]);
    }
    const stale = await cluster.fetch("/openapi.json", { headers: { "if-none-match": '"other"' } });
    expect(stale.status).toBe(200);
  });

  it("serves a docs page that loads nothing from other hosts", async () => {
    for (const prefix of ["", "/replicas/coordinator-2"]) {
      const page = await cluster.fetch(`${prefix}/docs`);
      expect([page.status, page.headers.get("content-type")]).toEqual([200, "text/html; charset=utf-8"]);
      expect(page.headers.get("content-security-policy")).toContain("default-src 'none'");
      const html = await page.text();
      const links = Array.from(html.matchAll(/(?:src|spec-url)="([^"]+)"/g), ([, link = ""]) => link);
      expect(links).toHaveLength(2);
      for (const link of links) {
        const url = new URL(link, `${cluster.url}${prefix}/docs`);
        const { status, headers } = await cluster.fetch(url.pathname);
        expect([url.origin, status]).toEqual([cluster.url, 200]);
        expect(headers.get("content-type")).toMatch(/^(text\/javascript|application\/json)/);
      }
    }
    const script = await (await cluster.fetch("/docs/viewer.js")).text();
    expect(script).toContain("openapi-explorer");
  });
});

describe("POST /api/v1/faults/{replica}", () => {
  it("requires a known action and an existing replica", async () => {
    const unknown = await cluster.post("/api/v1/faults/coordinator-1", { action: "explode" });
    expect([unknown.status, unknown.body.error]).toEqual([
      400,
      "action must be one of stop, start, isolate, heal, reset, degrade",
    ]);
    expect((await cluster.post("/api/v1/faults/coordinator-9", { action: "stop" })).status).toBe(404);
  });
});
