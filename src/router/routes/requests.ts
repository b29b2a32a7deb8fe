/** Steps that several handlers share. */

import { WAIT_S_MAX } from "../../api/constants.ts";
import { idempotencyKey } from "../../api/fields.ts";
import { type Problem, problem, type Result } from "../../api/problem.ts";
import { header, validate } from "../../api/validation.ts";
import type { Answer } from "../../protocol/rpc.ts";
import type { ClientKey, Command, CommandBody } from "../../state-machine/commands.ts";
import { commandOf } from "../../state-machine/index.ts";
import type { Outcome, Refused } from "../../state-machine/outcomes.ts";
import { APPLIED_INDEX_HEADER } from "../cluster-client/call.ts";
import { FORWARD_MS } from "../cluster-client/cluster-client.ts";
import { sha256Hex } from "../compute/digest.ts";
import { unauthorized } from "../middleware/authentication.ts";
import type { RequestContext } from "../route.ts";

type OutcomeOf<Type extends Outcome["type"]> = Extract<Outcome, { readonly type: Type }>;

/** Makes a command with a new id. Retries of the router send the same command, so the id prevents duplicates. */
export function command({ caller }: Pick<RequestContext, "caller">, body: CommandBody): Command {
  const by = caller === undefined ? {} : { by: caller };
  return commandOf({ ...body, ...by }, crypto.randomUUID());
}

/** The outcome of a command, or the problem if the state machine refused the command. */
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

/** Refuses a request that an older replica would misunderstand, by proposing a command of these rules that changes nothing. */
export async function requireRules(context: RequestContext, v: number): Promise<Problem | undefined> {
  context.cluster.extend(Math.max(0, Date.now() + FORWARD_MS - context.cluster.deadline));
  const applied = await context.cluster.propose({
    ...command(context, { type: "advance-tasks", limit: 0 }),
    v,
  });
  return applied.ok ? undefined : applied.problem;
}

/** The idempotency key of the request, if it has one. Keys are separate for each token and route. */
export async function clientKey(
  context: RequestContext,
  route: string,
  bytes: Uint8Array,
): Promise<Result<ClientKey | undefined>> {
  const given = context.request.headers.get("idempotency-key");
  if (given === null) return { ok: true, value: undefined };
  const key = validate(idempotencyKey, given, header("Idempotency-Key"));
  if (!key.ok) return key;
  const scope = `${context.token} ${route}`;
  return { ok: true, value: { scope, key: key.value, digest: await sha256Hex(bytes) } };
}

export function replayHeader(replayed: boolean): Readonly<Record<string, string>> {
  return replayed ? { "idempotency-replayed": "true" } : {};
}

export function readHeaders(read: Answer): Readonly<Record<string, string>> {
  return { [APPLIED_INDEX_HEADER]: String(read.applied_index) };
}

/** The wait in milliseconds, from `?wait=` or else from the header `Prefer: wait=`; undefined if the request has neither. */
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
