/** Holds a form's state (the "draft"), and converts it to a JSON request body. */
import { parseExactJson } from "../../api/json-file.ts";
import type { FieldError } from "../../api/problem.ts";
import { rootOf } from "../../proofs/inputs/signal-input.ts";
import { changesValue } from "../../util/exact-numbers.ts";
import { isObject } from "../../util/objects.ts";
import {
  type Field,
  type InputField,
  type Json,
  type ListField,
  list,
  type ObjectField,
  type RecordField,
} from "./schema.ts";

export interface Entry {
  readonly name: string;
  readonly label: string;
  readonly required: boolean;
  readonly draft: Draft;
}

export interface InputDraft {
  readonly kind: "input";
  readonly field: InputField;
  readonly text: string;
}

export interface ListDraft {
  readonly kind: "list";
  readonly field: ListField;
  readonly items: readonly Draft[];
}

export interface ObjectDraft {
  readonly kind: "object";
  readonly field: ObjectField | RecordField;
  readonly entries: readonly Entry[];
}

export type Draft = InputDraft | ListDraft | ObjectDraft;

/** Creates the form state for a field, prefilled with `value` or the field's default, if any. */
export function draftOf(field: Field, value: Json | undefined = field.initial): Draft {
  switch (field.kind) {
    case "list": {
      const items = list(value).map((item) => draftOf(field.item, item));
      const missing = value === undefined ? Math.max(1, field.min) : 0;
      return {
        kind: "list",
        field,
        items: [...items, ...Array.from({ length: missing }, () => draftOf(field.item))],
      };
    }
    case "object":
      return objectDraft(field, value);
    case "record": {
      const values = isObject(value)
        ? value
        : Object.fromEntries(field.names.map((name) => [name, undefined]));
      const entries = Object.entries(values).map(([name, item]) => entryOf(field, name, item));
      return { kind: "object", field, entries };
    }
    default:
      return { kind: "input", field, text: textOf(field, value) };
  }
}

export function objectDraft(field: ObjectField, value?: Json): ObjectDraft {
  const values = isObject(value) ? value : {};
  const entries = field.properties.map(({ name, label, required, field }) => {
    return { name, label, required, draft: draftOf(field, values[name]) };
  });
  return { kind: "object", field, entries };
}

export function entryOf(field: RecordField, name: string, value?: Json): Entry {
  return { name, label: name, required: false, draft: draftOf(field.fieldOf(name), value) };
}

/** Replaces the entry that has the same name. */
export function withEntry(draft: ObjectDraft, entry: Entry): ObjectDraft {
  return { ...draft, entries: draft.entries.map((one) => (one.name === entry.name ? entry : one)) };
}

/** Renames an entry, keeping its value. */
export function renamed(record: RecordField, { draft }: Entry, name: string): Entry {
  const entry = entryOf(record, name);
  const isInput = draft.kind === "input" && entry.draft.kind === "input";
  return { ...entry, draft: isInput ? { ...entry.draft, text: draft.text } : draft };
}

function textOf({ kind }: InputField, value: Json | undefined): string {
  if (value === undefined) return "";
  return typeof value === "object" || kind === "json" || kind === "choice"
    ? JSON.stringify(value)
    : String(value);
}

export interface Reading {
  /** The field's JSON value, or undefined if the field is omitted. */
  readonly value: Json | undefined;
  /**
   * Errors for input that can't be converted to JSON. All other validation is left to the server, which has
   * better messages.
   */
  readonly errors: readonly FieldError[];
}

interface Position {
  readonly name: string;
  readonly pointer: string;
  readonly required: boolean;
}

const BODY: Position = { name: "the body", pointer: "", required: true };
const HIDDEN = "…";

function below(parent: Position, name: string | number, required: boolean): Position {
  return { name: String(name), pointer: pointerTo(parent.pointer, name), required };
}

export function pointerTo(parent: string, name: string | number): string {
  return `${parent}/${String(name).replaceAll("~", "~0").replaceAll("/", "~1")}`;
}

/**
 * Converts a draft to JSON and collects any errors.
 *
 * @param masked Replaces secret values with `…`.
 */
