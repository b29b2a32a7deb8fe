/**
 * The `warnings` of an answer. Unknown fields are accepted and named there, because programs may send them. They are refused only where
 * ignoring them would give a wrong result.
 */
import * as z from "zod";
import type { FieldError, Problem } from "../api/problem.ts";
import { optionsWith } from "../api/task-options.ts";
import { unwrapped } from "../api/tidy.ts";
import { fieldName, invalid, pointer } from "../api/validation.ts";
import { lettersOf, nearMiss } from "../config/near-miss.ts";

export const WARNINGS_MAX = 20;
const NAME_LENGTH_MAX = 64;
/** The number of unknown fields is limited, because each is compared with the known names, which takes time. */
const UNKNOWN_FIELDS_MAX = 20_000;

/** Fields that prevent harm. A request in which one is misspelt would do that harm. */
const SAFEGUARDS: readonly string[] = ["dry_run", "expected_count", "expect"];
const WORDS_FOR_EXPECT =
  /^(except|expect(ation|(ed)?(public)?(output|value|signal|input|journal|result))s?)$/;

/** Optional fields that say what is proved. Without one, the task would be another. */
const CONTENTS: readonly string[] = [...optionsWith("decides_result"), "leaf_index"];
const WORDS_FOR_FILES = /^inputfiles?$/;
const WORDS_FOR_AFTER = /^(parents|dependson|dependencies)$/;

type Path = readonly (string | number)[];
type Schema = z.core.$ZodType;

const objectSchemas = new WeakMap<Schema, z.ZodObject | null>();

/**
 * Returns null if the schema is not that of an object. The result is cached, because zod's `instanceof` is slow, and a
 * batch asks for each item.
 */
function objectOf(schema: Schema): z.ZodObject | null {
  let object = objectSchemas.get(schema);
  if (object === undefined) {
    const inner = unwrapped(schema);
    object = inner instanceof z.ZodObject ? inner : null;
    objectSchemas.set(schema, object);
  }
  return object;
}

function safeguardLike(name: string, objects: readonly z.ZodObject[]): string | undefined {
  const safeguards = SAFEGUARDS.filter((field) => objects.some(({ shape }) => field in shape));
  if (safeguards.length === 0) return undefined;
  return nearMiss(WORDS_FOR_EXPECT.test(lettersOf(name)) ? "expect" : name, safeguards);
}

/** Go writes null or `{}` for a map that has nothing. */
function isUnset(value: unknown): boolean {
  return value === undefined || (typeof value === "object" && Object.keys(value ?? {}).length === 0);
}

/**
 * Returns the content field that `name` probably means. Returns undefined if nothing is lost: the value equals the default, or the
 * name only resembles a field that the object has too, as `input_id` does.
 */
function contentLike(name: string, fields: object, objects: readonly z.ZodObject[]): string | undefined {
  const given = fields as Readonly<Record<string, unknown>>;
  const has = (field: string): boolean => objects.some(({ shape }) => field in shape);
  // Only registered circuits take files, and only they have `expect`. Every task has `after`, and refuses an envelope or takes it.
  const taken = CONTENTS.filter((field) => has({ files: "expect", sealed: "after" }[field] ?? field));
  const letters = lettersOf(name);
  const means_after = has("expect") && WORDS_FOR_AFTER.test(letters);
  const resembled = means_after ? "after" : nearMiss(WORDS_FOR_FILES.test(letters) ? "files" : name, taken);
  // With files or parents a task needs no input. A field that resembles no option is then probably its input.
  // Too many words resemble `name`, such as `names` and `game`.
  const is_stray = has("expect") && (nearMiss(name, namesOf(objects)) ?? "name") === "name";
  const meant = resembled ?? (is_stray ? "input" : undefined);
  if (meant === undefined || isUnset(given[name]) || (meant === "leaf_index" && given[name] === 0))
    return undefined;
  const isAbsent = meant === "input" ? (given.input ?? null) === null : isUnset(given[meant]);
  return isAbsent || letters === lettersOf(meant) ? meant : undefined;
}

/** Returns the content field that stands beside the items of a batch, where it would apply to none of them. */
function contentBesideItems(
  name: string,
  fields: object,
  objects: readonly z.ZodObject[],
): string | undefined {
  if (!objects.some(({ shape }) => "items" in shape) || isUnset(Reflect.get(fields, name))) return undefined;
  return CONTENTS.find((field) => lettersOf(field) === lettersOf(name));
}

const namesOf = (objects: readonly z.ZodObject[]): readonly string[] =>
  objects.flatMap(({ shape }) => Object.keys(shape));
const suggestion = (meant: string | undefined): string =>
  meant === undefined ? "" : `; did you mean ${meant}?`;

export class Warnings {
  readonly #texts: string[] = [];
  #unknownFields = 0;
  #strict = false;

