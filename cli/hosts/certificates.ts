/** A small certificate authority for the hosts of one cluster, made with OpenSSL. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { Problem } from "../../process/problem.ts";

const AUTHORITY_DAYS = 3_650;
const HOST_DAYS = 825;
const NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

function openssl(...args: readonly string[]): void {
  try {
    execFileSync("openssl", args, { stdio: ["ignore", "ignore", "pipe"] });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT")
      throw new Problem("The program openssl is needed for certificates: install it.");
    const { stderr } = error as { readonly stderr?: Buffer };
    throw new Problem(`openssl ${args[0]} failed: ${stderr?.toString().trim() ?? String(error)}`);
  }
}

/** Creates `ca.pem` and `ca.key` in `directory` if they do not exist. */
export function ensureAuthority(directory: string, cluster_id: string): void {
  const [key, certificate] = [join(directory, "ca.key"), join(directory, "ca.pem")];
  if (existsSync(key) && existsSync(certificate)) return;
  const subject = ["-subj", `/CN=Troika cluster ${cluster_id}`];
  const usage = ["-addext", "keyUsage=critical,keyCertSign,cRLSign"];
  const days = ["-days", String(AUTHORITY_DAYS)];
  openssl("req", "-x509", ...NEW_KEY, "-keyout", key, "-out", certificate, ...days, ...subject, ...usage);
}

/** Writes `host.key` and `host.pem`, a new certificate for the host of a replica, to `directory`. */
export function issueCertificate(
  authority: string,
  directory: string,
  { replica, hostname }: { readonly replica: string; readonly hostname: string },
): void {
  mkdirSync(directory, { recursive: true });
  const [request, extensions] = [join(directory, "request.csr"), join(directory, "extensions.cnf")];
  const alternative = isIP(hostname) === 0 ? `DNS:${hostname}` : `IP:${hostname}`;
  // The same certificate serves clients and proves to other hosts who calls.
  writeFileSync(extensions, `subjectAltName=${alternative}\nextendedKeyUsage=serverAuth,clientAuth\n`);
  const subject = ["-subj", `/CN=${replica}`];
  openssl("req", ...NEW_KEY, "-keyout", join(directory, "host.key"), "-out", request, ...subject);
  const ca = ["-CA", join(authority, "ca.pem"), "-CAkey", join(authority, "ca.key"), "-CAcreateserial"];
  const output = ["-out", join(directory, "host.pem"), "-days", String(HOST_DAYS), "-extfile", extensions];
  openssl("x509", "-req", "-in", request, ...ca, ...output);
  rmSync(request);
  rmSync(extensions);
}
