/** Checks that clients of the last release still work, by comparing its OpenAPI document with the current one. */
import { describe, expect, test } from "vitest";
import { openApi } from "../../src/router/openapi.ts";
import { routes } from "../../src/router/routes/index.ts";
import { releasedDocument } from "../release/releases.ts";
import { type Document, incompatibilities } from "./compatibility.ts";

test("the API is backward compatible with the last release", () => {
  const breaksInChangelog = [
    "GET /api/v1/tasks 200.file: is gone",
    "POST /api/v1/tasks/{circuit}/strict: is gone",
    "POST /api/v1/tasks/batch/strict: is gone",
  ];
  // The check can't compare patterns. This one still accepts every X25519 recipient.
  const widened = [
    "POST /api/v1/tasks/batch request.items[].sealed.recipient",
    "POST /api/v1/tasks/{circuit}/ request.sealed.recipient",
    "POST /api/v1/workers request.recipients[]",
  ].map((field) => `${field}: has the pattern ^age1(?:[02-9ac-hj-np-z]{58}|pq1[02-9ac-hj-np-z]{1952})$`);
  const breaks = incompatibilities(releasedDocument(), JSON.parse(JSON.stringify(openApi(routes))));
  expect(breaks.toSorted()).toEqual([...breaksInChangelog, ...widened].toSorted());
});

describe("the compatibility check", () => {
  const document = (schema: object, side: "request" | "response" = "response"): Document => {
    const content = { "application/json": { schema } };
    const operation =
      side === "request" ? { requestBody: { content } } : { responses: { "200": { content }, "404": {} } };
    return JSON.parse(JSON.stringify({ paths: { "/x": { get: operation } }, components: {} }));
  };
  const object = (properties: object, ...required: string[]) => ({ type: "object", properties, required });
  const text = { type: "string" };
  const number = { type: "integer", maximum: 10 };

  test.each<[string, object, object, string]>([
    ["a field that is gone", object({ a: text }), object({}), "GET /x 200.a: is gone"],
    ["another type", object({ a: text }), object({ a: number }), "GET /x 200.a: no longer string"],
    [
      "a field that can be absent",
      object({ a: text }, "a"),
      object({ a: text }),
      "GET /x 200.a: can be absent now",
    ],
    ["a value that is gone", { enum: ["a", "b"] }, { enum: ["a"] }, "GET /x 200: b is gone"],
  ])("reports a breaking change in a response: %s", (_, was, is, line) => {
    expect(incompatibilities(document(was), document(is))).toContain(line);
    expect(incompatibilities(document(was), document(was))).toEqual([]);
  });

  test.each<[string, object, object, string]>([
    ["a new required field", object({}), object({ a: text }, "a"), "GET /x request.a: is required now"],
    ["a lower limit", number, { ...number, maximum: 9 }, "GET /x request: maximum is 9, and was 10"],
    ["a new limit", text, { ...text, maxLength: 9 }, "GET /x request: maxLength is 9, and was undefined"],
    ["a new pattern", text, { ...text, pattern: "^a" }, "GET /x request: has the pattern ^a"],
  ])("reports %s in a request", (_, was, is, line) => {
    expect(incompatibilities(document(was, "request"), document(is, "request"))).toContain(line);
  });

  test("reports removed routes, methods and statuses", () => {
    const was = document({});
    expect(incompatibilities(was, { ...was, paths: {} })).toEqual(["GET /x: is gone"]);
    const is: Document = { ...was, paths: { "/x": { get: { responses: { "200": {} } } } } };
    expect(incompatibilities(was, is)).toEqual([
      "GET /x 200: no application/json any more",
      "GET /x 404: is gone",
    ]);
  });

  test("ignores added variants and fields", () => {
    const is = { anyOf: [object({ b: text }, "b"), object({ a: text, b: text }, "a")] };
    expect(incompatibilities(document(object({ a: text }, "a")), document(is))).toEqual([]);
  });
});
