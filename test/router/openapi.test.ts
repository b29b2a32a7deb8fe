/** Checks that the OpenAPI document is valid and covers every route. */
import { readFile } from "node:fs/promises";
import { createConfig, lintFromString } from "@redocly/openapi-core";
import { describe, expect, it } from "vitest";
import { apiPage } from "../../scripts/make-api.ts";
import { openApi } from "../../src/router/openapi.ts";
import { routes } from "../../src/router/routes/index.ts";

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, { readonly operationId: string }>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, unknown>> };
}

// Serialize the document, so that we test what clients actually receive.
const text = JSON.stringify(openApi(routes));
const document = JSON.parse(text) as Document;

/** Lints a document against the OpenAPI specification, plus the extra rules that client generators need. */
async function lint(source: string): Promise<readonly string[]> {
  const rules = {
    "no-ambiguous-paths": "error",
    "no-required-schema-properties-undefined": "error",
  } as const;
  const problems = await lintFromString({ source, config: await createConfig({ extends: ["spec"], rules }) });
  return problems.map(({ ruleId, message }) => `${ruleId}: ${message}`);
}

describe("the OpenAPI document", () => {
  it("is valid OpenAPI 3.1", async () => {
    expect(await lint(text)).toEqual([]);
  });

  it("declares no event stream, because OpenAPI Generator's Java client would request it and hang", () => {
    expect(text).not.toContain('"text/event-stream":');
  });

  it("declares the error code of a worker's last failure", () => {
    expect(document.components.schemas.Worker).toHaveProperty("properties.failing.properties.error_code");
  });

  it("would be invalid with two paths that differ only in the name of a parameter", async () => {
    expect(
      await lint(text.replace('"/api/v1/tasks/{circuit}/":', '"/api/v1/tasks/{circuit}":')),
    ).toContainEqual(expect.stringContaining("no-identical-paths"));
  });

  it("doesn't type a response field as a float if requests type it as an integer", () => {
    const typed = (type: string, isRequest: boolean): readonly string[] =>
      Object.entries(document.components.schemas)
        .filter(([name]) => /Request$|^NewTask$/.test(name) === isRequest)
        .flatMap(([, schema]) => [...JSON.stringify(schema).matchAll(/"(\w+)":\{[^{}]*?"type":"(\w+)"/g)])
        .flatMap(([, field = "", found]) => (found === type ? [field] : []));
    const integers = typed("integer", true);
    expect(integers).toContain("priority");
    expect(typed("number", false).filter((field) => integers.includes(field))).toEqual([]);
  });

  it("includes every route, each with a unique operationId", () => {
    const described = Object.entries(document.paths).flatMap(([path, methods]) =>
      Object.keys(methods).map((method) => `${method.toUpperCase()} ${path.replace(/(.)\/$/, "$1")}`),
    );
    const table = routes.map(({ method, path }) => `${method} ${path.replaceAll(/:(\w+)/g, "{$1}")}`);
    expect(described.toSorted()).toEqual([...new Set(table)].toSorted());
    const ids = Object.values(document.paths).flatMap((methods) =>
      Object.values(methods).map(({ operationId }) => operationId),
    );
    expect(ids.toSorted()).toEqual([...new Set(ids)].toSorted());
  });

  it("uses a named schema for every JSON request body, and types proofs as objects", () => {
    const bodies = text.match(
      /"requestBody":\{"required":true,"content":\{"application\/json":\{"schema":\{"[^"]+"/g,
    );
    expect(bodies?.length).toBeGreaterThan(15);
    expect(bodies?.filter((body) => !body.endsWith('"$ref"'))).toEqual([]);
    for (const name of ["CompleteLeaseRequest", "Task"])
      expect(document.components.schemas[name]).toMatchObject({ properties: { proof: { type: "object" } } });
  });

  it("has no undefined references", () => {
    const referred = Array.from(text.matchAll(/"\$ref":"([^"]+)"/g), ([, ref = ""]) => ref);
    expect(referred.length).toBeGreaterThan(20);
    for (const ref of new Set(referred)) {
      const [, name = ""] = /^#\/components\/schemas\/(.+)$/.exec(ref) ?? [];
      expect([ref, name in document.components.schemas]).toEqual([ref, true]);
    }
  });
});

it("declares the types that a generated client needs for batches, files and ranges", () => {
  const { paths, components } = JSON.parse(JSON.stringify(openApi(routes)));
  expect(components.schemas.BatchItem.required).toEqual(["circuit"]);
  expect(components.schemas.BatchItem.properties.files.additionalProperties.$ref).toMatch(/FileReference$/);
  expect(paths["/api/v1/files/{file_id}"].get.parameters).toContainEqual(
    expect.objectContaining({ name: "Range", in: "header" }),
  );
});

it("declares the required fields of the known event kinds, and allows other kinds", () => {
  const { paths, components } = JSON.parse(text);
  const { $ref } = paths["/events"].post.requestBody.content["application/json"].schema;
  const { Critical, Ephemeral } = components.schemas[$ref.split("/").at(-1)].properties.event.properties;
  expect(Critical.properties.ScoreUpdate.required).toEqual(["player_id", "score", "timestamp"]);
  expect(Object.keys({ ...Critical.properties, ...Ephemeral.properties })).toHaveLength(6);
  expect([Critical.additionalProperties, Critical.required]).toEqual([{}, undefined]);
});

describe("docs/reference/api.md", () => {
  it("matches the schemas (run `npm run docs` to update it)", async () => {
    const page = new URL("../../docs/reference/api.md", import.meta.url);
    expect(await readFile(page, "utf8")).toBe(apiPage());
  });
});
