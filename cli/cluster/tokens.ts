/**
 * `token` without `--file`: manages the tokens stored in the cluster. Secrets are generated locally, and the
 * cluster receives only their hashes.
 */
import { hash } from "node:crypto";
import { join } from "node:path";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import type { ListedToken, TokenPut, UncheckedHost } from "../../src/api/tokens.ts";
import { hasCode } from "../../src/client/errors.ts";
import { type Client, createClient } from "../../src/client/index.ts";
import { isFirstAdmin, isInstallerToken } from "../../src/config/tokens.ts";
import { DAY_MS } from "../../src/config/variables.ts";
import { RULE } from "../../src/state-machine/rules.ts";
import { asProblem, orProblem } from "../connection/errors.ts";
import type { TargetFlags } from "../connection/flags.ts";
import { localClusters } from "../connection/running.ts";
import { clientFor, clientOptions, urlOf, urlsOf } from "../connection/target.ts";
import { stateRootOf } from "../system/directories.ts";
import { installationOf, PATHS } from "../system/paths.ts";
import { print, printJson, protectOutput, shellWord, table, warn } from "../terminal/output.ts";
import { randomToken } from "../tokens/secrets-file.ts";
import {
  describeToken,
  printDirectory,
  requireName,
  rightsOf,
  type TokenOptions,
} from "../tokens/token-options.ts";
import { removeDirectory } from "../tokens/token-out.ts";
import { SCRAPE_FILE } from "./scrape-configuration.ts";
import { isScraper, TokenDirectory } from "./token-directory.ts";
import {
  describeUnchecked,
  mayHaveSurvived,
  missedByOlderHost,
  uncheckedByOlderHost,
  warnOfReusedName,
} from "./unchecked-hosts.ts";

type Options = TokenOptions & TargetFlags;
export type Listed = readonly ListedToken[];

const UNCHANGED = "Nothing was changed";
const USE_FILE = "Until then, use --file (docs/reference/tokens.md#tokens-in-a-variable).";

const notFinalized = (what: string): Problem =>
  new Problem(
    `The cluster can't store tokens until its upgrade is finalized. ${what}. Once you no longer need to roll back, run \`${commandLine("cluster finalize")}\`. ${USE_FILE}`,
  );

/** Like `orProblem`, but also explains what to do if the cluster can't store tokens. */
export function orAdvice<Result>(what: string, call: Promise<Result>): Promise<Result> {
  const advised = call.catch((error: unknown) => {
    if (hasCode(error, "not-found"))
      throw new Problem(
        `This cluster's release is too old to store tokens. ${what}. Upgrade the cluster, and run \`${commandLine("cluster finalize")}\`. ${USE_FILE}`,
      );
    if (hasCode(error, "upgrade-pending")) throw notFinalized(what);
    if (hasCode(error, "tokens-off", "not-configured"))
      throw new Problem(
        `This cluster has no TROIKA_TOKENS. ${what}. Create its first operator token with --file (docs/reference/tokens.md#tokens-in-a-variable).`,
      );
    throw error;
  });
  return orProblem(what, advised);
}

/**
 * Creates a client and prints the target cluster, which may have been selected implicitly by the environment
 * or an installation.
 */
export function connect(target: TargetFlags): Client {
  if (urlOf(target) === undefined && localClusters(stateRootOf(target)).length === 0)
    throw new Problem(
      "No cluster is specified. Set TROIKA_URL and an operator's TROIKA_TOKEN, or use sudo on an installed server. To create a new cluster's first operator token, use --file.",
    );
  console.error(`Cluster: ${urlsOf(target).map(shellWord).join(", ")}`);
  return clientFor(target);
}

/**
 * Whether an error proves that the request changed nothing. Any earlier attempt would have failed with the
 * same error, so it can't have succeeded either.
 */
const isUnchanged = (error: unknown): boolean =>
  hasCode(
    error,
    "upgrade-pending",
    "tokens-off",
    "not-configured",
    "not-found",
    "token-conflict",
    "token-limit",
    "token-unknown",
  );

/**
 * Checks whether the cluster accepts `token` under the expected name. Doesn't use the caller's own token,
 * which a rotation may have invalidated.
 */
function isAccepted(options: Options, token: string): Promise<boolean> {
  return createClient({ ...clientOptions(options, 0), token })
    .session()
    .then(
      (session) => session.token === options.name,
      () => false,
    );
}

function warnOfQuorum(name: string, before: Listed): void {
  const operators = before.filter(({ source, role }) => source === "variable" && role === "operator");
  if (!operators.some((one) => one.name === name)) return;
  const others = operators.filter((one) => one.name !== name && one.expires === undefined);
  const left =
    others.length === 0
      ? "No remaining operator token works without a quorum, so add one with --file"
      : `${others[0]?.name} still works without one${others[0]?.hosts ? ` on ${others[0].hosts.join(", ")}` : ""}`;
  warn(
    `${name} was an operator token in TROIKA_TOKENS, whereas a token stored in the cluster needs a quorum. ${left} (docs/reference/tokens.md#tokens-in-a-variable).`,
  );
  if (isInstallerToken(name))
    warn(
      `if root's commands use ${name} on an installed host, run \`sudo troika hosts install\` there once the old token has stopped working. That gives root a new one.`,
    );
}

