/** Reads and writes a host's directory, always as its owner. */
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { readText } from "../../process/files/read-json.ts";
import { writePrivate } from "../../process/files/write-private.ts";
import { INVITED_MARKER } from "../../src/replica/membership/joined-marker.ts";
import { storeDirectory } from "../disk-store/objects.ts";
import {
  type HostSettings,
  PUBLIC_CERTIFICATE,
  readSettings,
  readVariables,
} from "../host-settings/settings.ts";
import { jsonText } from "../hosts/record.ts";
import { asOwnerOf } from "../system/ownership.ts";

export type Texts = Readonly<Record<string, string>>;

export type KeyPairNames = Readonly<Record<"key" | "certificate", string>>;

export interface HostFiles {
  readonly settings: HostSettings;
  readonly variables: Texts;
  /** The contents of the files in `tls/`, keyed by file name. */
  readonly tls: Texts;
  readonly hasStore: boolean;
}

const TLS_FILES = ["ca.pem", "host.key", "host.pem"];

/** Returns the contents of those files that exist. */
export function textsIn(directory: string, names: readonly string[]): Texts {
  const found = names.filter((name) => existsSync(join(directory, name)));
  return Object.fromEntries(found.map((name) => [name, readText(join(directory, name))]));
}

/**
 * Reads the public certificate and key. Skips a file that a renewal has left unreadable, because only a
 * restart needs it. `requireKeyPairs` reports that problem.
 */
export function readPublicPair(directory: string, names: KeyPairNames): Texts {
  const entries = (["key", "certificate"] as const).flatMap((part) => {
    try {
      return [[PUBLIC_CERTIFICATE[part], readText(join(directory, names[part]))]];
    } catch {
      return [];
    }
  });
  return Object.fromEntries(entries);
}

export function readHost(directory: string): Promise<HostFiles> {
  return asOwnerOf(directory, () => ({
    settings: readSettings(directory),
    variables: readVariables(join(directory, "variables.json")),
    tls: {
      ...textsIn(join(directory, "tls"), TLS_FILES),
      ...readPublicPair(join(directory, "tls"), PUBLIC_CERTIFICATE),
    },
    hasStore: existsSync(storeDirectory(directory)),
  }));
}

/** The certificate that the operator has added for clients, if the host uses one. */
export function publicCertificate({ tls }: HostFiles): string | undefined {
  return tls["public.key"] === undefined ? undefined : tls["public.pem"];
}

/**
 * Writes the marker that stops an invited host from ever bootstrapping a cluster, even if all other hosts
 * lose their storage too.
 */
export function forbidFounding(directory: string): Promise<void> {
  const content = "This host joined its cluster by invitation, so it never bootstraps a new one.\n";
  return asOwnerOf(directory, () => writePrivate(join(directory, "joined"), { [INVITED_MARKER]: content }));
}

/**
 * Writes a host's directory. `host.json` is written last to mark it as complete. If it is already complete,
 * variables.json and the store are left unchanged.
 */
export function writeHost(
  directory: string,
  { settings, variables, tls, hasStore }: HostFiles,
): Promise<void> {
  return asOwnerOf(directory, async () => {
    if (!existsSync(join(directory, "host.json"))) {
      await writePrivate(directory, { "variables.json": jsonText(variables) });
      if (hasStore) mkdirSync(storeDirectory(directory), { recursive: true, mode: 0o700 });
    }
    await writePrivate(join(directory, "tls"), tls);
    await writePrivate(directory, { "host.json": jsonText(settings) });
  });
}
