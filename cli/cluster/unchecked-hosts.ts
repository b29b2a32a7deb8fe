/** The `token` command's messages about hosts whose local tokens couldn't be checked. */
import { Problem } from "../../process/problem.ts";
import type { UncheckedHost } from "../../src/api/tokens.ts";
import type { Client } from "../../src/client/index.ts";
import { printable } from "../../src/telemetry/printable.ts";
import { orProblem } from "../connection/errors.ts";
import { PATHS } from "../system/paths.ts";
import { warn } from "../terminal/output.ts";

const OTHER_HOSTS = {
  host: "the other hosts",
  reason: "the host that responded runs a release before 0.9.0",
};

/**
 * Computes `may_survive_on` for older releases, which omit the field and never invalidate secrets on other
 * hosts.
 * @param unchecked The unchecked hosts from an earlier listing. Empty only if the cluster has a single host.
 */
export const missedByOlderHost = (unchecked: readonly UncheckedHost[]): readonly UncheckedHost[] =>
  unchecked.length === 0 ? [] : [OTHER_HOSTS];

/**
 * Computes `unchecked_hosts` for releases up to 0.8.0, where a host silently lists only its own file's
 * tokens. We recognize self-hosted replicas by their URL addresses.
 */
export async function uncheckedByOlderHost(client: Client): Promise<readonly UncheckedHost[]> {
  const { replicas } = await orProblem("The other hosts' tokens weren't checked", client.overview());
  const hasHosts = replicas.some((one) => "address" in one && URL.canParse(one.address ?? ""));
  return hasHosts && replicas.length > 1 ? [OTHER_HOSTS] : [];
}

export function describeUnchecked(hosts: readonly UncheckedHost[]): string {
  return printable(
    hosts.map(({ host, reason }) => `${host} could not be checked (${reason})`).join(", and "),
  );
}

/**
 * Warns that unchecked hosts may still accept this name. The cluster's token is no longer valid, but root on
 * a host could have added a local token with the same name.
 */
export function warnOfReusedName(name: string, hosts: readonly UncheckedHost[]): void {
  if (hosts.length > 0)
    warn(
      `${describeUnchecked(hosts)}. If someone has also added a token ${name} there with --file, that one works until you run this on that host: sudo troika token ${name} --revoke --file ${PATHS.variables}`,
    );
}

/**
 * Builds the error for an old secret that may still work on unchecked hosts.
 * @param outcome What the command did achieve, as a sentence without the final period.
 */
export function mayHaveSurvived(outcome: string, name: string, hosts: readonly UncheckedHost[]): Problem {
  const where = printable(hosts.map(({ host }) => host).join(" and "));
  return new Problem(
    [
      `${outcome}. However, ${describeUnchecked(hosts)}, so a secret of ${name} may still work there.`,
      `Run this on ${where}, if possible before a stopped host starts again:`,
      `  sudo troika token ${name} --revoke --file ${PATHS.variables}`,
      "If the file has no such token, there is nothing more to do. If a host is lost, replacing it invalidates its tokens.",
    ].join("\n"),
  );
}
