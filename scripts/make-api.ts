/** `npm run docs`: writes docs/reference/api.md from the OpenAPI document. */
import { writeFile } from "node:fs/promises";
import {
  type ProblemCode,
  problemCodes,
  problemIsRetryable,
  problemStatus,
  problemTitle,
} from "../src/api/problem.ts";

import { documentedPath, openApi, pathOf, problemsOf } from "../src/router/openapi.ts";
import { READ_PROBLEMS, type Route, tags, WRITE_PROBLEMS } from "../src/router/route.ts";
import { routes } from "../src/router/routes/index.ts";

const PAGE = new URL("../docs/reference/api.md", import.meta.url);

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly format?: string;
  readonly description?: string;
  readonly enum?: readonly unknown[];
  readonly const?: unknown;
  readonly default?: unknown;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly minItems?: number;
  readonly maxItems?: number;
  readonly minLength?: number;
  readonly maxLength?: number;
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
  readonly anyOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
}

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly required: boolean;
  readonly description?: string;
  readonly schema: Schema;
}

interface Operation {
  readonly operationId: string;
  readonly summary: string;
  readonly description: string;
  readonly parameters?: readonly Parameter[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema: Schema }>> };
  readonly responses: Readonly<
    Record<
      string,
      {
        readonly description: string;
        readonly headers?: Readonly<Record<string, unknown>>;
        readonly content?: Readonly<Record<string, { readonly schema: Schema }>>;
      }
    >
  >;
}

