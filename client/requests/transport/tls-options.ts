import { flag, string } from "../../arguments/arguments.ts";
import { type Check, classOf, fields, ignore, is, listOf, type Table } from "../../arguments/check.ts";
import { badParameter } from "../../base/errors.ts";
import type { TlsOptions } from "../../base/tls.ts";
import type { HttpFetch } from "./http.ts";
import { nodeTransport, type TransportOptions } from "./node-transport.ts";

function isBytes(value: unknown): value is Uint8Array {
  return classOf(value) === "Uint8Array";
}

/** Node ignores an authority that is not in PEM, such as the path of its file. */
const pem = is("text or bytes in PEM, such as the contents of a file", (value) => {
  const text = isBytes(value) ? Buffer.from(value).toString() : value;
  return typeof text === "string" && text.includes("-----BEGIN ");
});
const pems: Check = (value, name, warn) => (Array.isArray(value) ? listOf(pem) : pem)(value, name, warn);

const table: Table<TlsOptions> = {
  ca: pems,
  crl: pems,
  cert: pem,
  key: pem,
  pfx: is("bytes", isBytes),
  passphrase: string,
  servername: string,
  rejectUnauthorized: flag,
  minVersion: is('"TLSv1.2" or "TLSv1.3"', (value) => value === "TLSv1.2" || value === "TLSv1.3"),
  ciphers: string,
};

const checkFields = fields(table, (known, _given, name) => {
  if ("cert" in known !== "key" in known) throw badParameter(`${name} needs both cert and key, or neither`);
});

/**
 * Returns the transport for a program's TLS options.
 * @throws KvorumError `bad_parameter`
 */
export function checkedTransport(options: TransportOptions): HttpFetch {
  if (options.tls === undefined) return nodeTransport(options);
  const name = "Kvorum: options.tls";
  const tls = checkFields(options.tls, name, ignore) as TlsOptions;
  try {
    return nodeTransport({ ...options, tls });
  } catch (error) {
    const remedy = "check that the key belongs to the certificate, and the passphrase to the key";
    throw badParameter(`${name} cannot be used: ${(error as Error).message}; ${remedy}`);
  }
}
