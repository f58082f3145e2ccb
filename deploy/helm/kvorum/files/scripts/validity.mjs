/**
 * Moves the validity period of a certificate, and signs it again.
 * @module
 */
import { createPrivateKey, X509Certificate as NodeCertificate, webcrypto } from "node:crypto";
import { createRequire } from "node:module";

// The scripts are outside the image's package, and only `require` finds its dependencies through NODE_PATH.
const require = createRequire(import.meta.url);
require("reflect-metadata");
/** @type {typeof import("@peculiar/x509")} */
const { X509Certificate, X509CertificateGenerator } = require("@peculiar/x509");

/** The algorithm with which Helm signs. */
const algorithm = { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256" };

/**
 * Makes a certificate valid from `fromMs`, for as long as before, unless it is valid by then. Its serial
 * number, its key and its names stay, so a peer that has the old one accepts the new one too.
 * @param {string} pem
 * @param {number} fromMs
 * @param {{ cert: string, key: string }} issuer
 * @returns {Promise<string>} in PEM
 * @throws Error if the result is not a certificate of the issuer
 */
export async function backdate(pem, fromMs, issuer) {
  const old = new X509Certificate(pem);
  const shiftMs = old.notBefore.getTime() - fromMs;
  if (shiftMs <= 0) return pem;
  const key = createPrivateKey(issuer.key).export({ type: "pkcs8", format: "der" });
  const moved = await X509CertificateGenerator.create({
    serialNumber: old.serialNumber,
    subject: old.subjectName,
    issuer: old.issuerName,
    publicKey: old.publicKey,
    extensions: old.extensions,
    notBefore: new Date(fromMs),
    notAfter: new Date(old.notAfter.getTime() - shiftMs),
    signingKey: await webcrypto.subtle.importKey("pkcs8", key, algorithm, false, ["sign"]),
    signingAlgorithm: algorithm,
  });
  const result = new NodeCertificate(moved.toString("pem"));
  const { publicKey } = new NodeCertificate(issuer.cert);
  if (!new NodeCertificate(pem).verify(publicKey) || !result.verify(publicKey))
    throw new Error("the certificate is from another authority");
  return result.toString();
}
