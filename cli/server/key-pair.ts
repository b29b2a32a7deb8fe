/** Checks a certificate's key before workerd does, whose message names no file. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readText } from "../../process/files/read-json.ts";
import { Problem } from "../../process/problem.ts";

/** @throws {Problem} unless the first certificate in the file `certificate` has the key in the file `key` */
export function requireKeyPair(key: string, certificate: string): void {
  const [secret, chain] = [readText(key), readText(certificate)];
  try {
    if (new X509Certificate(chain).checkPrivateKey(createPrivateKey(secret))) return;
  } catch {
    // OpenSSL's message would not help.
  }
  throw new Problem(
    `${key} doesn't match ${certificate}. It must be the private key of the first certificate in that file, in PEM format and without a passphrase.`,
  );
}
