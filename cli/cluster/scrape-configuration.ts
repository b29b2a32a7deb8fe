/** The files with which Prometheus scrapes each replica. It resolves the paths in them from their own folder. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { INSTALLATION } from "../../process/installation.ts";
import type { ClusterView } from "../../src/api/members.ts";
import type { Credentials } from "../tokens/credentials.ts";

export const SCRAPE_FILE = "prometheus.yml";
const TRUSTED_FILE = "prometheus-ca.pem";

export function scrapeFiles(
  { url, authority }: Credentials,
  members: ClusterView["members"],
): Readonly<Record<string, string>> {
  const urls = url.split(",").map((one) => new URL(one));
  const replicas = new Map(
    members.map(({ node_id, address }) => [node_id, URL.parse(address ?? "")?.hostname]),
  );
  // Each router reaches every replica. A replica's own host is best, because the loss of a host then hides no other replica.
  const targets = [...replicas].flatMap(([instance, hostname], nth) => {
    const own = urls.filter((one) => one.hostname === hostname);
    const [via] = own.length === 1 ? own : urls.slice(nth % urls.length);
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
    // Prometheus trusts only this file, and a host or its proxy may have a public certificate.
    ...(authority !== undefined && { [TRUSTED_FILE]: `${authority}${rootCertificates.join("\n")}\n` }),
  };
}
