/**
 * Writes the `token --out` directory for a cluster-stored token. A marker file remains in it until the
 * cluster confirms the token, so that rerunning an interrupted command can finish the job.
 */
import { existsSync, lstatSync, readFileSync, rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { isLoopback } from "../../src/api/loopback.ts";
import type { ClusterView } from "../../src/api/members.ts";
import { advertisedUrls, localUrl } from "../host-settings/public-names.ts";
import { readSettings } from "../host-settings/settings.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { PATHS } from "../system/paths.ts";
import { warn } from "../terminal/output.ts";
import { credentialFiles, readCertificates, readCredentials } from "../tokens/credentials.ts";
import type { Rights } from "../tokens/token-options.ts";
import { createDirectory, directoryExists } from "../tokens/token-out.ts";
import { scrapeFiles } from "./scrape-configuration.ts";

type Members = ClusterView["members"];

const UNCONFIRMED = "unconfirmed";

/**
 * Returns the cluster's addresses for use from another machine.
 *
 * Root's commands reach an installed host at a local address, so we replace that with its public ones. If
 * there are fewer addresses than hosts and one points directly at a host, we add the other hosts with the
 * same port. Any other address is assumed to be a proxy or Cloudflare.
 * @param host The data directory of the host on this machine.
 */
export async function allAddresses(given: readonly string[], members: Members, host = PATHS.host) {
  const settings = existsSync(join(host, "host.json"))
    ? await asOwnerOf(host, () => readSettings(host))
    : undefined;
  const peers = Object.fromEntries(
    members.flatMap(({ address }, nth) => (address && URL.canParse(address) ? [[nth, address]] : [])),
  );
  const known = given.flatMap((url) =>
    settings && url === localUrl(settings) ? advertisedUrls({ ...settings, peers }) : url,
  );
  const hostnames = Object.values(peers).map((address) => new URL(address).hostname);
  const direct = known.map((url) => new URL(url)).find(({ hostname }) => hostnames.includes(hostname));
  const others =
    direct && known.length < new Set(hostnames).size
      ? hostnames.map((hostname) => Object.assign(new URL(direct), { hostname }).origin)
      : [];
  return [...new Set([...known.map((url) => url.replace(/\/$/, "")), ...others])];
}

export const isScraper = ({ role, circuits }: Rights): boolean => role === "viewer" && circuits === undefined;

export class TokenDirectory {
  readonly path: string;
  readonly #request: string;

  /**
   * @param request The command's target cluster and options, used to recognize a rerun of the same command.
   */
  constructor(path: string, request: object) {
    this.path = path;
    this.#request = JSON.stringify(request);
  }

  /**
   * Returns the unconfirmed token from an earlier run of the same command, or undefined if the directory
   * doesn't exist.
   * @throws {Problem} If the directory exists for any other reason.
   */
  unconfirmedToken(): Promise<string | undefined> {
    return asOwnerOf(dirname(this.path), () => {
      if (!existsSync(this.path)) return undefined;
      const [stats, mark] = [lstatSync(this.path), join(this.path, UNCONFIRMED)];
      // Check the owner and mode, because another user could have planted a directory with a token that they
      // know.
      const isOwn = [process.geteuid?.(), Number(process.env.SUDO_UID)].includes(stats.uid);
      const isPrivate = stats.isDirectory() && isOwn && (stats.mode & 0o077) === 0;
      if (!isPrivate || !existsSync(mark) || readFileSync(mark, "utf8") !== this.#request)
        throw directoryExists(this.path);
      return readCredentials(this.path).token;
    });
  }

  async write(token: string, rights: Rights, given: readonly string[], members: Members): Promise<void> {
    const urls = await allAddresses(given, members);
    const { NODE_EXTRA_CA_CERTS } = process.env;
    const authority = NODE_EXTRA_CA_CERTS ? readCertificates(NODE_EXTRA_CA_CERTS) : undefined;
    const credentials = { url: urls.join(","), token, authority };
    await createDirectory(this.path, {
      ...credentialFiles(credentials),
      ...(isScraper(rights) && (await scrapeFiles(credentials, members))),
      [UNCONFIRMED]: this.#request,
    });
    if (urls.every((url) => isLoopback(new URL(url).hostname)))
      warn(
        `${join(this.path, "url")} contains only loopback addresses. To use it on another machine, replace them with the cluster's public addresses.`,
      );
  }

  confirm(): Promise<void> {
    return asOwnerOf(dirname(this.path), () => rmSync(join(this.path, UNCONFIRMED), { force: true }));
  }
}
