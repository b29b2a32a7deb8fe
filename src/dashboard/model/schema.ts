/** The fields of a form, as a JSON Schema describes them. */

export type Json = string | number | boolean | null | readonly Json[] | JsonObject;
export interface JsonObject {
  readonly [name: string]: Json | undefined;
}

interface Common {
  readonly description?: string | undefined;
  /** The value is masked, and never kept. */
  readonly secret?: boolean | undefined;
  readonly initial?: Json | undefined;
}

/** A field with one input. */
export type InputField = Common &
  (
    | {
        readonly kind: "text";
        readonly pattern?: string | undefined;
        readonly allowsEmpty?: boolean;
        /** A large random number is a good value. */
        readonly isRandom?: boolean;
      }
    | { readonly kind: "number" }
    | { readonly kind: "boolean" }
    | { readonly kind: "choice"; readonly options: readonly Json[] }
    /** A period is entered like `10 min`, and its value is in milliseconds. */
    | { readonly kind: "period" }
    | { readonly kind: "time" }
    /** A number or a list of numbers, as circuits take them. */
    | { readonly kind: "signal" }
    | { readonly kind: "json" }
  );

export type ListField = Common & {
  readonly kind: "list";
  readonly item: Field;
  readonly min: number;
  readonly max: number;
};

export interface Property {
  readonly name: string;
  readonly label: string;
  readonly required: boolean;
  readonly field: Field;
}

export type ObjectField = Common & { readonly kind: "object"; readonly properties: readonly Property[] };

/** An object whose names the user chooses. */
export type RecordField = Common & {
  readonly kind: "record";
  /** The names that the record has before the user adds any. */
  readonly names: readonly string[];
  readonly fieldOf: (name: string) => Field;
};

export type Field = InputField | ListField | ObjectField | RecordField;

export function isObject(value: Json | undefined): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

function text(value: Json | undefined): string | undefined {
  return typeof value === "string" ? value : undefined;
}

function number(value: Json | undefined): number | undefined {
  return typeof value === "number" ? value : undefined;
}

export function list(value: Json | undefined): readonly Json[] {
  return Array.isArray(value) ? value : [];
}

/** `leaf_index` is shown as "Leaf index". */
function labelOf(name: string): string {
  const words = name.replaceAll("_", " ");
  return words.charAt(0).toUpperCase() + words.slice(1);
}

/** Keywords that change which values are allowed, and that no input can show. */
const BEYOND_INPUTS = ["$ref", "allOf", "anyOf", "oneOf", "not", "if", "patternProperties", "prefixItems"];

/**
 * A field that no rule covers is entered as JSON.
 *
 * @param within whether the field is part of a secret one
 */
export function fieldOf(schema: Json | undefined, within = false): Field {
  if (!isObject(schema)) return { kind: "json", secret: within };
  const secret = within || schema.writeOnly === true;
  return {
    ...shapeOf(schema, secret),
    description: text(schema.description),
    initial: schema.default,
    secret,
  };
}

function shapeOf(schema: JsonObject, secret: boolean): Field {
  if (BEYOND_INPUTS.some((keyword) => keyword in schema)) return { kind: "json" };
  if (schema.const !== undefined) return { kind: "choice", options: [schema.const] };
  if (schema.enum !== undefined) return { kind: "choice", options: list(schema.enum) };
  switch (schema.type) {
    case "string":
      return stringField(schema);
    case "integer":
    case "number":
      return { kind: schema.format === "milliseconds" ? "period" : "number" };
    case "boolean":
      return { kind: "boolean" };
    case "array":
      return {
        kind: "list",
        item: fieldOf(schema.items, secret),
        min: number(schema.minItems) ?? 0,
        max: number(schema.maxItems) ?? Number.POSITIVE_INFINITY,
      };
    case "object":
      return objectField(schema, secret);
    default:
      return { kind: "json" };
  }
}

function stringField({ format, pattern, minLength = 0, "x-random": random }: JsonObject): Field {
  if (format === "date-time") return { kind: "time" };
  const fits = (example: string): boolean => pattern === undefined || new RegExp(`${pattern}`).test(example);
  return {
    kind: "text",
    pattern: text(pattern),
    allowsEmpty: minLength === 0 && format === undefined && fits(""),
    isRandom: random === true && fits(`${2n ** 247n}`),
  };
}

function objectField({ properties, required, additionalProperties }: JsonObject, secret: boolean): Field {
  if (isObject(properties)) {
    const names = new Set(list(required));
    return {
      kind: "object",
      properties: Object.entries(properties).map(([name, property]) => ({
        name,
        label: (isObject(property) ? text(property.title) : undefined) ?? labelOf(name),
        required: names.has(name),
        field: fieldOf(property, secret),
      })),
    };
  }
  if (!isObject(additionalProperties)) return { kind: "json" };
  const value = fieldOf(additionalProperties, secret);
  return { kind: "record", names: [], fieldOf: () => value };
}

/** A valid value, if the schema or each of its required parts has an example. */
export function exampleOf(schema: Json | undefined): Json | undefined {
  if (!isObject(schema)) return undefined;
  const [example = schema.default] = list(schema.examples);
  if (example !== undefined || !isObject(schema.properties)) return example;
  const parts = Object.entries(schema.properties).map(([name, part]) => [name, exampleOf(part)] as const);
  const known = parts.filter(([, part]) => part !== undefined);
  const missing = parts.some(([name, part]) => part === undefined && list(schema.required).includes(name));
  return missing || known.length === 0 ? undefined : Object.fromEntries(known);
}
