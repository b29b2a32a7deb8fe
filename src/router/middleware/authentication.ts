/** Authentication by bearer tokens. Without configured tokens, only local requests are allowed. */
import { isLoopback } from "../../api/loopback.ts";
import { type Problem, problem } from "../../api/problem.ts";
import { type Configuration, LAUNCHER_HEADER } from "../../config/configuration.ts";
import {
  hashedText,
  hasNewerRights,
  ROLES,
  type Role,
  roleOf,
  type TokenEntry,
} from "../../config/tokens.ts";
import { type Caller, mayUseCircuit } from "../../state-machine/owners.ts";
import { equalDigests, sha256Hex } from "../compute/digest.ts";
import type { Access, Route } from "../route.ts";

const NOT_VALID = "the token is not valid for this deployment";

interface Identity {
  /** Name of the token; `-` without a token. */
  readonly token: string;
  /** Absent if no tokens are configured. Then all routes may be called. */
  readonly role?: Role;
  /** Patterns of the circuits to which the token is limited. */
  readonly circuits?: readonly string[];
}

export type Authenticated =
  | ({ readonly ok: true } & Identity)
  | { readonly ok: false; readonly problem: Problem };

/** If no tokens are configured: the reason why the request is refused, or undefined if it is allowed. */
function refusalWithoutTokens(
  request: Request,
  { launcher_secret, hosts, addresses }: Pick<Configuration, "launcher_secret" | "hosts" | "addresses">,
): string | undefined {
  const address = hosts?.own === undefined ? undefined : addresses.get(hosts.own);
  // On a host, the hostname of a request is whatever the client says. Cloudflare passes on only hostnames that lead to the Worker.
  if ([hosts?.url, address].some((url) => url !== undefined && !isLoopback(new URL(url).hostname)))
    return "this host has no tokens, so it refuses all requests; add TROIKA_TOKENS to its variables";
  if (!isLoopback(new URL(request.url).hostname))
    return "this deployment has no tokens, so it refuses all requests; set the secret with `wrangler secret put TROIKA_TOKENS --config wrangler.toml`. In local development, use the address http://localhost instead";
  const proxied = ["forwarded", "x-forwarded-for"].find((name) => request.headers.has(name));
  if (proxied !== undefined)
    return `the request came through a proxy (it has the header ${proxied}), and no tokens are configured, so every client of the proxy would have full access; set TROIKA_TOKENS, or send requests without the proxy`;
  if (launcher_secret !== undefined && request.headers.get(LAUNCHER_HEADER) !== launcher_secret)
    return "this is an internal port of the local runtime; use the port that `troika start` shows";
  return undefined;
}

function unauthorized(detail: string, challenge: string): Authenticated {
  const headers = { "www-authenticate": challenge };
  return { ok: false, problem: problem("unauthorized", detail, { headers }) };
}

/** Compares with every entry, so that the time does not depend on which one matches. */
async function findToken(text: string, entries: readonly TokenEntry[]): Promise<TokenEntry | undefined> {
  const digest = await sha256Hex(text);
  let found: TokenEntry | undefined;
  for (const entry of entries) {
    if (equalDigests(digest, entry.sha256)) found = entry;
  }
  return found;
}

/** Returns the entry of a valid token, or else the reason why it is not valid. */
async function entryOf(token: string, entries: readonly TokenEntry[]): Promise<TokenEntry | string> {
  for (const newer_rights of [false, true]) {
    const entry = await findToken(hashedText(token, newer_rights), entries);
    if (entry === undefined) continue;
    // The command `token` of an older release drops the newer fields of all entries. That must not widen a token's rights.
    if (hasNewerRights(entry) !== newer_rights)
      return `the field circuits or backup of the token ${entry.name} was added or removed after its creation; create the token again with troika token`;
    const expired = entry.expires !== undefined && Date.parse(entry.expires) <= Date.now();
    return expired ? `the token expired at ${entry.expires}` : entry;
  }
  return NOT_VALID;
}