  /** From now on, every unknown field of the body is a problem. */
  refuseUnknownFields(): void {
    this.#strict = true;
  }

  /** Notes a field that is ignored. Returns a problem if unknown fields are refused. */
  ignore(error: FieldError): Problem | undefined {
    if (this.#strict) return invalid([error]);
    this.add(`${error.detail}, and was ignored`);
    return undefined;
  }

  get #full(): boolean {
    return this.#texts.length > WARNINGS_MAX;
  }

  /** `text` must quote no values: they may be secret. */
  add(text: string): void {
    if (this.#full || this.#texts.includes(text)) return;
    this.#texts.push(this.#texts.length < WARNINGS_MAX ? text : "there are more warnings");
  }

  /** The field for an answer, after the warnings that its resource has. Empty if the request caused none. */
  field({ warnings = [] }: { readonly warnings?: readonly string[] } = {}): {
    readonly warnings?: readonly string[];
  } {
    return this.#texts.length === 0 ? {} : { warnings: [...warnings, ...this.#texts] };
  }

  /** Notes unknown query parameters. Returns a problem for a safeguard that belongs in the `body`. */
  checkQuery(query: object, schema: z.ZodObject | undefined, body: Schema | undefined): Problem | undefined {
    for (const name of Object.keys(query)) {
      if (schema !== undefined && Object.hasOwn(schema.shape, name)) continue;
      const safeguard = body instanceof z.ZodObject ? safeguardLike(name, [body]) : undefined;
      if (safeguard !== undefined)
        return invalid([
          { pointer: `/${safeguard}`, detail: `${safeguard} belongs in the body, not in the query` },
        ]);
      const meant = schema && nearMiss(name, namesOf([schema]));
      this.add(
        `the query parameter ${name.slice(0, NAME_LENGTH_MAX)} is unknown and was ignored${suggestion(meant)}`,
      );
    }
    return undefined;
  }

  /**
   * Notes the fields of `value` that none of the schemas has. Returns a problem for a misspelt safeguard or content, and for any unknown field of
   * a strict object. `path` is the place of `value` in the body.
   */
  checkFields(value: unknown, schemas: readonly Schema[], path: Path = []): Problem | undefined {
    if (typeof value !== "object" || value === null) return undefined;
    if (Array.isArray(value)) {
      const [list] = schemas.map(unwrapped);
      if (!(list instanceof z.ZodArray && list.element instanceof z.ZodObject)) return undefined;
      for (const [index, item] of value.entries()) {
        const refused = this.checkFields(item, [list.element], [...path, index]);
        if (refused !== undefined) return refused;
      }
      return undefined;
    }
    const inner = schemas.map(objectOf);
    if (!inner.every((object) => object !== null)) return undefined;
    for (const [name, part] of Object.entries(value)) {
      const owner = inner.find(({ shape }) => Object.hasOwn(shape, name));
      if (owner !== undefined && typeof part !== "object") continue;
      const refused =
        owner === undefined
          ? this.#unknown(name.slice(0, NAME_LENGTH_MAX), value, inner, path)
          : this.checkFields(part, [owner.shape[name]], [...path, name]);
      if (refused !== undefined) return refused;
    }
    return undefined;
  }

  #unknown(name: string, fields: object, objects: readonly z.ZodObject[], parent: Path): Problem | undefined {
    const others = objects.find(({ def }) => def.catchall !== undefined)?.def.catchall;
    if (others !== undefined && !(others instanceof z.ZodNever)) return undefined;
    const strict = this.#strict || others !== undefined;
    if (++this.#unknownFields > UNKNOWN_FIELDS_MAX)
      return invalid([
        { pointer: "", detail: `the body has more than ${UNKNOWN_FIELDS_MAX} unknown fields` },
      ]);
    const misplaced = contentBesideItems(name, fields, objects);
    if (misplaced !== undefined)
      return invalid([{ pointer: pointer([name]), detail: `${misplaced} belongs in each of the items` }]);
    const safeguard = safeguardLike(name, objects) ?? contentLike(name, fields, objects);
    const harmless = safeguard === undefined && !strict;
    if (harmless && this.#full) return undefined;
    const path = [...parent, name];
    const known = namesOf(objects);
    if (safeguard === "input" && nearMiss(name, ["input"]) === undefined) {
      const shape = `{"input":{${JSON.stringify(name)}:…}}`;
      const detail = `${fieldName(path)} is not a task option; put the circuit's inputs inside "input", as in ${shape}`;
      return invalid([{ pointer: pointer(path), detail }]);
    }
    const advice = suggestion(safeguard ?? nearMiss(name, known));
    if (harmless) {
      this.add(`the field ${fieldName(path)} is unknown and was ignored${advice}`);
      return undefined;
    }
    const detail = `${fieldName(path)} is unknown${advice || `; the fields are ${known.join(", ")}`}`;
    return invalid([{ pointer: pointer(path), detail }]);
  }
}