export function read(draft: Draft, masked = false, at: Position = BODY): Reading {
  if (!at.required && !isFilled(draft)) return { value: undefined, errors: halfFilled(draft, at) };
  if (draft.kind === "input" && masked && draft.field.secret) return { value: HIDDEN, errors: [] };
  if (draft.kind === "input") return readInput(draft.field, draft.text, at);
  if (draft.kind === "list") {
    // Drop only trailing empty items, so that the indexes in errors still match the form's rows.
    const given = itemsOf(draft);
    const length = Math.max(draft.field.min, given.findLastIndex(isFilled) + 1);
    const items = given.slice(0, length).map((item, i) => read(item, masked, below(at, i, true)));
    return { value: items.map(({ value = "" }) => value), errors: items.flatMap(({ errors }) => errors) };
  }
  const named = draft.entries.filter(({ name }) => name !== "");
  const twice = named.filter(({ name }, i) => named.findIndex((entry) => entry.name === name) !== i);
  const fields = named.map(({ name, required, draft }) => {
    return { name, ...read(draft, masked, below(at, name, required)) };
  });
  return {
    value: Object.fromEntries(
      fields.flatMap(({ name, value }) => (value === undefined ? [] : [[name, value]])),
    ),
    errors: [
      ...fields.flatMap(({ errors }) => errors),
      ...halfFilled(draft, at),
      ...twice.map(({ name }) => ({
        pointer: pointerTo(at.pointer, name),
        detail: `${name} appears twice`,
      })),
    ],
  };
}

/** Returns a list's items without the spaces around them. A typed JSON array, on any number of lines, is split. */
function itemsOf({ items }: ListDraft): readonly Draft[] {
  const [first] = items;
  if (first?.kind !== "input") return items;
  const texts = items.map((item) => (item.kind === "input" ? item.text : ""));
  const isPlain = first.field.kind === "text" || first.field.kind === "number";
  return ((isPlain && arrayIn(texts.join("\n"))) || texts).map((text) => ({ ...first, text: text.trim() }));
}

/**
 * Reports rows that have only a name or only a value. Silently dropping them would submit a different task
 * than the user intended.
 */
function halfFilled(draft: Draft, at: Position): readonly FieldError[] {
  if (draft.kind !== "object" || draft.field.kind !== "record") return [];
  const offered = ["", ...draft.field.names];
  return draft.entries.flatMap(({ name, draft }) => {
    const pointer = pointerTo(at.pointer, name);
    if (isFilled(draft)) return name === "" ? [{ pointer, detail: "this value needs a name" }] : [];
    return offered.includes(name) ? [] : [{ pointer, detail: `${name} needs a value` }];
  });
}

export function isFilled(draft: Draft): boolean {
  switch (draft.kind) {
    case "input":
      return draft.text !== "";
    case "list":
      return draft.items.some(isFilled);
    case "object":
      return draft.entries.some(({ draft }) => isFilled(draft));
  }
}

function readInput(field: InputField, text: string, { name, pointer }: Position): Reading {
  if (text === "") return { value: field.kind === "text" && field.allowsEmpty ? "" : undefined, errors: [] };
  if (field.kind === "text" && field.isTrimmed) return { value: text.trim() || undefined, errors: [] };
  const value = parse(field, text);
  if (value !== undefined) return { value, errors: [] };
  const where = ["json", "signal"].includes(field.kind) && syntaxError(text);
  return {
    value,
    errors: [{ pointer, detail: `${name} must be ${EXPECTED[field.kind]}${where ? `. ${where}` : ""}` }],
  };
}

const EXPECTED: Readonly<Record<InputField["kind"], string>> = {
  text: "text",
  number: "a number",
  boolean: "true or false",
  choice: "one of the options",
  period: "a time like 30 s, 10 min or 2 h",
  time: "a date and a time",
  signal: 'a number, or a list like ["1", "2"]',
  json: "JSON",
};

/** Parses text according to the field's kind, and returns undefined if it is invalid. */
function parse({ kind }: InputField, text: string): Json | undefined {
  switch (kind) {
    case "text":
      return text;
    case "number":
      return isExact(text.trim()) ? Number(text) : undefined;
    case "boolean":
      return text === "true";
    case "period":
      return periodOf(text);
    case "time":
      return Number.isNaN(Date.parse(text)) ? undefined : new Date(text).toISOString();
    case "signal":
      return /^\s*(?:[[{]|true|false)/.test(text) ? parseJson(withQuotedNumbers(text)) : text.trim();
    case "choice":
    case "json":
      return parseJson(text);
  }
}

const STRING_OR_NUMBER = /"(?:[^"\\]|\\.)*"|-?\d[\d.eE+-]*/g;

