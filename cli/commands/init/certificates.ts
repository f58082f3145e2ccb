/** A private certificate authority, and the certificates that it issues to hosts. @module */
// @peculiar/x509 needs this polyfill to be loaded first.
import "reflect-metadata";
import { createPrivateKey, KeyObject, X509Certificate as NodeCertificate, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";

/** A certificate and its private key, in PEM. */
export interface KeyedCertificate {
  readonly cert: string;
  readonly key: string;
}

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const dayMs = 86_400_000;
const validDays = 3_650;
/** The longest common name that RFC 5280 allows. */
const commonNameMax = 64;

export async function createAuthority(cluster: string): Promise<KeyedCertificate> {
  const keys = await generateKeys();
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ O: ["Kvorum"] }, { CN: [cluster] }],
    keys,
    signingAlgorithm: algorithm,
    notBefore: yesterday(),
    notAfter: new Date(Date.now() + validDays * dayMs),
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return toPem(certificate, keys.privateKey);
}

/** Issues a certificate for the host's servers and its NATS login. It expires with the authority. */
export async function issueCertificate(authority: KeyedCertificate, host: string): Promise<KeyedCertificate> {
  const issuer = new X509Certificate(authority.cert);
  const der = createPrivateKey(authority.key).export({ type: "pkcs8", format: "der" });
  const keys = await generateKeys();
  const certificate = await X509CertificateGenerator.create({
    // nats-server identifies a host without a DNS name by the whole subject, which must therefore have no
    // other field.
    subject: [{ CN: [host.slice(0, commonNameMax)] }],
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await webcrypto.subtle.importKey("pkcs8", der, algorithm, false, ["sign"]),
    signingAlgorithm: algorithm,
    notBefore: yesterday(),
    notAfter: issuer.notAfter,
    extensions: [
      new BasicConstraintsExtension(false, undefined, true),
      new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
      new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth, ExtendedKeyUsage.clientAuth]),
      new SubjectAlternativeNameExtension([{ type: isIP(host) === 0 ? "dns" : "ip", value: host }]),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
      await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
    ],
  });
  return toPem(certificate, keys.privateKey);
}

/** @returns why `issueCertificate` cannot use this authority, or undefined if it can */
export function authorityProblem({ cert, key }: KeyedCertificate): string | undefined {
  try {
    const [certificate, privateKey] = [new NodeCertificate(cert), createPrivateKey(key)];
    if (!certificate.checkPrivateKey(privateKey)) return "the key does not belong to the certificate";
    if (Date.parse(certificate.validTo) < Date.now()) return "the certificate has expired";
    return privateKey.asymmetricKeyDetails?.namedCurve === "prime256v1"
      ? undefined
      : "the key is not a P-256 key";
  } catch {
    return "they are not a certificate and an unencrypted key";
  }
}

function generateKeys(): Promise<webcrypto.CryptoKeyPair> {
  return webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
}

/** A host whose clock is behind this machine's must accept a new certificate too. */
function yesterday(): Date {
  return new Date(Date.now() - dayMs);
}

function toPem(certificate: X509Certificate, key: webcrypto.CryptoKey): KeyedCertificate {
  return {
    cert: `${certificate.toString("pem")}\n`,
    key: KeyObject.from(key).export({ type: "pkcs8", format: "pem" }).toString(),
  };
}