interface Document {
  readonly info: { readonly description: string };
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

const INTEGER_LIMIT = Number.MAX_SAFE_INTEGER;

function bounds(schema: Schema): string {
  const { minimum, maximum, minItems, maxItems, minLength, maxLength } = schema;
  const range = (min: number | undefined, max: number | undefined, unit: string): readonly string[] => {
    const least = min === undefined || min === -INTEGER_LIMIT ? undefined : min;
    const most = max === undefined || max === INTEGER_LIMIT ? undefined : max;
    if (least === undefined && most === undefined) return [];
    if (most === undefined) return [`At least ${least}${unit}.`];
    if (least === undefined) return [`At most ${most}${unit}.`];
    return [least === most ? `Exactly ${most}${unit}.` : `${least} to ${most}${unit}.`];
  };
  return [
    ...range(minimum, maximum, ""),
    ...range(minItems, maxItems, " items"),
    ...range(minLength, maxLength, " characters"),
  ].join(" ");
}

function typeOf(schema: Schema): string {
  if (schema.$ref !== undefined)
    return `[${schema.$ref.split("/").at(-1)}](#${schema.$ref.split("/").at(-1)?.toLowerCase()})`;
  if (schema.const !== undefined) return `\`${JSON.stringify(schema.const)}\``;
  if (schema.enum !== undefined) return schema.enum.map((value) => `\`${String(value)}\``).join(" ");
  const choices = schema.anyOf ?? schema.oneOf;
  if (choices !== undefined) return [...new Set(choices.map(typeOf))].join(" or ");
  if (schema.type === "array")
    return `list of ${schema.items === undefined ? "anything" : typeOf(schema.items)}`;
  if (schema.type === "object" && schema.properties !== undefined) {
    return `{${Object.entries(schema.properties)
      .map(([name, field]) => `${name}${schema.required?.includes(name) ? "" : "?"}: ${typeOf(field)}`)
      .join(", ")}}`;
  }
  if (schema.type === undefined)
    return schema.allOf === undefined ? "anything" : schema.allOf.map(typeOf).join(" and ");
  return [schema.type, schema.type === "string" ? schema.format : undefined]
    .flat()
    .filter((part) => part !== undefined)
    .join(" ");
}

function cell(text: string): string {
  return text.replaceAll("|", "\\|").replaceAll("\n", " ");
}

function fieldRow(name: string, schema: Schema, required: boolean): string {
  const preset = schema.default === undefined ? "" : `Default: \`${JSON.stringify(schema.default)}\`.`;
  const notes = [required ? "" : "Optional.", bounds(schema), preset, schema.description ?? ""].filter(
    (note) => note !== "",
  );
  return `| \`${name}\` | ${cell(typeOf(schema))} | ${cell(notes.join(" "))} |`;
}

function fields(schema: Schema): readonly string[] {
  if (schema.allOf !== undefined) return schema.allOf.flatMap(fields);
  return Object.entries(schema.properties ?? {}).map(([name, field]) =>
    fieldRow(name, field, schema.required?.includes(name) === true),
  );
}

function table(rows: readonly string[]): string {
  return ["| Field | Type | Description |", "|---|---|---|", ...rows].join("\n");
}

function parameterRow({ name, in: place, required, schema, description = "" }: Parameter): string {
  const text = place === "header" ? `Sent as a header. ${description}`.trim() : description;
  return fieldRow(name, { ...schema, description: text }, required);
}

/** Returns whether many routes accept a parameter, in which case the page describes it only once. */
function isCommon({ name }: Parameter): boolean {
  return name === "consistency" || name === "Idempotency-Key";
}

function commonParameters({ paths }: Document): string {
  const parameters = Object.values(paths)
    .flatMap((methods) => Object.values(methods))
    .flatMap(({ parameters = [] }) => parameters.filter(isCommon));
  const rows = new Set(parameters.map(parameterRow));
  if (rows.size !== new Set(parameters.map(({ name }) => name)).size)
    throw new Error("a common parameter must have the same description on every route");
  return table([...rows]);
}

function nameOf({ $ref }: Schema): string | undefined {
  return $ref?.split("/").at(-1);
}

/** Resolves a request body's schema, and its variants if it is a union. */
function formsOf({ components: { schemas } }: Document, body: Schema) {
  const resolved = (schema: Schema): Schema => schemas[nameOf(schema) ?? ""] ?? schema;
  const schema = resolved(body);
  const choices = schema.anyOf ?? schema.oneOf;
  return { schema, choices: choices?.map(resolved), names: [body, ...(choices ?? [])].map(nameOf) };
}

function bodySection(document: Document, body: Schema): string {
  const { schema, choices } = formsOf(document, body);
  if (choices !== undefined) {
    const forms = choices.map((choice) => ({
      title: choice.description ?? `\`${choice.properties?.system?.const}\``,
      rows: fields(choice),
    }));
    const shared = forms[0]?.rows.filter((row) => forms.every(({ rows }) => rows.includes(row))) ?? [];
    // Show a long row only in the first form that has it.
    const once = (row: string, title: string): string => {
      const first = forms.find(({ rows }) => rows.includes(row))?.title;
      return first === title ? row : row.replace(/^(\| `\w+` \| ).{80,}/, `$1As for ${first} | |`);
    };
    return [
      ...forms.map(
        ({ title, rows }) =>
          `Body for ${title}:\n\n${table(rows.filter((row) => !shared.includes(row)).map((row) => once(row, title)))}`,
      ),
      `Fields common to all of these:\n\n${table(shared)}`,
    ].join("\n\n");
  }
  const rows = fields(schema);
  return rows.length === 0 ? `Body: ${typeOf(schema)}` : `Body:\n\n${table(rows)}`;
}

/** Problems that routes can return without declaring them. */
const generalProblems = problemCodes.filter((code) =>
  routes.some((route) => problemsOf(route).includes(code) && !route.problems?.includes(code)),
);

function codeList(codes: readonly ProblemCode[]): string {
  return codes.map((code) => `\`${code}\``).join(", ");
}

function problemsLine({ problems = [] }: Route): string {
  const groups = { "write problems": WRITE_PROBLEMS, "read problems": READ_PROBLEMS };
  const group = Object.entries(groups).find(([, codes]) => codes.every((code) => problems.includes(code)));
  const shared: readonly ProblemCode[] = group?.[1] ?? [];
  const own = problems.filter((code) => !shared.includes(code) && !generalProblems.includes(code));
  const parts = [
    ...own.map((code) => `${problemStatus(code)} \`${code}\``),
    ...(group === undefined ? [] : [`[${group[0]}](#problems)`]),
    "[general problems](#problems)",
  ];
  return `Problems: ${parts.join(", ")}`;
}

function operationSection(document: Document, route: Route): string {
  const path = pathOf(route);
  const operation = document.paths[documentedPath(route)]?.[route.method.toLowerCase()];
  if (operation === undefined) throw new Error(`${route.operationId} is not in the OpenAPI document`);
  const { summary, description, parameters = [], requestBody, responses } = operation;
  const own = parameters.filter((parameter) => parameter.in !== "path" && !isCommon(parameter));
  const common = parameters.filter(isCommon);
  const [bodyType, body] = Object.entries(requestBody?.content ?? {})[0] ?? [];
  const replies = Object.entries(responses)
    .filter(
      ([, { content }]) =>
        content === undefined || Object.keys(content).some((type) => !type.includes("problem")),
    )
    .map(([status, response]) => {
      const shapes = Object.entries(response.content ?? {})
        .filter(([type]) => !type.includes("problem"))
        .map(([type, { schema }]) => (type === "application/json" ? typeOf(schema) : `\`${type}\``));
      const headers = Object.keys(response.headers ?? {}).map((name) => `\`${name}\``);
      return `| ${status} | ${cell(response.description)} | ${cell(shapes.join(", "))} | ${headers.join(" ")} |`;
    });
  const introduction = [`### \`${route.method} ${path}\``, `${summary}. ${description}`];
  return [
    ...introduction,
    ...(own.length === 0 ? [] : ["Parameters:", table(own.map(parameterRow))]),
    ...(common.length === 0
      ? []
      : [`Accepts ${common.map(({ name }) => `[\`${name}\`](#common-parameters)`).join(" and ")}.`]),
    ...(body === undefined
      ? []
      : [bodyType === "application/json" ? bodySection(document, body.schema) : `Body: \`${bodyType}\``]),
    ["| Status | Description | Body | Headers |", "|---|---|---|---|", ...replies].join("\n"),
    problemsLine(route),
  ].join("\n\n");
}

