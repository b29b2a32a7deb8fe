/**
 * Checks that clients of earlier releases still work, by comparing the OpenAPI document with that of each
 * recorded release. The document from commit e565f09 represents the earliest releases.
 */
import { readFileSync } from "node:fs";
import { brotliDecompressSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import { openApi } from "../../src/router/openapi.ts";
import { routes } from "../../src/router/routes/index.ts";
import { documentOf, LISTED } from "../release/releases.ts";
import { type Document, incompatibilities } from "./compatibility.ts";

/**
 * Corrects an earlier release's document to match what its router actually returned. Two optional fields were
 * marked as required: a circuit's `verifying_key` and an operation's `payload`. We recognize their schemas by
 * the sibling fields `vk_hash` and `state`.
 *
 * It also drops the event stream's content type, which only 0.14.0 declared. The router still serves the stream.
 */
function corrected(document: Document): Document {
  const optional = { verifying_key: "vk_hash", payload: "state" };
  return JSON.parse(JSON.stringify(document), (key, value) => {
    if (key === "text/event-stream") return undefined;
    if (key !== "required" || !Array.isArray(value)) return value;
    return value.filter((name) => !value.includes(optional[name as keyof typeof optional]));
  });
}

const file = readFileSync(new URL("openapi-e565f09.json.br", import.meta.url));
const before = corrected(JSON.parse(brotliDecompressSync(file).toString()));
const current = JSON.stringify(openApi(routes));
/**
 * The current OpenAPI document. We compare patterns as text, so the `blocked` value that was added to the
 * status filter's pattern would look like a breaking change. It is therefore removed here.
 */
const after = JSON.parse(current.replaceAll("(blocked|", "(")) as Document;

/**
 * Matches a harmless difference: public inputs can now be null. That happens only if the prover computes
 * them, which requires a registered circuit, and registered circuits didn't exist at commit e565f09.
 */
const FOR_REGISTERED_CIRCUITS = /\.public_inputs\[\]: can be null$/;

test("no route, field, status or value of the earliest API has been removed or changed", () => {
  expect(Object.keys(before.paths).length).toBe(43);
  const found = incompatibilities(before, after);
  expect(found.filter((line) => !FOR_REGISTERED_CIRCUITS.test(line))).toEqual([]);
});

test.each(LISTED)("the API is backward compatible with release %s", (version) => {
  expect(incompatibilities(corrected(documentOf(version)), JSON.parse(current))).toEqual([]);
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
