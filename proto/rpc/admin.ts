import { encode, FieldReader } from "../codec/msgpack.ts";
import { type Code, errorCodes } from "../errors.ts";
import type { NodeId } from "../ids.ts";
import { type AuditEntry, auditEntriesCodec } from "../placement/audit.ts";

/** The RPC method for admin requests, which any node or router sends to the placement leader. */
export const adminMethod = 12;

/** `operation` is a name such as `cluster.get`, `nodes.list` or `shards.get`. `parameters` is plain JSON. */
export interface AdminRequest {
  readonly operation: string;
  readonly parameters: Readonly<Record<string, unknown>>;
  /**
   * Stored in the log entry of the request's change, if that is applied; for `audit.append`, by themselves.
   * They are no parameter, so a retry from another address has the same fingerprint. Needs `gates.audit`.
   */
  readonly audit?: readonly AuditEntry[] | undefined;
}

/**
 * - `ok`: the HTTP status and JSON body of the response. `replayed` is true if an earlier request with the
 *   same `idempotency_key` did the work.
 * - `error`: the request failed.
 * - `not_leader`: retry at `leader`.
 * - `pending`: the change waits for its turn, or has not taken effect yet. Repeat the request with the same
 *   `idempotency_key` to keep waiting. `hasMadeChange` is true if this request did the work, and no earlier
 *   one.
 */
export type AdminResponse =
  | {
      readonly kind: "ok";
      readonly status: number;
      readonly body: unknown;
      readonly replayed?: boolean;
    }
  | {
      readonly kind: "error";
      readonly code: Code;
      readonly detail: string;
      readonly extra?: Readonly<Record<string, unknown>>;
    }
  | { readonly kind: "not_leader"; readonly leader?: NodeId }
  | { readonly kind: "pending"; readonly detail: string; readonly hasMadeChange?: boolean };

export function encodeAdminRequest(r: AdminRequest): Uint8Array {
  return encode([r.operation, r.parameters, ...(r.audit ? [auditEntriesCodec.encode(r.audit)] : [])]);
}

/** @throws ProtocolError */
export function decodeAdminRequest(bytes: Uint8Array): AdminRequest {
  const f = FieldReader.of(bytes, "admin request");
  const request = { operation: f.text(), parameters: f.record() };
  const audit = f.optional((r) => auditEntriesCodec.decode(r.bytes()));
  return audit === undefined ? request : { ...request, audit };
}

export function encodeAdminResponse(r: AdminResponse): Uint8Array {
  switch (r.kind) {
    case "ok":
      return encode([r.kind, r.status, r.body, r.replayed ?? false]);
    case "error":
      return encode([r.kind, r.code, r.detail, r.extra ?? null]);
    case "pending":
      return encode([r.kind, r.detail, r.hasMadeChange ?? false]);
    default:
      return encode([r.kind, r.leader ?? null]);
  }
}

/** @throws ProtocolError */
export function decodeAdminResponse(bytes: Uint8Array): AdminResponse {
  const f = FieldReader.of(bytes, "admin response");
  const kind = f.choice(["ok", "error", "not_leader", "pending"] as const);
  if (kind === "ok") {
    const response = { kind, status: f.integer(100), body: f.any() };
    return f.any() === true ? { ...response, replayed: true } : response;
  }
  if (kind === "pending") {
    const response = { kind, detail: f.text() };
    return f.any() === true ? { ...response, hasMadeChange: true } : response;
  }
  if (kind === "not_leader") {
    const leader = f.optional((r) => r.integer(1));
    return { kind, ...(leader === undefined ? {} : { leader }) };
  }
  const code = f.choice(Object.keys(errorCodes) as Code[]);
  const detail = f.text();
  const extra = f.optional((r) => r.record());
  return { kind, code, detail, ...(extra === undefined ? {} : { extra }) };
}
