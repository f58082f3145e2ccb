/**
 * The records of the audit log, as routers send them and placement stores them (R84, ADR 54).
 * @module
 */
import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";

/** Each type is retained separately, so a flood of one evicts no other. */
export const auditTypes = ["admin", "data", "denied", "auth"] as const;

export const auditRecords = {
  /** The state of one audited operation. Its router has bounded and escaped all text. */
  AuditEntry: {
    /** Identifies the operation among all processes. */
    key: "string",
    /** An entry replaces a stored one with the same key and a lower version, so a resend changes nothing. */
    version: "uint",
    type: ["admin", "data", "denied", "auth"],
    /** When the operation started, by its router's clock. */
    atMicros: "uint",
    /** The principal's name. */
    by: "string",
    address: "string",
    server: "string",
    protocol: "string",
    operation: "string",
    target: "string",
    outcome: ["started", "ok", "partial", "failed", "unknown", "denied"],
    code: "string?",
    count: "uint?",
    action: "string?",
  },
} as const;

export type AuditEntry = TypeOf<typeof auditRecords, "AuditEntry">;
export type AuditType = AuditEntry["type"];

export const auditEntriesCodec: Codec<readonly AuditEntry[]> = codecOf(auditRecords, "AuditEntry[]");
