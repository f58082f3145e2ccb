/**
 * The values of `kvorum_certificate_expiry_timestamp_seconds`.
 * @module
 */
import { readFileSync } from "node:fs";
import type { MetricValues, TlsIdentity } from "#router/http";
import { decodePem } from "#runtime/text";
import { authorityExpiryMs, identityExpiryMs, type NatsAccess } from "#transport";

/**
 * @param served - what the listeners have loaded, which may be older than its files
 * @param nats - these files are read here, because each connection attempt reads them too
 */
export function expiryValues(
  served: TlsIdentity | undefined,
  { tls: nats }: NatsAccess,
  wallMs: number,
): MetricValues {
  const natsCert = pemOf(nats?.certificate?.certFile);
  const expiries = Object.entries({
    tls_cert: identityExpiryMs(served?.cert ?? ""),
    tls_client_ca: authorityExpiryMs(served?.clientCa ?? "", "", wallMs),
    nats_tls_cert: identityExpiryMs(natsCert),
    nats_tls_ca: authorityExpiryMs(pemOf(nats?.caFile), natsCert, wallMs),
  }).flatMap(([file, ms]) => (ms === undefined ? [] : [[file, ms / 1000]]));
  return { kvorum_certificate_expiry_timestamp_seconds: Object.fromEntries(expiries) };
}

/** An unusable file has no sample. The NATS client logs why at its next connection attempt. */
function pemOf(path: string | undefined): string {
  try {
    return path === undefined ? "" : decodePem(path, readFileSync(path));
  } catch {
    return "";
  }
}
