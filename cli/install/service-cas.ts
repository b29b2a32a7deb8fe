/** Finds the CAs that an operator has configured for a service, in addition to those of its token directory. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { getCACertificates } from "node:tls";
import { Problem } from "../../process/problem.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { warn } from "../terminal/output.ts";
import { type Credentials, readCertificates } from "../tokens/credentials.ts";
import { environmentOf, type Systemd } from "./service-environment.ts";

interface Service {
  readonly unit: string;
  /** Where the service's credentials are installed. */
  readonly directory: string;
  /** The variables in the service's `EnvironmentFile`. */
  readonly settings?: NodeJS.Dict<string>;
}

interface NodeBuild {
  readonly target_defaults: { readonly defines?: readonly string[] };
}

export async function configuredCAs(
  machine: Systemd,
  service: Service,
  { authority }: Pick<Credentials, "authority">,
  nodeBuild: NodeBuild = process.config,
): Promise<readonly string[]> {
  const {
    NODE_USE_SYSTEM_CA,
    NODE_OPTIONS = "",
    NODE_EXTRA_CA_CERTS: path = "",
  } = { ...(await environmentOf(machine, service.unit)), ...service.settings };
  const usesSystem =
    NODE_USE_SYSTEM_CA === "1" ||
    /--use-(system|openssl)-ca/.test(NODE_OPTIONS) ||
    // Some distributions build Node with --use-openssl-ca as its default.
    nodeBuild.target_defaults.defines?.includes("NODE_OPENSSL_CERT_STORE");
  const system = usesSystem ? getCACertificates("system") : [];
  // Installing credentials removes the old ca.pem, and points the variable to the new one if there is one.
  const isReplaced = authority !== undefined || path === join(service.directory, "ca.pem");
  if (isReplaced || !existsSync(path)) return system;
  try {
    return [...system, await asOwnerOf(path, () => readCertificates(path))];
  } catch (error) {
    // Node ignores an unusable file too, and the cluster may not need it.
    if (!(error instanceof Problem)) throw error;
    warn(`ignoring NODE_EXTRA_CA_CERTS of ${service.unit}: ${error.message}`);
    return system;
  }
}
