import type { Code } from "#proto";
import type { Operation } from "./operation.ts";
import type { Registered } from "./resources.ts";

/** Errors that any request can get. */
export const commonCodes: readonly Code[] = [
  "forbidden",
  "headers_too_large",
  "internal",
  "misdirected",
  "not_implemented",
  "uri_too_long",
];

/** All errors that an operation can return: its own, and those common to its kind of resource. */
export function codesOf(
  { kind, isOpen, path }: Registered,
  method: string,
  { body, codes = [], headers = [], query = [] }: Operation,
): ReadonlySet<Code> {
  const found = new Set<Code>(codes);
  const add = (...more: readonly Code[]): void => {
    for (const code of more) found.add(code);
  };
  const reads = method === "GET" || method === "HEAD";
  add(...commonCodes, "bad_request", "bad_parameter");
  if (isOpen !== true) add("unauthenticated");
  if (path !== "/healthz") add("unavailable");
  if (kind !== "page") add("too_busy", "timeout");
  if (path.includes("{keyspace}") || body === "Transaction") add("no_such_keyspace");
  if (kind === "key") {
    add("key_empty", "key_too_large");
    if (body !== undefined) add("value_too_large", "unsupported_media_type");
  }
  if (kind === "data") {
    add("not_acceptable");
    if (body !== undefined) add("request_too_large", "unsupported_media_type");
  }
  if (headers.includes("Idempotency-Key")) add("idempotency_conflict", "idempotency_expired");
  if (headers.includes("Idempotency-Key") && kind !== "admin") add("too_many_idempotency_keys");
  if (codes.includes("storage_full") || (method === "DELETE" && kind !== "admin")) add("contention");
  const changesKeys =
    (kind === "key" || kind === "data") && !/^\/v1\/(admin|snapshots)|\/reservations$/.test(path);
  const changesKeyspaces = path.startsWith("/v1/admin/keyspaces") && method !== "PATCH";
  if (!reads && (changesKeys || changesKeyspaces)) add("standby");
  if (changesKeys && codes.includes("storage_full") && !path.startsWith("/v1/leases")) add("keyspace_full");
  // Deletes and renewals can need space too (R36).
  if (changesKeys && (method === "DELETE" || path.endsWith("/renew"))) add("storage_full");
  if (path.endsWith("/batch")) add("keyspace_full");
  if ((kind === "key" || kind === "data") && !/^\/v1\/(admin|multiplex)/.test(path)) add("rate_limited");
  if (query.includes("snapshot")) add("snapshot_gone");
  if (query.includes("at")) add("compacted");
  if (kind === "admin") {
    add("not_acceptable");
    if (path.includes("{")) add("not_found");
    if (!reads) add("conflict", "request_too_large", "unsupported_media_type", "idempotency_conflict");
  }
  return found;
}
