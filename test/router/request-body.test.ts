/** Tests how the router reads request bodies that are large, or on which the response doesn't depend. */
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { parseConfiguration } from "../../src/config/configuration.ts";
import { BODY_LIMITS } from "../../src/config/memory.ts";
import { type BodyMemory, bodyMemory, SMALL_BYTES_MAX } from "../../src/router/request/body-memory.ts";
import { NESTING_MAX, VALUES_MAX } from "../../src/router/request/json-body.ts";
import { routes } from "../../src/router/routes/index.ts";
import { fakeGroup, timed } from "./fake-group.ts";
import { sendRequest } from "./send-request.ts";

const TOKENS = JSON.stringify([{ name: "o", role: "operator", sha256: "0".repeat(64) }]);
const MIB = 1_048_576;
const BUDGET_BYTES = BODY_LIMITS.received;

it("without a token, the router reads 1 MiB of a large body, cancels the rest and returns 401", async () => {
  const piece = new Uint8Array(65_536);
  let sent = 0;
  let cancelled = false;
  const body = new ReadableStream<Uint8Array>({
    pull(controller) {
      if (sent >= 95 * MIB) controller.close();
      else controller.enqueue(piece);
      sent += piece.byteLength;
    },
    cancel() {
      cancelled = true;
    },
  });
  const init = { method: "POST", body, duplex: "half" } as RequestInit;
  const { status } = await sendRequest(fakeGroup(), "/api/v1/cluster/import", init, {
    TROIKA_TOKENS: TOKENS,
  });
  expect([status, cancelled]).toEqual([401, true]);
  expect(sent).toBeLessThan(2 * MIB);
});

it("without authentication, the router reads a rejected upload to the end so that the client receives the error", async () => {
  let left = 8;
  const body = new ReadableStream<Uint8Array>({
    pull: (controller) => (left-- > 0 ? controller.enqueue(new Uint8Array(MIB)) : controller.close()),
  });
  const init = { method: "PUT", body, duplex: "half" } as RequestInit;
  expect((await sendRequest(fakeGroup(), "/api/v1/files/none/parts/0", init)).status).toBeGreaterThan(400);
  expect(left).toBe(-1);
});

describe("a body that", () => {
  beforeEach(() => void vi.spyOn(console, "log").mockImplementation(() => {}));
  afterEach(() => void vi.restoreAllMocks());

  async function post(path: string, body: RequestInit["body"], headers = {}) {
    const init = { method: "POST", body, headers, duplex: "half" } as RequestInit;
    const { status, body: problem } = await sendRequest(fakeGroup(), path, init);
    return `${status} ${problem.detail}`;
  }

  it("is longer than its Content-Length is read to its end, as it is behind a gateway Worker", async () => {
    const body = `${" ".repeat(200_000)}{}`;
    expect(await post("/events", body, { "content-length": "100000" })).toMatch(/^400 event is missing/);
    expect(await post("/events", body.padEnd(MIB + 1), { "content-length": "100000" })).toMatch(/^413/);
  });

  it.each([
    ["/events", {}],
    ["/events", { "content-length": "10" }],
    ["/api/v1/cluster/import", {}],
  ])("is interrupted isn't an unexpected error: %s", async (path, headers) => {
    const body = new ReadableStream({ pull: (controller) => controller.error(new Error("connection lost")) });
    expect(await post(path, body, headers)).toMatch(/^400 the upload ended before/);
  });

  it("is nested too deeply is rejected with the limit", async () => {
    const nested = (levels: number) => `{"event":${"[".repeat(levels)}${"]".repeat(levels)}}`;
    expect(await post("/events", nested(NESTING_MAX))).toMatch(/^400 event must be an object/);
    expect(await post("/events", nested(NESTING_MAX + 1))).toBe(
      "400 the body is nested more than 1000 levels deep",
    );
  });

  it.each(["/api/v1/proofs/verify", "/api/v1/tasks/batch"])(
    "has too many values is rejected with the limit: %s",
    async (path) => {
      const list = (count: number) => `[${"0,".repeat(count - 1)}0]`;
      expect(await post(path, list(VALUES_MAX))).toMatch(/^400 the body must be an object/);
      expect(await post(path, list(VALUES_MAX + 1))).toBe(
        "413 the body has more than the limit of 525000 values and field names",
      );
    },
  );

  it.each(["/api/v1/operations", "/api/v1/tasks/batch"])(
    "has too many items is rejected with the limit: %s",
    async (path) => {
      expect(await post(path, `{"items":[${"{},".repeat(1_000_000)}{}]}`)).toBe(
        "400 items must have at most 500 items",
      );
    },
  );
});

describe("the budget for large bodies", () => {
  const HOST = { HOST_REPLICA: "coordinator-1", PEER_SECRET: "a".repeat(64) };
  let other: BodyMemory;
  beforeEach(() => {
    vi.useFakeTimers({ toFake: ["Date", "setTimeout", "clearTimeout", "setInterval", "clearInterval"] });
    vi.spyOn(console, "log").mockImplementation(() => {});
    other = bodyMemory(parseConfiguration({}), false);
  });
  afterEach(() => {
    other.release();
    vi.useRealTimers();
    vi.restoreAllMocks();
  });

  /** Sends a body that isn't valid JSON, so that a handler which reads it needs no replica. */
  async function send(method: string, path: string, bytes: number, chunked: boolean, env = {}) {
    const headers = chunked ? {} : { "content-length": String(bytes) };
    const init = { method, headers, body: "?".repeat(bytes) };
    return (await sendRequest(fakeGroup(), path, init, { BENCH: "on", FAULTS: "on", ...env })).body;
  }

  it.each([false, true])("applies to every route that reads a body (chunked: %s)", async (chunked) => {
    await other.weigh(MIB, 5 * MIB);
    await other.weigh(MIB, MIB - 2_048);
    // Parts of files are streamed to the store.
    const reading = routes.filter(
      ({ body, documentedBody, bodyType }) =>
        (body ?? documentedBody) && bodyType !== "application/octet-stream",
    );
    const sending = reading.map(async ({ method, path }) => {
      const url = path
        .replace(":circuit", "noop")
        .replace(":replica", "coordinator-1")
        .replace(/:\w+/g, crypto.randomUUID());
      const { code, detail, retryable } = await send(method, url, SMALL_BYTES_MAX + 1, chunked);
      return code === "overloaded" && retryable && /large requests/.test(`${detail}`)
        ? []
        : [`${path}: ${detail}`];
    });
    expect(reading.length).toBeGreaterThan(20);
    expect((await timed(Promise.all(sending))).result.flat()).toEqual([]);
  });

  it.each([false, true])("doesn't delay a small body (chunked: %s)", async (chunked) => {
    await other.reserve(BUDGET_BYTES);
    expect((await send("POST", "/events", SMALL_BYTES_MAX, chunked)).code).toBe("invalid-request");
  });

  it.each([false, true])("is returned after an error (chunked: %s)", async (chunked) => {
    expect((await send("POST", "/events", MIB, chunked)).code).toBe("invalid-request");
    expect((await send("POST", "/events", MIB + 1, chunked)).code).toBe("too-large");
    expect((await timed(other.reserve(BUDGET_BYTES))).result).toBe(true);
  });

  it("is larger on a host", async () => {
    other = bodyMemory(parseConfiguration(HOST), false);
    await other.reserve(10 * BUDGET_BYTES);
    expect((await send("POST", "/events", MIB, false, HOST)).code).toBe("invalid-request");
  });
});
