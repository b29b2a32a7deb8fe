/**
 * Generates the Prometheus configuration for scraping each replica. Paths in it are relative to the
 * configuration's directory.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { getCACertificates } from "node:tls";
import { INSTALLATION } from "../../process/installation.ts";
import type { Health } from "../../src/api/cluster.ts";
import type { ClusterView } from "../../src/api/members.ts";
import { clusterFetch } from "../../src/client/node-fetch.ts";
import { warn } from "../terminal/output.ts";
import type { Credentials } from "../tokens/credentials.ts";

export const SCRAPE_FILE = "prometheus.yml";
const TRUSTED_FILE = "prometheus-ca.pem";
const HEALTH_MS = 5_000;

/** Asks which host is at `url`, without sending a token. */
async function hostAt(url: URL): Promise<string | undefined> {
  try {
    const response = await clusterFetch()(`${url.href.replace(/\/$/, "")}/health`, {
      signal: AbortSignal.timeout(HEALTH_MS),
    });
    return ((await response.json()) as Health).host;
  } catch {
    return undefined;
  }
}

/**
 * Chooses the address through which each replica is scraped. Every router reaches every replica, but if a
 * replica is scraped through another host, the loss of that host looks like the loss of both.
 */
async function scrapeAddresses(
  urls: readonly URL[],
  members: ClusterView["members"],
): Promise<ReadonlyMap<string, URL | undefined>> {
  const hostnames = new Map(
    members.map(({ node_id, address }) => [node_id, URL.parse(address ?? "")?.hostname]),
  );
  const hasChoice = urls.length > 1 && hostnames.size > 1 && [...hostnames.values()].some(Boolean);
  const hosts = hasChoice ? await Promise.all(urls.map(hostAt)) : [];
  const chosen = new Map<string, URL | undefined>();
  for (const [name, hostname] of hostnames) {
    const direct = urls.filter((url) => url.hostname === hostname);
    const confirmed = urls.filter((_, at) => hosts[at] === name);
    // Prefer a host's own address to a public name, which can be pointed elsewhere.
    chosen.set(
      name,
      confirmed.find((url) => direct.includes(url)) ??
        confirmed[0] ??
        (direct.length === 1 ? direct[0] : undefined),
    );
  }
  const unused = urls.filter((url) => ![...chosen.values()].includes(url));
  for (const [name, url] of chosen) {
    if (url !== undefined) continue;
    const fallback = unused.shift() ?? urls[0];
    chosen.set(name, fallback);
    if (hasChoice)
      warn(
        `${name} didn't respond at any of the cluster's addresses, so ${SCRAPE_FILE} scrapes it through ${fallback?.host}. Point that name to ${name}, or edit the target. Otherwise, alerts can report the wrong host.`,
      );
  }
  return chosen;
}

export async function scrapeFiles(
  { url, authority }: Credentials,
  members: ClusterView["members"],
): Promise<Readonly<Record<string, string>>> {
  const urls = url.split(",").map((one) => new URL(one));
  const targets = [...(await scrapeAddresses(urls, members))].flatMap(([instance, via]) => {
    if (via === undefined) return [];
    const labels = {
      instance,
      __scheme__: via.protocol.slice(0, -1),
      __metrics_path__: `${via.pathname.replace(/\/$/, "")}/replicas/${instance}/metrics`,
    };
    return `      - ${JSON.stringify({ targets: [via.host], labels })}`;
  });
  const lines = [
    "global: { scrape_interval: 10s, evaluation_interval: 10s }",
    "rule_files: [alerts.yml]",
    "scrape_configs:",
    "  - job_name: troika",
    "    authorization: { credentials_file: token }",
    ...(authority === undefined ? [] : [`    tls_config: { ca_file: ${TRUSTED_FILE} }`]),
    "    static_configs:",
    ...targets,
    "  - job_name: troika-pool",
    '    # List the pools that were started with METRICS_PORT=9464, like "gpu-1:9464".',
    "    static_configs: [{ targets: [] }]",
  ];
  return {
    [SCRAPE_FILE]: `${lines.join("\n")}\n`,
    "alerts.yml": readFileSync(join(INSTALLATION, "deploy/alerts.yml"), "utf8"),
    // Include the default CAs, because Prometheus trusts only this file and a host or proxy may use a public
    // certificate.
    ...(authority !== undefined && {
      [TRUSTED_FILE]: `${authority}${getCACertificates("default").join("\n")}\n`,
    }),
  };
}
