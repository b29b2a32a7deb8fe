/** `token --out`: saves a new token in a credentials directory. */

import { existsSync, lchownSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { addresses } from "../../process/addresses.ts";
import { flush } from "../../process/files/flush.ts";
import { GITIGNORE, ignoreInGit } from "../../process/files/git-ignore.ts";
import { Problem, UsageProblem } from "../../process/problem.ts";
import { sentence } from "../../process/sentence.ts";
import { describeWriteError } from "../../process/system-error.ts";
import { advertisedUrls } from "../host-settings/public-names.ts";
import { readSettings } from "../host-settings/settings.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { type Credentials, credentialFiles, readCertificates } from "./credentials.ts";

type Cluster = Omit<Credentials, "token">;

/**
 * Finds the cluster's address and CA. For a host's token file, we read them from its directory. Otherwise the
 * user must specify them.
 */
function clusterOf(file: string, flag: string | undefined): Cluster {
  const given = flag === undefined ? undefined : addresses("--url", flag).join(",");
  const directory = dirname(file);
  if (existsSync(join(directory, "host.json"))) {
    const path = join(directory, "tls", "ca.pem");
    const url = given ?? advertisedUrls(readSettings(directory)).join(",");
    return { url, authority: existsSync(path) ? readCertificates(path) : undefined };
  }
  const { TROIKA_URL, NODE_EXTRA_CA_CERTS } = process.env;
  const url = given ?? (TROIKA_URL && addresses("TROIKA_URL", TROIKA_URL).join(","));
  if (!url)
    throw new UsageProblem(
      `--out needs the cluster's address, because ${file} is not a host's file. Add --url.`,
    );
  return { url, authority: NODE_EXTRA_CA_CERTS ? readCertificates(NODE_EXTRA_CA_CERTS) : undefined };
}

/**
 * Creates the directory `out` with these files, and syncs it. If writing fails, the directory is removed
 * again.
 */
export async function createDirectory(out: string, files: Readonly<Record<string, string>>): Promise<void> {
  let isCreated = false;
  try {
    await asOwnerOf(dirname(out), async () => {
      // Fail if the directory exists, because another user could have planted it.
      mkdirSync(out, { mode: 0o700 });
      isCreated = true;
      ignoreInGit(out);
      for (const [name, content] of Object.entries(files))
        writeFileSync(join(out, name), content, { flag: "wx", mode: 0o600, flush: true });
      const { SUDO_UID, SUDO_GID } = process.env;
      // Give the files to the sudo user, who will need to copy them.
      if (SUDO_UID && SUDO_GID && process.geteuid?.() === 0)
        for (const name of [...Object.keys(files), GITIGNORE, ""])
          lchownSync(join(out, name), Number(SUDO_UID), Number(SUDO_GID));
      // This is best effort, since not every directory can be opened or synced.
      for (const directory of [out, dirname(out)]) await flush(directory).catch(() => {});
    });
  } catch (error) {
    if (isCreated) await removeDirectory(out);
    if (error instanceof Problem) throw error;
    const { code } = error as NodeJS.ErrnoException;
    throw code === "EEXIST" ? directoryExists(out) : new Problem(sentence(describeWriteError(error, out)));
  }
}

export const directoryExists = (out: string): Problem =>
  new Problem(`${out} already exists. Specify a new directory with --out.`);

export function removeDirectory(out: string): Promise<void> {
  return asOwnerOf(dirname(out), () => rmSync(out, { recursive: true }));
}

/**
 * Writes the credentials directory before activating the token, so that a failure can't lose a valid token.
 * @param activate Adds the token's hash to `file`.
 */
export async function writeTokenDirectory(
  { file, out, url }: { readonly file: string; readonly out: string; readonly url: string | undefined },
  token: string,
  activate: () => Promise<void>,
): Promise<void> {
  await createDirectory(
    out,
    credentialFiles({ ...(await asOwnerOf(file, () => clusterOf(file, url))), token }),
  );
  try {
    await activate();
  } catch (error) {
    await removeDirectory(out);
    throw error;
  }
}
