/** Makes keys on P-256 and their certificates. */
import "reflect-metadata";
import { createPrivateKey, createPublicKey, KeyObject, type webcrypto } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";

/** Key and certificate are in PEM format. */
export interface Identity {
  readonly key: string;
  readonly certificate: string;
}

interface Request {
  readonly name: string;
  /** Names and addresses of a server. */
  readonly hostnames?: readonly string[];
  /** The whole period of validity, which includes yesterday and the last second. */
  readonly days: number;
  readonly now?: number;
  /** Without an issuer, the certificate signs itself and is an authority. */
  readonly issuer?: Identity;
  /** The key is on P-256 and in PEM format. Without it, a new key is made. */
  readonly key?: string;
}

const DAY_MS = 86_400_000;
const SECOND_MS = 1_000;
const ECDSA = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** An operator's own authority can have another kind of key. */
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
  const authority = issuer && new x509.X509Certificate(issuer.certificate);
  const authorityId = authority?.getExtension(x509.SubjectKeyIdentifierExtension)?.keyId;
  const { digitalSignature, keyCertSign, cRLSign } = x509.KeyUsageFlags;
  const extensions: x509.Extension[] = [
    new x509.BasicConstraintsExtension(authority === undefined, undefined, true),
    new x509.KeyUsagesExtension(
      digitalSignature | (authority === undefined ? keyCertSign | cRLSign : 0),
      true,
    ),
    await x509.SubjectKeyIdentifierExtension.create(publicKey),
  ];
  if (authorityId !== undefined) extensions.push(new x509.AuthorityKeyIdentifierExtension(authorityId));
  if (hostnames !== undefined) {
    extensions.push(
      new x509.SubjectAlternativeNameExtension(
        hostnames.map((value) => ({ type: isIP(value) === 0 ? "dns" : "ip", value })),
      ),
      // The same certificate serves clients and proves to other hosts who calls.
      new x509.ExtendedKeyUsageExtension([
        x509.ExtendedKeyUsage.serverAuth,
        x509.ExtendedKeyUsage.clientAuth,
      ]),
    );
  }
  const subject = new x509.Name([{ CN: [{ utf8String: name }] }]);
  const certificate = await x509.X509CertificateGenerator.create({
    subject,
    issuer: authority?.subjectName ?? subject,
    // The certificate is valid from yesterday, because the clock of another machine may be behind.
    notBefore: new Date(now - DAY_MS),
    notAfter: new Date(now + (days - 1) * DAY_MS - SECOND_MS),
    publicKey,
    extensions,
    ...signerOf(issuer?.key ?? key),
  });
  return { key, certificate: `${certificate.toString("pem")}\n` };
}
