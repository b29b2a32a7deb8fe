/** Schemas that several resources share. */
import * as z from "zod";
import { isObject } from "../util/objects.ts";
import { WAIT_S_MAX } from "./constants.ts";

/**
 * A name that the client chooses, for example for a worker. Its characters are safe in paths and log lines.
 */
export const IDENTIFIER = /^[A-Za-z0-9][A-Za-z0-9._:-]{0,127}$/;
export const identifier = z.string().regex(IDENTIFIER, {
  error:
    "must be 1 to 128 letters, digits, dots, dashes, colons or underscores, beginning with a letter or digit",
});

export const taskId = z
  .uuid({ error: ({ input }) => taskIdMessage(input) })
  .transform((text) => text.toLowerCase());

/**
 * A lease ID consists of the task ID, the lease's number within that task, and a secret of 16 hex digits.
 * Older leases have no secret.
 */
export const LEASE_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\.[1-9]\d{0,15}(\.[0-9a-f]{16})?$/;

const waitMessage = `must be a number of seconds from 0 to ${WAIT_S_MAX}`;

export const waitSeconds = z
  .number({ error: waitMessage })
  .min(0, { error: waitMessage })
  .max(WAIT_S_MAX, { error: waitMessage })
  .describe("Maximum time to wait, in seconds.");

/** The time to wait, as a query parameter. */
export const waitParameter = z
  .string({ error: waitMessage })
  .regex(/^\d{1,3}(\.\d{1,3})?$/, { error: waitMessage })
  .transform(Number)
  .pipe(waitSeconds)
  .meta({ type: "number", minimum: 0, maximum: WAIT_S_MAX });

export const LIST_LIMIT_MAX = 500;
export const LIST_LIMIT_DEFAULT = 50;

function integerParameter(min: number, max: number) {
  const text = `must be an integer from ${min} to ${max}`;
  return z
    .string({ error: text })
    .regex(/^\d{1,16}$/, { error: text })
    .transform(Number)
    .refine((value) => value >= min && value <= max, { error: text })
    .meta({ type: "integer", minimum: min, maximum: max });
}

export const limitParameter = integerParameter(1, LIST_LIMIT_MAX);
export const eventLimitParameter = integerParameter(1, 1_000_000);
export const afterParameter = integerParameter(0, Number.MAX_SAFE_INTEGER);

export const consistencyParameter = z
  .enum(["linearizable", "stale"], { error: "must be linearizable or stale" })
  .default("linearizable")
  .describe(
    "`linearizable` reflects all earlier writes. `stale` returns one replica's state, which may be out of date.",
  );

/** A comma-separated list, like `?status=failed,expired`. It also accepts the spelling `canceled`. */
export function wordsParameter<Word extends string>(words: readonly Word[]) {
  const word = `(${words.join("|")})`;
  return z
    .string()
    .overwrite((text) => text.replaceAll("canceled", "cancelled"))
    .regex(new RegExp(`^${word}(,${word}){0,19}$`), { error: `must be one of ${words.join(", ")}` })
    .transform((text) => text.split(",") as Word[]);
}

const cursorMessage = "must be the next_cursor of an earlier page";

/** The pagination cursor for tasks, which is the sequence number of the last task on the previous page. */
export const taskCursorParameter = z
  .string({ error: cursorMessage })
  .regex(/^[1-9]\d{0,14}$/, { error: cursorMessage });

/** The pagination cursor for workers, which is the name of the last worker on the previous page. */
export const workerCursorParameter = identifier;

export const idempotencyKey = z
  .string()
  .regex(/^[\x21-\x7e]{1,255}$/, { error: "must be 1 to 255 printable characters without spaces" });

/** An RFC 3339 timestamp in a request, parsed into Unix milliseconds. */
export const instant = z.iso
  .datetime({
    offset: true,
    error: ({ input }) =>
      /:\d\d(?:\.\d+)? \d\d:\d\d$/.test(typeof input === "string" ? input : "")
        ? "has a space before its offset; in a URL, write + as %2B"
        : 'must be an RFC 3339 time, like "2027-01-31T12:00:00Z"',
  })
  .transform((text) => Date.parse(text));

/** The OpenAPI type for a field that is validated by its handler instead of a schema, such as a proof. */
export const ANY_OBJECT = { type: "object", additionalProperties: true } as const;

/** An RFC 3339 timestamp in UTC, with millisecond precision. */
export const time = z.iso.datetime({ precision: 3 });

export const warnings = z
  .array(z.string())
  .optional()
  .describe("Possible mistakes in the request, and security advisories.");

/** The body of every error. */
export const problemSchema = z
  .looseObject({
    type: z.string().describe("`urn:troika:problem:` followed by the code."),
    title: z.string(),
    status: z.int(),
    detail: z.string(),
    http_hint: z
      .string()
      .optional()
      .describe(
        "Advice that applies only if you call the HTTP API directly, such as a route or header to use.",
      ),
    instance: z.string().describe("The path of the request."),
    code: z.string().describe("Identifies the kind of error. Use this field to decide what to do."),
    retryable: z.boolean().describe("Whether the same request may succeed later."),
    request_id: z.string(),
    errors: z
      .array(z.object({ pointer: z.string(), detail: z.string() }))
      .optional()
      .describe("Invalid fields, each with a JSON pointer into the body."),
    success: z.literal(false),
    error: z.string().describe("Same as `detail`."),
  })
  .meta({ id: "Problem" });

/** One page of a list. */
export function listOf<Item extends z.ZodType>(item: Item) {
  return z.object({
    items: z.array(item),
    next_cursor: z.string().optional().describe("Absent on the last page."),
    request_id: z.string(),
  });
}

/**
 * Requires a schema for each field of a record, and allows extra ones. When used with `satisfies`, adding a
 * field to the record is a compile error until the schema declares it or lists it as `Hidden`.
 */
export type SchemasOf<Record, Hidden extends keyof Record = never> = {
  readonly [Name in Exclude<keyof Record, Hidden> as Required<Record>[Name] extends never
    ? never
    : Name]-?: z.ZodType;
} & { readonly [name: string]: z.ZodType };

/**
 * Returns the error message for an invalid task ID. It adds a hint for values such as `undefined` and
 * `[object Promise]`, which mean that JavaScript code passed the wrong thing.
 */
function taskIdMessage(given: unknown): string {
  if (isObject(given))
    return "must be a UUID, not an object; await the submission, and pass the task_id field of its response";
  const wrong = /^(undefined|null|\[object (Object|Promise)\])$/.exec(typeof given === "string" ? given : "");
  if (wrong === null) return "must be a UUID";
  return `must be a UUID, but is ${wrong[0]}; await the submission, and pass the task_id field of its response`;
}