function schemaSection([name, schema]: readonly [string, Schema]): string {
  const rows = fields(schema);
  const content = rows.length === 0 ? typeOf(schema) : table(rows);
  return [`### ${name}`, ...(schema.description === undefined ? [] : [schema.description]), content].join(
    "\n\n",
  );
}

/** The expected content of docs/reference/api.md. */
export function apiPage(): string {
  const document = openApi(routes) as unknown as Document;
  const sections = Object.entries(tags).flatMap(([tag, meaning]) => {
    const own = routes.filter((route) => route.tag === tag);
    return [`## ${tag}\n\n${meaning}`, ...own.map((route) => operationSection(document, route))];
  });
  // Request schemas are already shown with their routes, so leave them out of the Schemas section.
  const requests = Object.values(document.paths)
    .flatMap((methods) => Object.values(methods))
    .flatMap(({ requestBody }) => Object.values(requestBody?.content ?? {}))
    .flatMap(({ schema }) => formsOf(document, schema).names);
  const codes = problemCodes.map(
    (code) =>
      `| \`${code}\` | ${problemStatus(code)} | ${problemTitle(code)} | ${problemIsRetryable(code) ? "yes" : ""} |`,
  );
  const page = `${[
    "# HTTP API",
    "This page is generated from the API's schemas by `npm run docs`. A running cluster serves the same reference as an OpenAPI document at `/openapi.json`, and as an API browser at `/docs`. Nested fields marked with `?` are optional.",
    document.info.description,
    "## Common parameters",
    commonParameters(document),
    ...sections,
    "## Problems",
    `Any route can return these general problems, depending on the role, parameters and body that it requires: ${codeList(generalProblems)}.`,
    `Most routes that read data can also return these read problems: ${codeList(READ_PROBLEMS)}.`,
    `Routes that change data can return the write problems, which are the read problems plus ${codeList(WRITE_PROBLEMS.filter((code) => !(READ_PROBLEMS as readonly ProblemCode[]).includes(code)))}.`,
    ["| Code | Status | Title | Retryable |", "|---|---|---|---|", ...codes].join("\n"),
    "`removal-unsafe` and `transfer-failed` aren't retryable if the cluster has only one voter.",
    "## Schemas",
    ...Object.entries(document.components.schemas)
      .filter(([name]) => !requests.includes(name))
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(schemaSection),
  ].join("\n\n")}\n`;
  // Links in the descriptions are relative to docs/, but this page is one directory deeper.
  return page.replaceAll(/\]\((?=[\w/-]+\.md)/g, "](../");
}

if (import.meta.main) await writeFile(PAGE, apiPage());
