/**
 * A route is one object: its declaration and its handler. The declaration is the only source of `GET /openapi.json`, of
 * docs/reference/api.md and of access control.
 */
import * as z from "zod";
import { identifier, taskId } from "../api/fields.ts";
import { operationId } from "../api/operations.ts";
import type { Problem, ProblemCode, Reply, Result } from "../api/problem.ts";
import { tokenName } from "../api/tokens.ts";
import { pathPart, type Repairs, repairFields, validate, validateBody } from "../api/validation.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Role } from "../config/tokens.ts";
import type { RetiredObjects } from "../protocol/retired.ts";
import type { ReplicaName } from "../protocol/rpc.ts";
import type { Caller } from "../state-machine/owners.ts";
import type { Cluster, Guard as TokenGuard } from "./cluster-client/cluster-client.ts";
import { taskIdHint } from "./common-mistakes.ts";
import { type JsonBody, readJson } from "./middleware/request-body.ts";
import type { Warnings } from "./warnings.ts";

/** `open` needs no token, `any` accepts a token of any role, `writer` of a submitter or prover. Operators may call every route. */
export type Access = "open" | "any" | "writer" | Exclude<Role, "viewer">;

/**
 * What a route does for a token that is limited to circuits.
 * - `refused`: the router answers 403.
 * - `totals`: the same, and also for a separate tenant, because the answer covers all circuits and tenants. Viewers may still read the metrics.
 * - `path`: the router answers 403 unless the token has the circuit of the path parameter `circuit`.
 * - `filtered`: the handler or the replica leaves out or refuses what belongs to other circuits.
 * - `lease`: the secret lease id is enough, so that any pool can deliver a spooled result.
 * - `unaffected`: request and answer have nothing of a single circuit.
 */
export type Limit = "refused" | "totals" | "path" | "filtered" | "lease" | "unaffected";

/** A route that a limited token's role may call must state its {@link Limit}. Operators and backups cannot be limited. */
type Guard =
  | { readonly access: "open" | "backup" | "operator"; readonly limit?: never }
  | { readonly access: Access; readonly limit: Limit };

export const tags = {
  Tasks: "Submit proof tasks and track them until they finish.",
  Files: "Large inputs, results and keys, which are stored outside the Raft log.",
  Circuits: "Manage circuits and verify individual proofs.",
  Provers: "The protocol between workers and the cluster: register, pull, heartbeat and complete.",
  Cluster: "Check the health, status and metrics of replicas, and administer the cluster.",
  Tokens: "Manage the tokens stored in the cluster.",
  Events: "The replicated, ordered event log.",
  Operations: "Idempotent operations with client-chosen IDs.",
} as const;

export const responseHeaders = {
  Location: "Path of the created resource.",
  "X-Cache": "`HIT` if a task with the same content already existed.",
  "Idempotency-Replayed":
    "`true` if this is the stored response to an earlier request with the same `Idempotency-Key`.",
  "X-Raft-Applied-Index": "Index of the last log entry that the responding replica had applied.",
  "Content-Range": "The first and last byte of the response, and the size of the file.",
  ETag: "Version of the content, for `If-None-Match`.",
} as const;

export const READ_HEADERS = ["X-Raft-Applied-Index"] as const;

/** Problems that can prevent a read. */
export const READ_PROBLEMS = [
  "no-leader",
  "not-founded",
  "storage-lost",
  "state-differs",
  "replica-failed",
  "overloaded",
  "version-unknown",
  "replica-stopped",
  "replica-unreachable",
] as const satisfies readonly ProblemCode[];

/** Problems that can prevent a write. After all of them except the last, the write has had no effect. */
export const WRITE_PROBLEMS = [
  ...READ_PROBLEMS,
  "import-in-progress",
  "command-failed",
  "commit-outcome-unknown",
] as const satisfies readonly ProblemCode[];

export interface ResponseDeclaration {
  readonly description: string;
  /** Absent: the response has no body. Fields that a schema does not name may be added at any time. */
  readonly body?: z.ZodType;
  /** `application/json` by default. */
  readonly type?: string;
  readonly headers?: readonly (keyof typeof responseHeaders)[];
}

interface Declaration {
  readonly method: "GET" | "POST" | "PUT" | "DELETE";
  /** `:name` is a path parameter. */
  readonly path: string;
  /** Requests are logged with every `REQUEST_LOG`. So are all deletions, and the routes of operators and backups. */
  readonly audited?: true;
  /** Unique, in camel case. Generated clients use it as the name of the method. */
  readonly operationId: string;
  readonly tag: keyof typeof tags;
  /** One phrase, without a full stop. */
  readonly summary: string;
  /** Markdown: what the schemas cannot express. */
  readonly description?: string;
  readonly query?: z.ZodObject;
  /** Descriptions of the optional headers that the handler reads, by name. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: z.ZodType;
  /** This value stands in for an empty body. Without it, an empty body is an error. */
  readonly bodyDefault?: object;
  /** The schema for the documentation, if the handler reads or validates the body by itself. */
  readonly documentedBody?: z.ZodType;
  /** `application/json` by default. */
  readonly bodyType?: string;
  readonly acceptsIdempotencyKey?: true;
  /** Successful responses by status. */
  readonly responses: Readonly<Record<number, ResponseDeclaration>>;
  /** Problems specific to this route. `problemsOf` in openapi.ts adds those that every route can return. */
  readonly problems?: readonly ProblemCode[];
  /** The route also works under `/replicas/{id}` while that replica is stopped. */
  readonly worksWhileStopped?: true;
}