const ifAny = (uncheckedHosts: readonly UncheckedHost[]) =>
  uncheckedHosts.length > 0 && { unchecked_hosts: uncheckedHosts };

/** Lists the cluster's tokens, along with any hosts whose local tokens couldn't be checked. */
export async function survey(client: Client, failure: string) {
  const { items, unchecked_hosts } = await orAdvice(failure, client.tokens.list());
  return { items, unchecked: unchecked_hosts ?? (await uncheckedByOlderHost(client)) };
}

/**
 * Finds the hosts where an old secret may still work after a rotation whose response was lost. The rotation
 * may have missed a host, and retrying it wouldn't invalidate anything more.
 */
async function survivorsOfRotation(options: Options, token: string): Promise<readonly UncheckedHost[]> {
  const outcome = "The new token is valid, but an old secret may still work";
  // Fall back to the new token, because the rotation may have invalidated the one that we are using.
  const { items, unchecked } = await survey(clientFor(options), outcome).catch(() =>
    survey(createClient({ ...clientOptions(options, 0), token }), outcome),
  );
  const missed = items
    .filter(({ name, source }) => name === options.name && source === "variable")
    .flatMap(({ hosts = ["the host that responded"] }) => hosts);
  const reason = "it has a secret that this rotation did not replace";
  return [...unchecked, ...Array.from(new Set(missed), (host) => ({ host, reason }))];
}

function warnOfOwnToken(): void {
  const { TROIKA_TOKEN_FILE } = process.env;
  warn(
    installationOf(TROIKA_TOKEN_FILE) === undefined
      ? `you ran this command with the old token. Put the new one in ${TROIKA_TOKEN_FILE || "TROIKA_TOKEN"}.`
      : `you ran this command with the old token. Don't put the new one in ${TROIKA_TOKEN_FILE}, because it needs a quorum, and would keep working after this host is replaced. Run \`sudo troika hosts install\` once the old one has stopped working.`,
  );
}

export async function makeToken(options: Options): Promise<void> {
  const { name, role, circuits, json, out, rotate = false, overlap = DAY_MS } = options;
  requireName(name);
  const client = connect(options);
  const urls = urlsOf(options);
  const directory =
    out === undefined ? undefined : new TokenDirectory(out, { urls, name, role, circuits, rotate, overlap });
  const saved = await directory?.unconfirmedToken();
  if (directory && saved !== undefined && (await isAccepted(options, saved))) {
    await directory.confirm();
    const survivors = rotate ? await survivorsOfRotation(options, saved) : [];
    if (survivors.length > 0) throw mayHaveSurvived("The new token is valid", name, survivors);
    return json ? printJson({ name, out }) : print(`The token for ${name} in ${out} is valid.`);
  }
  const { items, unchecked } = await survey(client, UNCHANGED);
  // Check this up front. Otherwise the cluster would reject the token after we had already printed it.
  const { raft } = await orProblem(UNCHANGED, client.health());
  if (raft.rules !== undefined && raft.rules < RULE.storedTokens) throw notFinalized(UNCHANGED);
  const isCaller = rotate && (await orProblem(UNCHANGED, client.session())).token === name;
  const own = items.filter((item) => item.name === name);
  const old = own.findLast(({ expires }) => expires === undefined) ?? own.at(-1);
  if (rotate && old === undefined && unchecked.length > 0)
    throw mayHaveSurvived(`${UNCHANGED}, because no token ${name} was found`, name, unchecked);
  // Check this in the CLI too, because hosts before release 0.9.0 don't.
  if (rotate && overlap > 0 && unchecked.length > 0 && own.some(({ source }) => source === "variable"))
    throw new Problem(
      `${UNCHANGED}, because ${describeUnchecked(unchecked)}. An old secret of ${name} may have been removed there, and an overlap would make it valid on every host. Retry when all hosts can be checked, or use --overlap 0.`,
    );
  // When resuming, an existing token with this name may be from our own earlier attempt.
  const rights = rightsOf(options, saved !== undefined && !rotate ? undefined : old, "The cluster");
  const token = saved ?? randomToken();

  // Print or save the secret before activating it, so that a failure can't lose it.
  if (directory === undefined) {
    protectOutput();
    if (json) printJson({ name, ...rights, token });
    else print(token);
  } else if (saved === undefined)
    await directory.write(token, rights, urls, (await orProblem(UNCHANGED, client.cluster.get())).members);

  const limit = rights.circuits ?? (rotate ? ["*"] : undefined);
  const change = {
    sha256: hash("sha256", token),
    role: rights.role,
    ...(limit && { circuits: [...limit] }),
    ...(rotate && { overlap_ms: overlap }),
  };
  const put = await client.tokens
    .put(name, change)
    .catch(async (error: unknown): Promise<Partial<TokenPut>> => {
      if (isUnchanged(error) && saved === undefined) {
        if (out !== undefined) await removeDirectory(out);
        return orAdvice(directory ? UNCHANGED : "The printed token is not valid", Promise.reject(error));
      }
      if (await isAccepted(options, token)) {
        await directory?.confirm();
        return rotate ? { may_survive_on: await survivorsOfRotation(options, token) } : {};
      }
      const advice = directory
        ? `Keep ${out}, and rerun the command`
        : "Keep the printed token, and rotate it if it does not work later";
      return orProblem(`The cluster may or may not have stored the token. ${advice}`, Promise.reject(error));
    });
  const { old_expires, may_survive_on = missedByOlderHost(unchecked), unchecked_hosts = [] } = put;
  await directory?.confirm();

  if (out === undefined)
    console.error(
      `This is the token for ${describeToken(name, rights)}. Save it now: it is not shown again, and the cluster stores only its hash.`,
    );
  else if (json) printJson({ name, ...rights, out, old_expires, ...ifAny(unchecked_hosts) });
  else {
    printDirectory(out, name, rights.role);
    if (isScraper(rights))
      print(`To scrape the cluster: prometheus --config.file ${shellWord(join(out, SCRAPE_FILE))}`);
  }
  if (!rotate) return;
  const end = old_expires ?? new Date(Date.now() + overlap).toISOString();
  if (may_survive_on.length === 0)
    console.error(
      `The old token ${overlap === 0 ? "expires now" : `works until ${end}`}. Give the new one to its users.`,
    );
  if (isCaller) warnOfOwnToken();
  else if (isInstallerToken(name) && !isFirstAdmin(name))
    warn(
      `if an installed host uses ${name}, don't save the new token there, because it would keep working after that host is replaced. Run \`sudo troika hosts install\` there once the old one has stopped working.`,
    );
  warnOfQuorum(name, items);
  if (may_survive_on.length > 0)
    throw mayHaveSurvived(
      `The new token is valid, and the old secrets that were found ${overlap === 0 ? "expire now" : `work until ${end}`}`,
      name,
      may_survive_on,
    );
  warnOfReusedName(name, unchecked_hosts);
}

