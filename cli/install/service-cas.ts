/** Finds the CAs that an operator has configured for a service, in addition to those of its token directory. */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { getCACertificates } from "node:tls";
import { parseEnv } from "node:util";
import { asOwnerOf } from "../system/ownership.ts";
import { type Credentials, readCertificates } from "../tokens/credentials.ts";
import type { Machine } from "./machine.ts";

interface Service {
  readonly unit: string;
  /** Where the service's credentials are installed. */
  readonly directory: string;
  /** The variables in the service's `EnvironmentFile`. */
  readonly settings?: NodeJS.Dict<string>;
}

async function environmentOf(
  { run }: Pick<Machine, "run">,
  { unit, settings }: Service,
): Promise<NodeJS.Dict<string>> {
  const inherited = await run("systemctl", "show-environment");
  const own = await run("systemctl", "show", "--value", "--property=Environment", unit);
  const assignments = Array.from(own.matchAll(/"([^"]*)"|\S+/g), ([word, quoted]) => quoted ?? word);
  return { ...parseEnv([inherited, ...assignments].join("\n")), ...settings };
}

export async function configuredCAs(
  machine: Pick<Machine, "run">,
  service: Service,
  { authority }: Pick<Credentials, "authority">,
): Promise<readonly string[]> {
  const {
    NODE_USE_SYSTEM_CA,
    NODE_OPTIONS = "",
    NODE_EXTRA_CA_CERTS: path = "",
  } = await environmentOf(machine, service);
  const usesSystem = NODE_USE_SYSTEM_CA === "1" || /--use-(system|openssl)-ca/.test(NODE_OPTIONS);
  const system = usesSystem ? getCACertificates("system") : [];
  // Installing credentials removes the old ca.pem, and points the variable to the new one if there is one.
  const isReplaced = authority !== undefined || dirname(path) === service.directory;
  if (isReplaced || !existsSync(path)) return system;
  return [...system, await asOwnerOf(path, () => readCertificates(path))];
}
