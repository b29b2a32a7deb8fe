/** Reads the settings of a host from `host.json`, which `troika hosts init` writes. */

import { existsSync, globSync, statSync } from "node:fs";
import { join } from "node:path";
import * as z from "zod";
import { readJson } from "../../process/files/read-json.ts";
import { commandLine } from "../../process/installation.ts";
import { Problem } from "../../process/problem.ts";
import { isLoopback } from "../../src/api/loopback.ts";

const address = z.url({ protocol: /^https?$/ });

const settings = z.object({
  v: z.literal(1),
  replica: z.string(),
  cluster_id: z.string(),
  /** Where clients and workers reach this host. */
  public: address,
  /** Additional names and addresses that clients use. They are included in the certificate. */
  public_names: z.array(z.string()).readonly().optional(),
  /** The address of each host for peer traffic, keyed by replica name. */
  peers: z.record(z.string(), address),
  /** During a migration from Cloudflare, the address of the replicas that haven't moved yet. */
  from: address.optional(),
  keys: z.record(z.string(), z.string()),
});

export type HostSettings = z.output<typeof settings>;

/**
 * The file names of the host's certificate and key in `tls/`. The host presents this certificate to its
 * peers, and to clients if there is no {@link PUBLIC_CERTIFICATE}.
 */
export const HOST_CERTIFICATE = { key: "host.key", certificate: "host.pem" } as const;
/**
 * The file names of the optional public certificate and key in `tls/`. The operator supplies a certificate
 * that clients already trust.
 */
export const PUBLIC_CERTIFICATE = { key: "public.key", certificate: "public.pem" } as const;

function whyNotHost(directory: string): string {
  const advice = `Specify a host's directory, or create one with \`${commandLine("hosts init")}\`.`;
  if (!existsSync(directory)) return `${directory} doesn't exist. ${advice}`;
  if (!statSync(directory).isDirectory()) return `${directory} is a file. ${advice}`;
  const [first] = globSync("*/host.json", { cwd: directory }).sort();
  return first === undefined
    ? `${directory} has no host.json. ${advice}`
    : `${directory} is the parent of the hosts' directories. Specify one of them, such as ${join(directory, first, "..")}.`;
}

/**
 * Reads and validates `host.json`.
 * @throws {Problem} If it is missing or invalid.
 */
export function readSettings(directory: string): HostSettings {
  const path = join(directory, "host.json");
  // Unlike existsSync, statSync doesn't mistake a directory that this user can't read for an empty one.
  if (statSync(path, { throwIfNoEntry: false }) === undefined) throw new Problem(whyNotHost(directory));
  const result = settings.safeParse(readJson(path));
  if (!result.success) throw new Problem(`${path} is invalid: ${z.prettifyError(result.error)}`);
  for (const url of [result.data.public, ...Object.values(result.data.peers)]) requireSafe(url);
  return result.data;
}

/** Reads a JSON file of cluster settings, including the tokens. See docs/reference/configuration.md. */
export function readVariables(path: string): Readonly<Record<string, string>> {
  if (!existsSync(path)) return {};
  const content = readJson(path);
  const result = z.record(z.string(), z.string()).safeParse(content);
  if (result.success) return result.data;
  const names = result.error.issues.flatMap((issue) => issue.path.map(String));
  const section = names.find(
    (name) => z.object({}).safeParse(content[name]).success && !name.startsWith("TROIKA_TOKENS"),
  );
  if (section !== undefined)
    throw new Problem(
      `In ${path}, "${section}" contains a nested object. Put every setting at the top level, as in {"LEASE_MS": "30000"}.`,
    );
  throw new Problem(
    names.length === 0
      ? `${path} must contain a JSON object, such as {"LEASE_MS": "30000"}.`
      : `In ${path}, the value of ${names.join(" and of ")} must be a string in double quotes.`,
  );
}

/**
 * Returns a warning that explains the effect of running without tokens.
 * @param urls The host's addresses.
 */
export function noTokensWarning(urls: readonly string[]): string {
  const consequence = urls.every((url) => isLoopback(new URL(url).hostname))
    ? "every user and program on this machine can read and change all data"
    : "all requests are rejected";
  return `there are no tokens, so ${consequence}: see docs/reference/hosts.md#write-the-directories`;
}

/** Requires HTTPS except on loopback, because keys and tokens would otherwise be sent in cleartext. */
export function requireSafe(url: string): void {
  const { protocol, hostname } = new URL(url);
  if (protocol === "https:" || isLoopback(hostname)) return;
  throw new Problem(`${url} must begin with https://. Plain HTTP is allowed only on loopback addresses.`);
}