export async function revokeToken(options: Options): Promise<void> {
  const { name, json } = options;
  requireName(name);
  const client = connect(options);
  const { items, unchecked } = await survey(client, UNCHANGED);
  const revoking = client.tokens.revoke(name).catch((error: unknown) => {
    if (!hasCode(error, "token-unknown")) throw error;
    if (unchecked.length === 0) throw asProblem(error);
    throw mayHaveSurvived(`${UNCHANGED}, because no token ${name} was found`, name, unchecked);
  });
  const revoked = await orAdvice(`${name} may not have been revoked`, revoking);
  const { variable, may_survive_on = missedByOlderHost(unchecked), unchecked_hosts = [] } = revoked;
  if (may_survive_on.length > 0) {
    if (json) printJson({ name, revoked: false, variable, may_survive_on });
    warnOfQuorum(name, items);
    throw mayHaveSurvived(`The secrets of ${name} that were found are revoked`, name, may_survive_on);
  }
  if (json) printJson({ name, revoked: true, variable, ...ifAny(unchecked_hosts) });
  else if (unchecked_hosts.length === 0)
    print(`${name} is revoked. It stops working at every address within 40 seconds.`);
  else print(`${name} is revoked in the cluster. The secrets stored there stop working within 40 seconds.`);
  warnOfReusedName(name, unchecked_hosts);
  if (variable)
    warn(
      `${name} was only in TROIKA_TOKENS. A host that missed the revocation and can't reach a quorum still accepts it for stale reads and status. To prevent that, revoke it with --file as well (docs/reference/access.md#revoked-tokens).`,
    );
  warnOfQuorum(name, items);
}

export async function listTokens(target: TargetFlags): Promise<void> {
  const { items, unchecked: uncheckedHosts } = await survey(connect(target), "No tokens were listed");
  if (uncheckedHosts.length > 0)
    warn(
      `the list may be incomplete, because ${describeUnchecked(uncheckedHosts)}. To see a host's own tokens, run this on that host: sudo troika token --list --file ${PATHS.variables}`,
    );
  if (target.json) return printJson({ tokens: items, ...ifAny(uncheckedHosts) });
  const rows = items.map(({ name, role, circuits, expires, source, hosts }) => [
    name,
    role,
    circuits?.join(",") ?? "*",
    expires ?? "never",
    hosts === undefined ? source : `${source} on ${hosts.join(",")}`,
  ]);
  console.log(table([["NAME", "ROLE", "CIRCUITS", "EXPIRES", "SOURCE"], ...rows]));
}