/**
 * Turns every number in a JSON document into a string, so that it keeps all its digits. Whole numbers such as
 * `3.0` and `1e3` become plain digits, because the API accepts those forms only as numbers.
 */
function withQuotedNumbers(text: string): string {
  return text.replace(STRING_OR_NUMBER, (found) => {
    if (found.startsWith('"')) return found;
    const isWhole = Number.isSafeInteger(Number(found)) && !changesValue(found);
    return `"${isWhole ? Number(found) : found}"`;
  });
}

/** Returns whether the text is a finite number, excluding integers too large to represent exactly. */
function isExact(digits: string): boolean {
  const value = Number(digits);
  return digits !== "" && Number.isFinite(value) && (!/^-?\d+$/.test(digits) || Number.isSafeInteger(value));
}

function parseJson(text: string): Json | undefined {
  try {
    return parseExactJson(text);
  } catch {
    return undefined;
  }
}

const UNITS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, min: 60_000, h: 3_600_000, d: 86_400_000 };

function periodOf(text: string): number | undefined {
  const [, digits, unit = "s"] = /^\s*(\d+(?:\.\d+)?)\s*(ms|s|min|h|d)?\s*$/.exec(text) ?? [];
  return digits === undefined ? undefined : Math.round(Number(digits) * (UNITS[unit] ?? 1));
}

/**
 * Splits pasted text into list items. Accepts a JSON array, or values separated by whitespace, commas or
 * semicolons. Free text such as a tag can contain those, so it is split only into lines.
 */
export function splitList(text: string, item?: Field): readonly string[] {
  const separator = item?.kind === "text" && item.isTrimmed ? /\s*\n\s*/ : /[\s,;]+/;
  return arrayIn(text) ?? text.split(separator).filter((part) => part !== "");
}

/** Returns the items of a JSON array of strings and numbers, or undefined if the text is anything else. */
function arrayIn(text: string): readonly string[] | undefined {
  const parsed = text.trim().startsWith("[") ? parseJson(withQuotedNumbers(text)) : undefined;
  return parsed !== undefined && list(parsed).every((item) => typeof item === "string")
    ? list(parsed).map(String)
    : undefined;
}

/** Says where the text stops being JSON, if it does. Never quotes the text, which may contain private inputs. */
function syntaxError(text: string): string | undefined {
  try {
    // Parse the text exactly as it was entered, so that the line and column are right.
    parseExactJson(text);
    return undefined;
  } catch (error) {
    return `${(error as SyntaxError).message}.`;
  }
}

function pasteError(text: string): string {
  const where = syntaxError(text);
  return where === undefined
    ? `This isn't a JSON object, such as {"a": "1"}.`
    : `This isn't valid JSON. ${where}`;
}

/** Converts a pasted JSON object to a record's entries. Those that the form offers but it omits are left empty. */
export function pastedEntries(
  field: RecordField,
  text: string,
): { readonly entries: readonly Entry[] } | { readonly error: string } {
  const parsed = parseJson(withQuotedNumbers(text.trim()));
  if (!isObject(parsed)) return { error: pasteError(text) };
  const isRequest = Object.keys(parsed).length === 1 && !field.names.includes("input");
  const values = isRequest && isObject(parsed.input) ? parsed.input : parsed;
  // A bus is offered field by field, as `p.x`, but may be pasted as a whole.
  const omitted = field.names.filter(
    (name) => !Object.hasOwn(values, name) && !Object.hasOwn(values, rootOf(name)),
  );
  const entries = [
    ...Object.entries(values).map(([name, value]) => entryOf(field, name, value)),
    ...omitted.map((name) => entryOf(field, name)),
  ];
  return { entries };
}

export function isWithin(pointer: string, outer: string): boolean {
  return pointer === outer || pointer.startsWith(`${outer}/`);
}

/**
 * Returns the errors to display next to a field: its own, plus any nested errors that no child displays.
 *
 * @param parts JSON pointers of the child fields that display their own errors.
 */
export function errorsAt(
  errors: readonly FieldError[],
  pointer: string,
  parts: readonly string[] = [],
): readonly FieldError[] {
  return errors.filter(
    (error) => isWithin(error.pointer, pointer) && !parts.some((part) => isWithin(error.pointer, part)),
  );
}

export function hasSecrets(draft: Draft): boolean {
  switch (draft.kind) {
    case "input":
      return draft.field.secret === true;
    case "list":
      return draft.items.some(hasSecrets);
    case "object":
      return draft.entries.some(({ draft }) => hasSecrets(draft));
  }
}
