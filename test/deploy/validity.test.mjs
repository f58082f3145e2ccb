import "reflect-metadata";
import { KeyObject, webcrypto, X509Certificate } from "node:crypto";
import { X509CertificateGenerator } from "@peculiar/x509";
import { expect, it } from "vitest";
import { backdate } from "../../deploy/helm/kvorum/files/scripts/validity.mjs";

const dayMs = 86_400_000;
const issuedMs = Date.UTC(2045, 0, 1, 3);

/** Like Helm's authority. Its end is after 2049, so its two times have different formats. */
async function newAuthority() {
  const publicExponent = new Uint8Array([1, 0, 1]);
  const algorithm = { name: "RSASSA-PKCS1-v1_5", hash: "SHA-256", modulusLength: 2048, publicExponent };
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const period = { notBefore: new Date(issuedMs), notAfter: new Date(issuedMs + 3_650 * dayMs) };
  const cert = await X509CertificateGenerator.createSelfSigned({ name: "CN=db", keys, ...period });
  const key = KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" });
  return { cert: cert.toString("pem"), key: key.toString() };
}

it("a backdated certificate keeps its length of life, its key, and the first line that the chart compares", async () => {
  const issuer = await newAuthority();
  const pem = await backdate(issuer.cert, issuedMs - dayMs, issuer);
  const moved = new X509Certificate(pem);
  expect([moved.validFrom, moved.validTo].map(Date.parse)).toEqual([
    issuedMs - dayMs,
    issuedMs + 3_649 * dayMs,
  ]);
  expect(moved.verify(new X509Certificate(issuer.cert).publicKey)).toBe(true);
  expect(pem.split("\n")[1]).toBe(issuer.cert.split("\n")[1]);
  expect(await backdate(pem, issuedMs - 1_000, issuer)).toBe(pem);
  const other = await newAuthority();
  await expect(backdate(issuer.cert, issuedMs - dayMs, other)).rejects.toThrow("another authority");
});