/** The texts of the web pages. Only the entry point of the bundle can import them. */
export interface Pages {
  /** The script of the page at `/docs`. */
  readonly viewer: string;
  /** The files of the dashboard by name. */
  readonly dashboard: Readonly<Record<string, string>>;
}

export interface RequestContext {
  readonly request: Request;
  readonly request_id: string;
  readonly configuration: Configuration;
  readonly cluster: Cluster;
  /** The replica of a request to `/replicas/{id}/…`. */
  readonly replica: ReplicaName | undefined;
  /** Decoded path parameters, not validated. */
  readonly params: Readonly<Record<string, string>>;
  /** Query parameters, not validated. If one is repeated, the last value counts. */
  readonly query: Readonly<Record<string, string>>;
  /** Name of the token; `-` without a token. */
  readonly token: string;
  /** Undefined if no tokens are configured, and on routes that need no token. */
  readonly role: Role | undefined;
  /** Owner of the records that this request creates; undefined if no tokens are configured. */
  readonly caller: Caller | undefined;
  readonly guard: TokenGuard;
  readonly pages: Pages;
  readonly retired: RetiredObjects;
  /** What is added here appears in the answer. */
  readonly warnings: Warnings;
  /** Fields for the log line of an audited request, if its path does not say what it changes. */
  readonly logged: Record<string, string | number | boolean | undefined>;
}

export type HandlerResult = Reply | Response | Problem;

export type Route = Declaration &
  Guard & {
    readonly handle: (context: RequestContext) => Promise<HandlerResult> | HandlerResult;
  };

type ParameterNames<Path extends string> = Path extends `${string}:${infer Name}/${infer Rest}`
  ? Name | ParameterNames<`/${Rest}`>
  : Path extends `${string}:${infer Name}`
    ? Name
    : never;

/** The validated parts of a request, as the declaration of the route types them. */
interface Input<Path extends string, Query extends z.ZodObject, Body extends z.ZodType> {
  readonly params: Readonly<Record<ParameterNames<Path>, string>>;
  readonly query: z.output<Query>;
  readonly body: z.output<Body>;
  /** The body before validation, with its bytes. */
  readonly received: JsonBody;
}

interface RouteOptions<Path extends string, Query extends z.ZodObject, Body extends z.ZodType>
  extends Declaration {
  readonly path: Path;
  readonly query?: Query;
  readonly body?: Body;
  /** 256 KiB by default. */
  readonly bodyBytesMax?: number;
  /** `null` in the body is an error. Elsewhere it means absent. */
  readonly refusesNull?: true;
  /** An invalid value in one of these fields of the body causes a warning and not a refusal. */
  readonly repairs?: Repairs;
  readonly handle: (
    context: RequestContext,
    input: Input<Path, Query, Body>,
  ) => Promise<HandlerResult> | HandlerResult;
}

/** Path parameters that are validated before the handler runs. Handlers check the others, with problems of their own. */
const pathSchemas: Readonly<Record<string, z.ZodType<string>>> = {
  task_id: taskId,
  worker_id: identifier,
  operation_id: operationId,
  token: tokenName,
};

function validatePath(params: RequestContext["params"]): Result<Readonly<Record<string, string>>> {
  const valid: Record<string, string> = {};
  for (const [name, text] of Object.entries(params)) {
    const value = validate(pathSchemas[name] ?? z.string(), text, pathPart(name));
    if (!value.ok)
      return name === "task_id"
        ? { ok: false, problem: { ...value.problem, http_hint: taskIdHint(text) } }
        : value;
    valid[name] = value.value;
  }
  return { ok: true, value: valid };
}

async function validateRequest<Path extends string, Query extends z.ZodObject, Body extends z.ZodType>(
  context: RequestContext,
  {
    query: querySchema,
    body: bodySchema,
    bodyBytesMax,
    bodyDefault,
    refusesNull,
    repairs,
  }: RouteOptions<Path, Query, Body>,
): Promise<Result<Input<Path, Query, Body>>> {
  const params = validatePath(context.params);
  if (!params.ok) return params;
  const query = querySchema && validate(querySchema, context.query);
  if (query?.ok === false) return query;
  const received = bodySchema && (await readJson(context.request, bodyBytesMax, bodyDefault));
  if (received?.ok === false) return received;
  const misspelt =
    context.warnings.checkQuery(context.query, querySchema, bodySchema) ??
    (bodySchema && context.warnings.checkFields(received?.value.value, [bodySchema]));
  if (misspelt !== undefined) return { ok: false, problem: misspelt };
  let body = bodySchema && (refusesNull ? validate : validateBody)(bodySchema, received?.value.value);
  if (body?.ok === false && bodySchema !== undefined && repairs !== undefined) {
    for (const warning of repairFields(bodySchema, received?.value.value, repairs))
      context.warnings.add(warning);
    body = validateBody(bodySchema, received?.value.value);
  }
  if (body?.ok === false) return body;
  const input = { params: params.value, query: query?.value, body: body?.value, received: received?.value };
  // A part without a schema has the type never, so handlers cannot use it.
  return { ok: true, value: input as Input<Path, Query, Body> };
}

/** Makes a route whose handler runs only if path parameters, query and body are valid. */
export function createRoute<
  const Path extends string,
  Query extends z.ZodObject = never,
  Body extends z.ZodType = never,
>(options: RouteOptions<Path, Query, Body> & Guard): Route {
  return {
    ...options,
    handle: async (context) => {
      const input = await validateRequest(context, options);
      const result = input.ok ? await options.handle(context, input.value) : input.problem;
      return "code" in result
        ? { ...result, extra: { ...result.extra, ...context.warnings.field() } }
        : result;
    },
  };
}
