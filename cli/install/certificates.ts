/**
 * Checks a host's certificates before the installer restarts it, so that a failed renewal can't stop a
 * working server.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { lstatSync } from "node:fs";
import { join } from "node:path";
import { createSecureContext } from "node:tls";
import { Problem } from "../../process/problem.ts";
import { shellWord } from "../../src/util/shell.ts";
import { advertisedUrls, coversUrl, localUrl } from "../host-settings/public-names.ts";
import { HOST_CERTIFICATE, PUBLIC_CERTIFICATE } from "../host-settings/settings.ts";
import { asOwnerOf } from "../system/ownership.ts";
import { identityAt, probe } from "../system/probe.ts";
import { type HostFiles, type KeyPairNames, publicCertificate, type Texts } from "./host-files.ts";
import { HOST_USER } from "./host-service.ts";
import type { Installed } from "./inspect.ts";
import type { InstallOptions } from "./options.ts";

function attempt<Result>(action: () => Result): Result | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

/**
 * Explains why a server can't use this certificate and key. Returns undefined if it can, or if there is no
 * certificate.
 */
export function keyPairError(tls: Texts, names: KeyPairNames = PUBLIC_CERTIFICATE): string | undefined {
  const [cert, key] = [tls[names.certificate], tls[names.key]];
  if (cert === undefined) return undefined;
  if (key === undefined) return `${names.key} is missing`;
  // Creating a context also parses the rest of the chain.
  const leaf = attempt(() => createSecureContext({ cert }) && new X509Certificate(cert));
  if (leaf === undefined) return `${names.certificate} is truncated, or isn't a certificate in PEM format`;
  const privateKey = attempt(() => createPrivateKey(key));
  if (privateKey === undefined) return `${names.key} isn't an unencrypted private key in PEM format`;
  if (!leaf.checkPrivateKey(privateKey))
    return `${names.key} doesn't match the first certificate in ${names.certificate}`;
  return undefined;
}

/** Explains why the certificate isn't valid right now. Returns undefined if it is. */
export function validityError(certificate: string): string | undefined {
  const { validFromDate, validToDate } = new X509Certificate(certificate);
  if (validToDate.getTime() < Date.now()) return `expired on ${validToDate.toISOString().slice(0, 10)}`;
  if (validFromDate.getTime() > Date.now()) return `isn't valid until ${validFromDate.toISOString()}`;
  return undefined;
}

/**
 * Throws a {@link Problem} if `path` exists. We call this for files that the host's user couldn't read, where
 * an existing file indicates a permission problem.
 */
function requireAbsent(path: string): void {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  const remedy = stats.isFile()
    ? `Run \`sudo chown -h ${HOST_USER}: ${shellWord(path)}\`, and make sure that its mode is 600`
    : "Replace it with a copy of the file that belongs to that user";
  throw new Problem(
    `The user ${HOST_USER} can't read ${path}, so nothing was changed. ${remedy}. Then rerun the installer.`,
  );
}

/**
 * Checks that the host in `directory` can start with its certificates.
 * @param isRenewed The installer is about to replace host.pem and host.key, so they aren't checked.
 */
export async function requireKeyPairs(
  directory: string,
  { tls }: HostFiles,
  { isRenewed = false } = {},
): Promise<void> {
  const dir = join(directory, "tls");
  for (const name of Object.values(PUBLIC_CERTIFICATE))
    if (tls[name] === undefined) await asOwnerOf(directory, () => requireAbsent(join(dir, name)));
  const error = keyPairError(tls) ?? (isRenewed ? undefined : keyPairError(tls, HOST_CERTIFICATE));
  if (error !== undefined)
    throw new Problem(
      `In ${dir}, ${error}, so nothing was changed. Copy both the certificate and its key there, and rerun the installer. Don't restart the host until then.`,
    );
}

/**
 * Throws a {@link Problem} if a running host would switch to a public certificate that its current clients
 * would reject.
 */
export async function requireAcceptedCertificate(
  { host, paths }: Installed,
  { publicName }: InstallOptions,
): Promise<void> {
  const certificate = publicCertificate(host);
  if (certificate === undefined) return;
  const settings = { ...host.settings, ...(publicName && { public_names: publicName }) };
  const running = await probe(`${localUrl(settings)}/livez`).catch(() => undefined);
  const current = running?.certificate;
  // A restart does no harm if the host is down, or already uses this certificate.
  if (current === undefined || running?.shows(certificate)) return;
  const dropped = advertisedUrls(settings).filter(
    (url) => coversUrl(current, url) && !coversUrl(certificate, url),
  );
  const identities = await Promise.all(dropped.map(identityAt));
  // The certificate doesn't need to cover names that point to other hosts.
  const needed = dropped.filter((_, at) => (identities[at]?.host ?? settings.replica) === settings.replica);
  const invalid = validityError(certificate);
  if (invalid === undefined && needed.length === 0) return;
  const names = needed.map((url) => new URL(url).hostname).join(" or ");
  const reason = invalid
    ? `${invalid}, so clients would reject it. Replace it`
    : `doesn't cover ${names}, so clients could no longer connect there. Use a certificate that covers every --public-name, with one name for each host`;
  throw new Problem(
    `${join(paths.host, "tls/public.pem")} ${reason}, or add --force to use it anyway. Nothing was changed.`,
  );
}
