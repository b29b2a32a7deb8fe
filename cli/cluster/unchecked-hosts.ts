/** What `token` says about hosts whose own tokens could not be checked. */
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
 * Stands in for `may_survive_on` in the response of an older release, which has ended no secret of another host.
 * @param unchecked according to an earlier list. It is empty only if that host is the only one
 */
export const missedByOlderHost = (unchecked: readonly UncheckedHost[]): readonly UncheckedHost[] =>
  unchecked.length === 0 ? [] : [OTHER_HOSTS];

/** Up to release 0.8.0, a host reads only its own file, and doesn't say so. Only hosts have addresses that are URLs. */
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

/** The cluster's token has ended, but nothing keeps a host's root from giving the same name to a token in its file. */
export function warnOfReusedName(name: string, hosts: readonly UncheckedHost[]): void {
  if (hosts.length > 0)
    warn(
      `${describeUnchecked(hosts)}. If someone has also added a token ${name} there with --file, that one works until you run this on that host: sudo troika token ${name} --revoke --file ${PATHS.variables}`,
    );
}

/** @param outcome what the command has achieved, as a sentence without its period */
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
