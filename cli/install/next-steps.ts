/** Prints the summary and next steps after a successful `hosts install`. */
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { FIRST_REPLICA } from "../../src/api/constants.ts";
import { isFirstAdmin } from "../../src/config/installer-tokens.ts";
import { VERSION } from "../../src/config/version.ts";
import { remindToFinalize } from "../cluster/finalize-reminder.ts";
import { advertisedUrls, coversUrl, localUrl, urlAt, urlHost } from "../host-settings/public-names.ts";
import type { Paths } from "../system/paths.ts";
import { identityAt, probe } from "../system/probe.ts";
import { print, warn } from "../terminal/output.ts";
import { readTokens } from "../tokens/secrets-file.ts";
import { validityError } from "./certificates.ts";
import { ownHost, ownView, peersIn } from "./cluster-link.ts";
import { type HostFiles, publicCertificate, readHost, textsIn } from "./host-files.ts";
import type { Joined } from "./join.ts";
import { oldClusterIn } from "./old-cluster.ts";
import type { Plan } from "./plan.ts";
import { chainError } from "./public-check.ts";

function printJoined({ settings, variables }: HostFiles, { view, is_voter, has_replaced }: Joined): void {
  if (!is_voter) {
    print(
      `${settings.replica} is a learner: it has all the data but doesn't vote yet, because a cluster of two voters would stop if either failed. Install a third host, and both will become voters.`,
    );
    return;
  }
  print(`${settings.replica} is one of ${view.voters} voters.`);
  print(`Pools discover the hosts automatically. Give your clients these addresses:`);
  print(`  TROIKA_URL=${advertisedUrls({ ...settings, peers: peersIn(view) }).join(",")}`);
  if (!has_replaced) return;
  print(
    `Tokens that existed only on the previous ${settings.replica} are no longer valid. If other hosts have copies of them, or someone else may have its disk, see docs/hosts.md#a-lost-or-stolen-disk.`,
  );
  // Suggest rotating `admin` only if the replaced host was the first one, since only its disk has that
  // secret. Other hosts may accept the token even if the invitation left it out.
  if (settings.replica !== FIRST_REPLICA) return;
  const shared = readTokens("variables.json", variables)
    .map((entry) => entry.name)
    .filter(isFirstAdmin);
  for (const name of new Set(shared.length > 0 ? shared : ["admin"])) {
    print(
      `Its disk also has the token ${name}. If \`sudo troika token --list\` shows that token and you haven't replaced it yet, rotate it, and give the new one to its users:`,
    );
    print(`  sudo troika token ${name} --rotate --overlap 0`);
  }
}

/**
 * Tells the operator to update addresses after a restore. Clients that kept an old one could switch to the
 * old cluster as soon as two of its hosts booted.
 */
function printRestored({ settings }: HostFiles, oldUrls: readonly string[]): void {
  const urls = advertisedUrls(settings);
  print("Give all pools and clients this setting, and remove every other address:");
  print(`  TROIKA_URL=${urls.join(",")}`);
  print(
    urls.length === 1
      ? `Pools and clients will resume once ${urls[0]} points to this server.`
      : "Point all of these names to this server. Otherwise clients can fail over to an old host.",
  );
  // Exclude this machine's addresses, since the restore may be running on a surviving host.
  const own = Object.values(networkInterfaces()).flatMap((all = []) =>
    all.map(({ address }) => urlHost(address)),
  );
  const others = oldUrls
    .filter((url) => !urls.includes(url))
    .map((url) => new URL(url).hostname)
    .filter((name) => !own.includes(name));
  print(
    `The old cluster's machines must stay off${others.length === 0 ? "" : ` (${others.join(", ")})`}, or they will accept tasks that are never proved. \`sudo troika cluster --check\` fails while one of them is serving.`,
  );
}

/** Returns the addresses that lead to this host, which are the only ones where its own token works. */
async function ownUrls(host: HostFiles, isAlone: boolean): Promise<readonly string[]> {
  const { settings } = host;
  if (isAlone) return advertisedUrls(settings);
  const direct = urlAt(new URL(settings.peers[settings.replica] ?? "").hostname, settings);
  if (publicCertificate(host) === undefined) return [direct];
  const named = (settings.public_names ?? []).map((name) => urlAt(urlHost(name), settings));
  const [own, ...others] = await Promise.all([localUrl(settings), ...named].map(identityAt));
  return [...new Set([...named.filter((_, at) => own && isDeepStrictEqual(others[at], own)), direct])];
}

/**
 * Warns if the public certificate is incomplete, isn't currently valid or trusted, or doesn't cover the client
 * addresses in `urls`.
 */
async function warnOfCertificate({ tls, settings }: HostFiles, urls: readonly string[]): Promise<void> {
  const certificate = tls["public.pem"];
  if (certificate === undefined) {
    if ("public.key" in tls) warn("tls/public.key is ignored, because there is no public.pem next to it");
    return;
  }
  const invalid = validityError(certificate);
  if (invalid !== undefined)
    warn(`public.pem ${invalid}, so clients and pools can't connect until you replace it`);
  const untrusted = invalid === undefined && (await chainError(localUrl(settings)).catch(() => undefined));
  if (untrusted) warn(`clients may reject public.pem, because it ${untrusted}`);
  const uncovered = urls.filter((url) => !coversUrl(certificate, url));
  if (uncovered.length > 0)
    warn(
      `public.pem doesn't cover ${uncovered.join(" or ")}, so clients and pools can't connect there. Give each host a --public-name, and use a certificate that covers all of them`,
    );
}

export async function printNextSteps(
  paths: Paths,
  { source, isRehearsal }: Plan,
  joined: Joined | undefined,
): Promise<void> {
  const host = await readHost(paths.host);
  const { settings } = host;
  const view = await ownView(ownHost(host));
  const isAlone = view?.members.length === 1;
  const [urls, certificate] = [await ownUrls(host, isAlone), publicCertificate(host)];
  const url = urls.find((one) => certificate !== undefined && coversUrl(certificate, one)) ?? urls[0];
  print("");
  print(`Troika ${VERSION} is running. Its dashboard is at ${url}/dashboard`);
  if ("token" in textsIn(paths.admin, ["token"]))
    print(`To sign in, use the token in ${join(paths.admin, "token")}.`);
  const old = oldClusterIn(paths.hosts);
  if (joined !== undefined) printJoined(host, joined);
  else if (isRehearsal)
    print(
      "This is a rehearsal, so leave production and its DNS names as they are. Check the result with `sudo troika cluster --check` and `sudo troika tasks`. Then uninstall this server, because it holds production's data and keys: see docs/one-server.md#uninstall.",
    );
  else if (isAlone && old !== undefined) printRestored(host, old.urls);
  else if (isAlone) print(`To add a proving machine: sudo troika token gpu-1 prover --out gpu-1`);
  else print("This is one of several hosts. To check all of them: sudo troika cluster --check");
  const invitation = source.type === "invited" ? source.invitation.written_to : "the invitation";
  if (joined !== undefined)
    print(`Delete ${invitation}, and any other copy: it still gives full control of the cluster.`);
  const advertised = advertisedUrls(view ? { ...settings, peers: peersIn(view) } : settings);
  await warnOfCertificate(
    host,
    urls.filter((one) => advertised.includes(one)),
  );
  const health = probe(`${localUrl(settings)}/replicas/${settings.replica}/health`);
  await remindToFinalize(health.then(({ body }) => JSON.parse(body)));
}
