/**
 * Reads the addresses at which the cluster that a restore replaced is serving again. `troika serve` probes
 * them, and writes the result to a file next to the tokens.
 */
import type { Directory } from "./token-directory.ts";

export const OLD_HOSTS_FILE = "old-hosts.json";

/** Returns the addresses that are serving, or undefined if they can't be read. */
export type OldHosts = () => Promise<readonly string[] | undefined>;

export function oldHostsIn(directory: object): OldHosts {
  return async () => {
    try {
      const response = await (directory as Directory).fetch(`http://folder/${OLD_HOSTS_FILE}`);
      const text = await response.text();
      return response.status === 404 ? [] : JSON.parse(text);
    } catch {
      return undefined;
    }
  };
}

export function oldHostsWarning(urls: readonly string[]): string {
  return `the old cluster, which a restore has replaced, is still serving at ${urls.join(" and ")}. Tasks that it accepts are never proved. Save them there with \`sudo troika export stranded.jsonl --stale\`, and then run \`sudo systemctl disable --now troika-backup.timer troika\`. If this restore is only a test, leave the old cluster running instead: see docs/disaster.md#if-old-hosts-return`;
}
