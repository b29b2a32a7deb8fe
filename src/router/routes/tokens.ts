/** Lists, creates, rotates and revokes the tokens that the cluster stores. */
import { problem, type Result } from "../../api/problem.ts";
import { withoutUndefined } from "../../api/render.ts";
import { type ListedToken, tokenPut, tokenRequest, tokenRevoked, tokensListed } from "../../api/tokens.ts";
import { secretOf } from "../../config/tokens.ts";
import type { RevokeToken } from "../../state-machine/commands.ts";
import { isValidAt, type TokenSecret } from "../../state-machine/token-records.ts";
import { UNCONFIRMED, variableTokens } from "../middleware/authentication.ts";
import { json } from "../reply.ts";
import {
  createRoute,
  type HandlerResult,
  type RequestContext,
  type Route,
  WRITE_PROBLEMS,
} from "../route.ts";
import { propose } from "./requests.ts";

const timeOf = (instant: number | undefined): string | undefined =>
  instant === undefined ? undefined : new Date(instant).toISOString();

/** A cluster without the variable ignores its table, so a token that it stored would protect nothing. */
async function secretsOfVariable({ configuration }: RequestContext): Promise<Result<readonly TokenSecret[]>> {
  const entries = await variableTokens(configuration);
  if (entries !== undefined) return { ok: true, value: entries.map(secretOf) };
  const detail =
    "this cluster runs without tokens, and serves only its own machine; the first operator's token must be in TROIKA_TOKENS";
  return { ok: false, problem: problem("tokens-off", detail) };
}

/** The fields that every command about a name has. */
async function about(
  context: RequestContext,
  name: string,
): Promise<Result<Pick<RevokeToken, "name" | "variable" | "credential">>> {
  const secrets = await secretsOfVariable(context);
  if (!secrets.ok) return secrets;
  const variable = secrets.value.filter((secret) => secret.name === name);
  return {
    ok: true,
    value: { name, variable, ...withoutUndefined({ credential: context.guard.credential }) },
  };
}

async function listTokens(context: RequestContext): Promise<HandlerResult> {
  const secrets = await secretsOfVariable(context);
  if (!secrets.ok) return secrets.problem;
  const { tokens } = context.cluster;
  if (!(await tokens.catchUp())) {
    const failure = await tokens.askLeader(() => false);
    if (failure !== undefined || !tokens.isConfirmed) return failure ?? UNCONFIRMED;
  }
  const denied = await context.guard.beforeCall(false);
  if (denied !== undefined) return denied;
  const { records } = tokens.copy;
  const listed = (source: ListedToken["source"], all: readonly TokenSecret[]): readonly ListedToken[] =>
    all
      .filter((secret) => isValidAt(secret, Date.now()))
      .map(({ name, role, circuits, expires_at }) => ({
        name,
        role,
        circuits,
        expires: timeOf(expires_at),
        source,
      }));
  const items = [
    ...listed(
      "variable",
      secrets.value.filter(({ sha256 }) => !records.has(sha256)),
    ),
    ...listed("cluster", [...records.values()]),
  ];
  return json(context, 200, {
    items: items.sort((a, b) => Number(a.name > b.name) - Number(a.name < b.name)),
  });
}

const CHANGE_PROBLEMS = [
  "tokens-off",
  "token-unknown",
  "token-conflict",
  "upgrade-pending",
  ...WRITE_PROBLEMS,
] as const;

export const tokenRoutes: readonly Route[] = [
  createRoute({
    method: "GET",
    path: "/api/v1/tokens",
    access: "operator",
    operationId: "listTokens",
    tag: "Tokens",
    summary: "List the tokens",
    description:
      "One item for each valid secret, in the order of the names. The request wakes no idle cluster.",
    responses: {
      200: { description: "The tokens of the cluster and of `TROIKA_TOKENS`.", body: tokensListed },
    },
    problems: ["tokens-off", "no-leader"],
    handle: listTokens,
  }),
  createRoute({
    method: "PUT",
    path: "/api/v1/tokens/:token",
    access: "operator",
    operationId: "putToken",
    tag: "Tokens",
    summary: "Create or rotate a token",
    description:
      "The path has the token's name, which owns what the token creates. The caller makes the secret and sends only its hash, so repeating the request is harmless. The secret works at every address as soon as the request is answered.",
    body: tokenRequest,
    responses: { 200: { description: "The secret is valid.", body: tokenPut } },
    problems: ["token-limit", ...CHANGE_PROBLEMS],
    handle: async (context, { params: { token: name }, body: { sha256, expires, moved, ...rest } }) => {
      Object.assign(context.logged, {
        role: rest.role,
        circuits: rest.circuits?.join(),
        overlap_ms: rest.overlap_ms,
      });
      const common = await about(context, name);
      if (!common.ok) return common.problem;
      const expires_at = expires === undefined ? undefined : Math.max(0, Date.parse(expires));
      const fields = withoutUndefined({ ...rest, expires_at, moved: moved || undefined });
      const put = await propose(
        context,
        { type: "put-token", ...common.value, sha256, ...fields },
        "token-put",
      );
      if (!put.ok) return put.problem;
      const { role, circuits, old_expires_at } = put.value;
      return json(context, 200, { name, role, circuits, old_expires: timeOf(old_expires_at) });
    },
  }),
  createRoute({
    method: "DELETE",
    path: "/api/v1/tokens/:token",
    access: "operator",
    operationId: "revokeToken",
    tag: "Tokens",
    summary: "Revoke a token",
    description:
      "Ends all secrets of this name [within 40 seconds](reference/access.md#revoked-tokens), also those in this router's `TROIKA_TOKENS`. A token cannot revoke its own name.",
    responses: {
      200: { description: "The token is revoked. Repeating the request is harmless.", body: tokenRevoked },
    },
    problems: CHANGE_PROBLEMS,
    handle: async (context, { params: { token: name } }) => {
      const common = await about(context, name);
      if (!common.ok) return common.problem;
      const revoked = await propose(context, { type: "revoke-token", ...common.value }, "token-revoked");
      return revoked.ok ? json(context, 200, { name, variable: revoked.value.variable }) : revoked.problem;
    },
  }),
];
