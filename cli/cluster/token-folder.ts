/** The folder of `token --out` for a token of the cluster. It is marked until the cluster has confirmed the token, so that a repeat can finish it. */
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
import { createFolder, folderExists } from "../tokens/token-out.ts";
import { scrapeFiles } from "./scrape-configuration.ts";

type Members = ClusterView["members"];

const UNCONFIRMED = "unconfirmed";

/**
 * The addresses for another machine. Root's commands reach an installed host at a local address, which its public ones replace. If there
 * are fewer addresses than hosts and one is a host's own, the other hosts are added with the same port. Any other address belongs to a
 * proxy or to Cloudflare.
 * @param host the directory of this machine's host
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

export class TokenFolder {
  readonly path: string;
  readonly #request: string;

  /** @param request what the command asks of which cluster */
  constructor(path: string, request: object) {
    this.path = path;
    this.#request = JSON.stringify(request);
  }

  /**
   * Returns the token that the same command has left unconfirmed, or undefined if there is no folder.
   * @throws {Problem} for any other folder
   */
  unconfirmedToken(): Promise<string | undefined> {
    return asOwnerOf(dirname(this.path), () => {
      if (!existsSync(this.path)) return undefined;
      const [stats, mark] = [lstatSync(this.path), join(this.path, UNCONFIRMED)];
      // Another user could have prepared a folder with a token that they know.
      const isOwn = [process.geteuid?.(), Number(process.env.SUDO_UID)].includes(stats.uid);
      const isPrivate = stats.isDirectory() && isOwn && (stats.mode & 0o077) === 0;
      if (!isPrivate || !existsSync(mark) || readFileSync(mark, "utf8") !== this.#request)
        throw folderExists(this.path);
      return readCredentials(this.path).token;
    });
  }

  async write(token: string, rights: Rights, given: readonly string[], members: Members): Promise<void> {
    const urls = await allAddresses(given, members);
    const { NODE_EXTRA_CA_CERTS } = process.env;
    const authority = NODE_EXTRA_CA_CERTS ? readCertificates(NODE_EXTRA_CA_CERTS) : undefined;
    const credentials = { url: urls.join(","), token, authority };
    await createFolder(this.path, {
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
