/**
 * Checks that a key matches its certificate before starting workerd, whose own error doesn't say which file
 * is wrong.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { readText } from "../../process/files/read-json.ts";
import { Problem } from "../../process/problem.ts";

/** Throws a {@link Problem} unless the file `key` matches the first certificate in the file `certificate`. */
export function requireKeyPair(key: string, certificate: string): void {
  const [secret, chain] = [readText(key), readText(certificate)];
  try {
    if (new X509Certificate(chain).checkPrivateKey(createPrivateKey(secret))) return;
  } catch {
    // Fall through to our own error, which is more helpful than OpenSSL's.
  }
  throw new Problem(
    `${key} doesn't match ${certificate}. It must be the private key of the first certificate in that file, in PEM format and without a passphrase.`,
  );
}
