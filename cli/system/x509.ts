/** Generates P-256 keys and X.509 certificates. */
import "reflect-metadata";
import { createPrivateKey, createPublicKey, KeyObject, type webcrypto } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";

/** A private key and its certificate, both in PEM format. */
export interface Identity {
  readonly key: string;
  readonly certificate: string;
}

interface Request {
  readonly name: string;
  /** The DNS names and IP addresses for a server certificate. */
  readonly hostnames?: readonly string[];
  /** The total validity period, including the backdated first day and the final second. */
  readonly days: number;
  readonly now?: number;
  /** The signing CA. If omitted, the result is a self-signed CA. */
  readonly issuer?: Identity;
  /** An existing P-256 key in PEM format. If omitted, we generate one. */
  readonly key?: string;
}

const DAY_MS = 86_400_000;
const SECOND_MS = 1_000;
const ECDSA = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** Imports a signing key and selects its algorithm, since an operator's own CA may not use P-256. */
function signerOf(pem: string): { signingKey: webcrypto.CryptoKey; signingAlgorithm: { name: string } } {
  const key = createPrivateKey(pem);
  const { kty, crv = "" } = key.export({ format: "jwk" });
  const name = kty === "RSA" ? "RSASSA-PKCS1-v1_5" : kty === "EC" ? "ECDSA" : crv;
  const signingAlgorithm = { ...ECDSA, name, namedCurve: crv };
  return { signingKey: key.toCryptoKey(signingAlgorithm, false, ["sign"]), signingAlgorithm };
}

async function newKey(): Promise<string> {
  const { privateKey } = await crypto.subtle.generateKey(ECDSA, true, ["sign", "verify"]);
  return KeyObject.from(privateKey).export({ format: "pem", type: "pkcs8" }).toString();
}

export async function createIdentity({
  name,
  hostnames,
  days,
  now = Date.now(),
  issuer,
  key: given,
}: Request): Promise<Identity> {
  const key = given ?? (await newKey());
  const publicKey = createPublicKey(key).toCryptoKey(ECDSA, true, ["verify"]);
  const ca = issuer && new x509.X509Certificate(issuer.certificate);
  const caKeyId = ca?.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const { digitalSignature, keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const extensions: x509.Extension[] = [
    new x509.BasicConstraintsExtension(ca === undefined, undefined, true),
    new x509.KeyUsagesExtension(digitalSignature | (ca === undefined ? keyCertSign | cRLSign : 0), true),
    await x509.SubjectKeyIdentifierExtension.create(publicKey),
  ];
  if (caKeyId !== undefined) extensions.push(new x509.AuthorityKeyIdentifierExtension(caKeyId));
  if (hostnames !== undefined) {
    extensions.push(
      new x509.SubjectAlternativeNameExtension(
        hostnames.map((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value })),
      ),
      // A host uses the same certificate as a server, and as a client when calling other hosts.
      new x509.ExtendedKeyUsageExtension([
        x509.ExtendedKeyUsage.serverAuth,
        x509.ExtendedKeyUsage.clientAuth,
      ]),
    );
  }
  const subject = new x509.Name([{ CN: [{ utf8String: name }] }]);
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: ca?.subjectName ?? subject,
    // The certificate is valid from yesterday, because the clock of another machine may be behind.
    notBefore: new Date(now - DAY_MS),
    notAfter: new Date(now + (days - 1) * DAY_MS - SECOND_MS),
    publicKey,
    extensions,
    ...signerOf(issuer?.key ?? key),
  });
  return { key, certificate: `${certificate.toString("pem")}\n` };
}
