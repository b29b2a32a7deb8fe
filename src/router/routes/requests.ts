/** Helpers shared by the route handlers. */

import { WAIT_S_MAX } from "../../api/constants.ts";
import { idempotencyKey } from "../../api/fields.ts";
import { type Problem, problem, type Result } from "../../api/problem.ts";
import { header, validate } from "../../api/validation.ts";
import type { ReplicaResponse } from "../../protocol/rpc.ts";
import type { ClientKey, Command, CommandBody } from "../../state-machine/commands.ts";
import { commandOf } from "../../state-machine/index.ts";
import type { Outcome, Refused } from "../../state-machine/outcomes.ts";
import { APPLIED_INDEX_HEADER } from "../cluster-client/call.ts";
import { FORWARD_MS } from "../cluster-client/cluster-client.ts";
import { unauthorized } from "../middleware/authentication.ts";
import { scopeOf } from "../request/named-holds.ts";
import type { RequestContext } from "../route.ts";
import { sha256Hex } from "../util/digest.ts";

type OutcomeOf<Type extends Outcome["type"]> = Extract<Outcome, { readonly type: Type }>;

/**
 * Creates a command with a fresh ID. The router reuses the command when it retries, so the ID lets the state
 * machine detect duplicates.
 */
export function command({ caller }: Pick<RequestContext, "caller">, body: CommandBody): Command {
  const by = caller === undefined ? {} : { by: caller };
  return commandOf({ ...body, ...by }, crypto.randomUUID());
}

/**
 * Narrows a command's outcome to the expected type, or returns a problem if the state machine rejected it.
 */
export function outcomeOf<Type extends Outcome["type"]>(
  outcome: Outcome,
  type: Type,
): Result<Exclude<OutcomeOf<Type>, Refused>> {
  if (outcome.type === "refused") return { ok: false, problem: refusal(outcome) };
  if (outcome.type !== type) throw new Error(`the state machine returned ${outcome.type} instead of ${type}`);
  return { ok: true, value: outcome as Exclude<OutcomeOf<Type>, Refused> };
}

/** Proposes a command and waits until it is applied. */
export async function propose<Type extends Outcome["type"]>(
  context: RequestContext,
  body: CommandBody,
  type: Type,
): Promise<Result<Exclude<OutcomeOf<Type>, Refused> & { readonly replayed: boolean }>> {
  const applied = await context.cluster.propose(command(context, body));
  if (!applied.ok) return applied;
  const outcome = outcomeOf(applied.value.outcome, type);
  return outcome.ok ? { ok: true, value: { ...outcome.value, replayed: applied.value.replayed } } : outcome;
}

/**
 * Checks that the cluster supports state machine version `v`, by proposing a no-op command of that version.
 * Call it before a request that an older replica would misinterpret.
 */
export async function requireRules(context: RequestContext, v: number): Promise<Problem | undefined> {
  context.cluster.extend(Math.max(0, Date.now() + FORWARD_MS - context.cluster.deadline));
  const applied = await context.cluster.propose({
    ...command(context, { type: "advance-tasks", limit: 0 }),
    v,
  });
  return applied.ok ? undefined : applied.problem;
}

/** Reads the request's idempotency key, if any. Keys are scoped to the token and route. */
export async function clientKey(
  context: RequestContext,
  route: string,
  bytes: Uint8Array,
): Promise<Result<ClientKey | undefined>> {
  const given = context.request.headers.get("idempotency-key");
  if (given === null) return { ok: true, value: undefined };
  const key = validate(idempotencyKey, given, header("Idempotency-Key"));
  if (!key.ok) return key;
  const scope = scopeOf(context.token, route);
  return { ok: true, value: { scope, key: key.value, digest: await sha256Hex(bytes) } };
}

export function replayHeader(replayed: boolean): Readonly<Record<string, string>> {
  return replayed ? { "idempotency-replayed": "true" } : {};
}

export function readHeaders(read: ReplicaResponse): Readonly<Record<string, string>> {
  return { [APPLIED_INDEX_HEADER]: String(read.applied_index) };
}

/**
 * Returns how many milliseconds the client wants to wait, from `?wait=` or else the `Prefer: wait=` header.
 * Returns undefined if neither is set.
 */
export function requestedWaitMs(context: RequestContext, parameter: number | undefined): number | undefined {
  if (parameter !== undefined) return parameter * 1_000;
  const [, seconds] =
    /(?:^|[,;\s])wait=(\d{1,4})(?:$|[,;\s])/i.exec(context.request.headers.get("prefer") ?? "") ?? [];
  return seconds === undefined ? undefined : Math.min(Number(seconds), WAIT_S_MAX) * 1_000;
}

export function refusal({ code, detail, log_index }: Omit<Refused, "type">): Problem {
  if (code === "unauthorized") return unauthorized(detail);
  return problem(code, detail, log_index === undefined ? {} : { extra: { log_index } });
}