export async function authenticate(request: Request, configuration: Configuration): Promise<Authenticated> {
  const { currentTokens } = configuration;
  const tokens = currentTokens === undefined ? configuration.tokens : await currentTokens();
  if (tokens === undefined) {
    const detail = refusalWithoutTokens(request, configuration);
    if (detail === undefined) return { ok: true, token: "-" };
    return { ok: false, problem: problem("not-configured", detail) };
  }
  const header = request.headers.get("authorization");
  if (header === null) {
    return unauthorized(
      "this route needs a token; send it in the header Authorization: Bearer …, or set TROIKA_TOKEN for a pool",
      'Bearer realm="troika"',
    );
  }
  const [, token] = /^Bearer +([\x21-\x7e]{1,512}) *$/i.exec(header) ?? [];
  const entry = token === undefined ? NOT_VALID : await entryOf(token, tokens);
  if (typeof entry === "string") return unauthorized(entry, 'Bearer realm="troika", error="invalid_token"');
  const { name, circuits } = entry;
  return { ok: true, token: name, role: roleOf(entry), ...(circuits && { circuits }) };
}

/** Ends an endless answer when its token is revoked. On Cloudflare, the deployment of the new tokens does that. */
export function whileAuthenticated(
  response: Response,
  request: Request,
  configuration: Configuration,
): Response {
  if (configuration.currentTokens === undefined || response.body === null) return response;
  const guard = new TransformStream<Uint8Array, Uint8Array>({
    async transform(chunk, stream) {
      if ((await authenticate(request, configuration)).ok) stream.enqueue(chunk);
      else stream.terminate();
    },
  });
  return new Response(response.body.pipeThrough(guard), response);
}

/** The caller as the state machine needs it for ownership checks. */
export function callerOf(
  { token, role, circuits }: Identity,
  { tenants }: Configuration,
): Caller | undefined {
  if (role === undefined) return undefined;
  // A backup reads what an operator reads. No route that changes anything accepts its role.
  if (role === "operator" || role === "backup") return { owner: token, operator: true };
  return { owner: token, ...(tenants === "separate" && { separate: true }), ...(circuits && { circuits }) };
}

/** Operators may call every route, because they could create tokens with the other roles anyway. */
export function mayCall(access: Access, role: Role | undefined): boolean {
  if (access === "writer" && (role === "submitter" || role === "prover")) return true;
  return (
    role === undefined || access === "open" || access === "any" || access === role || role === "operator"
  );
}

/** The roles that may call a route, like `prover or operator`. */
export function rolesFor(access: Access): string {
  return ROLES.filter((role) => mayCall(access, role))
    .join(", ")
    .replace(/, (?=\w+$)/, " or ");
}

function limitOf({ owner, circuits = [] }: Caller): string {
  return `the token ${owner} is limited to the circuits ${circuits.join(", ")}`;
}

export function circuitProblem(circuit: string, caller: Caller | undefined): Problem | undefined {
  if (caller === undefined || mayUseCircuit(circuit, caller)) return undefined;
  return problem("circuit-not-allowed", `${limitOf(caller)}, which excludes ${circuit.slice(0, 128)}`);
}

export function limitProblem(
  { method, path, limit = "refused" }: Route,
  { circuit = "" }: Readonly<Record<string, string>>,
  caller: Caller | undefined,
): Problem | undefined {
  if (limit === "totals" && caller?.separate) {
    const detail = `${method} ${path} covers all tenants, so with TENANTS=separate it needs a token with the role operator`;
    return problem("role-not-allowed", detail);
  }
  if (caller?.circuits === undefined) return undefined;
  if (limit === "path") return circuitProblem(circuit, caller);
  if (limit !== "refused" && limit !== "totals") return undefined;
  return problem(
    "circuit-not-allowed",
    `${method} ${path} needs a token for all circuits; ${limitOf(caller)}`,
  );
}

export function roleProblem(
  { method, path, access }: Pick<Route, "method" | "path" | "access">,
  { token, role }: Identity,
): Problem | undefined {
  if (mayCall(access, role)) return undefined;
  const detail = `${method} ${path} needs a token with the role ${rolesFor(access)}; the token ${token} has the role ${role}`;
  return problem("role-not-allowed", detail);
}
