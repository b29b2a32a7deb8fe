/**
 * Downloads a circuit's URL again for `--try`, with a pool's own code. Unlike `fetch`, a pool doesn't
 * decompress responses, restricts redirects and private addresses, and requires the same bytes every time.
 */
import { truncate } from "node:fs/promises";
import { addresses } from "../../process/addresses.ts";
import { Problem } from "../../process/problem.ts";
import { fetchFile } from "../../worker-sim/artifacts/fetch-file.ts";
import { allowsLoopback, type HostRule, PrivateAddress } from "../../worker-sim/artifacts/hosts.ts";
import { ArtifactProblem } from "../../worker-sim/artifacts/problem.ts";
import { readProxy } from "../../worker-sim/artifacts/proxy.ts";
import { currentToken, type Target, urlOf } from "../connection/target.ts";
import { withProgress } from "../terminal/progress.ts";
import { isUrl, type Source } from "./source.ts";

const PRIVATE_HOSTS_MAX = 6;

/**
 * Downloads each URL again as a pool would, overwriting our earlier copy. Returns a warning for each private
 * host that pools need to list in their provers file.
 * @throws {Problem} If a pool wouldn't be able to download one of the files.
 */
export async function downloadLikePool(sources: readonly Source[], target: Target): Promise<string[]> {
  const cluster = urlOf(target);
  const hosts: Record<string, HostRule> = {};
  const loopback = allowsLoopback(
    cluster === undefined ? [] : addresses("The address", cluster),
    currentToken(),
  );
  const { signal } = new AbortController();

  async function download(source: Source): Promise<void> {
    const { given: url, path, sha256, bytes } = source;
    const rules = { hosts, loopback, proxy: readProxy(process.env) };
    await truncate(path);
    try {
      await fetchFile({ url, sha256, bytes }, path, {
        rules,
        signal,
        retry_for_ms: 0,
        makeRoom: async () => {},
      });
    } catch (error) {
      if (!(error instanceof ArtifactProblem)) throw error;
      if (!(error instanceof PrivateAddress) || Object.keys(hosts).length === PRIVATE_HOSTS_MAX)
        throw new Problem(`Pools couldn't download ${error.message}\nThe circuit was not registered.`);
      hosts[error.host] = {};
      await download(source);
    }
  }

  for (const source of sources.filter(({ given }) => isUrl(given)))
    await withProgress(`Checking that a pool can download ${source.given}`, () => download(source));
  return Object.keys(hosts).map(
    (host) =>
      `${host} is a private address, so a pool downloads from it only if its provers file lists "${host}" under "hosts".`,
  );
}
