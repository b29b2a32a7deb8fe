import { describe, expect, it } from "vitest";
import { problem, problemBody, problemCodes, problemReply, problemStatus } from "../../src/api/problem.ts";

const request = { instance: "/events", request_id: "r-1" };

describe("a problem response", () => {
  it("lists the RFC 9457 fields, then Troika's own, then those for older clients", () => {
    const body = problemBody(
      problem("no-leader", "there is no leader", { extra: { log_index: null } }),
      request,
    );
    expect(JSON.stringify(body)).toBe(
      '{"type":"urn:troika:problem:no-leader","title":"No leader","status":503,"detail":"there is no leader",' +
        '"instance":"/events","code":"no-leader","retryable":true,"request_id":"r-1","success":false,' +
        '"error":"there is no leader","log_index":null}',
    );
  });

  it("lists the fields that are wrong", () => {
    const errors = [{ pointer: "/leaves", detail: "leaves must be a list" }];
    expect(
      problemBody(problem("invalid-request", "leaves must be a list", { errors }), request),
    ).toMatchObject({
      status: 400,
      errors,
    });
  });

  it("sets Retry-After on a 503, rounded up to at least one whole second", () => {
    const seconds = (ms?: number) =>
      problemReply(problem("overloaded", "busy", ms === undefined ? {} : { retry_after_ms: ms }), request)
        .headers["retry-after"];
    expect([seconds(), seconds(0), seconds(1), seconds(2_500)]).toEqual(["1", "1", "1", "3"]);
    for (const code of ["not-found", "too-large"] as const) {
      const { headers } = problemReply(problem(code, "no", { retry_after_ms: 0 }), request);
      expect(headers["retry-after"]).toBeUndefined();
    }
  });

  it("is application/problem+json for every code", () => {
    for (const code of problemCodes) {
      const { status, headers, body } = problemReply(problem(code, "because"), request);
      expect(status).toBe(problemStatus(code));
      expect(headers["content-type"]).toBe("application/problem+json");
      expect(JSON.parse(body ?? "")).toMatchObject({ status, code, success: false });
    }
  });

  it("is marked retryable only for codes where a retry may help", () => {
    const retryable = problemCodes.filter((code) => problemBody(problem(code, ""), request).retryable);
    expect(retryable.toSorted()).toEqual([
      "change-in-progress",
      "commit-outcome-unknown",
      "import-in-progress",
      "internal",
      "learner-behind",
      "no-leader",
      "not-founded",
      "overloaded",
      "rate-limited",
      "removal-unsafe",
      "removed",
      "replica-failed",
      "replica-stopped",
      "replica-unreachable",
      "state-differs",
      "storage-damaged",
      "storage-lost",
      "store-failed",
      "transfer-failed",
      "upload-too-slow",
      "version-unknown",
    ]);
  });
});
