import { isLoopback } from "../../src/api/loopback.ts";

/**
 * Warns if hosts on separate machines use a loopback `S3_URL`. This isn't an error, because each machine may
 * run a gateway to a shared store.
 */
export function storeWarnings(s3Url: unknown, hostUrls: readonly string[]): readonly string[] {
  const machines = new Set(hostUrls.map((url) => new URL(url).hostname).filter((name) => !isLoopback(name)));
  if (machines.size < 2 || !isLoopback(URL.parse(String(s3Url))?.hostname ?? "")) return [];
  return [
    "S3_URL is a loopback address, so each host looks for the file store on its own machine. Use an address at which all hosts reach the same store.",
  ];
}
