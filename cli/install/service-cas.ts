/** Finds the CAs that an operator has configured for a service, in addition to those of its token directory. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { getCACertificates } from "node:tls";
import { parseEnv } from "node:util";
import { readText } from "../../process/files/read-json.ts";
import { Problem } from "../../process/problem.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { warn } from "../terminal/output.ts";
import { type Credentials, readCertificates } from "../tokens/credentials.ts";
import type { Machine } from "./machine.ts";
import { isHandWritten } from "./systemd.ts";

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

type Systemd = Pick<Machine, "root" | "run">;

/** Returns a unit's variables, including those of its drop-ins, in the format of an `EnvironmentFile`. */
async function variablesOf({ run }: Systemd, unit: string): Promise<string> {
  const property = (name: string) => run("systemctl", "show", "--value", `--property=${name}`, unit);
  const words = (await property("Environment")).matchAll(/"([^"]*)"|\S+/g);
  const lines = Array.from(words, ([word, quoted]) => quoted ?? word);
  for (const [, path = ""] of (await property("EnvironmentFiles")).matchAll(/^(.+) \(ignore_errors=/gm))
    if (existsSync(path)) lines.push(await asOwnerOf(path, () => readText(path)));
  return lines.join("\n");
}

async function environmentOf(machine: Systemd, { unit, settings }: Service): Promise<NodeJS.Dict<string>> {
  const inherited = await machine.run("systemctl", "show-environment");
  // The installer replaces a handwritten unit, so its variables won't apply.
  const own = isHandWritten(machine, unit) ? "" : await variablesOf(machine, unit);
  return { ...parseEnv(inherited), ...parseEnv(own), ...settings };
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
  } = await environmentOf(machine, service);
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
