import { type Codec, codecOf, type Field, scalar, type TypeOf } from "../codec/schema.ts";
import { type Code, errorCodes } from "../errors.ts";
import { type AuditEntry, auditEntriesCodec } from "../placement/audit.ts";

/** The RPC method for admin requests, which any node or router sends to the placement leader. */
export const adminMethod = 12;

const records = {
  AdminRequest: {
    /** A name such as `cluster.get`, `nodes.list` or `shards.get`. */
    operation: "string",
    /** Plain JSON. */
    parameters: "object",
    /**
     * Stored in the log entry of the request's change, if that is applied; for `audit.append`, by themselves.
     * They are no parameter, so a retry from another address has the same fingerprint.
     */
    audit: "trailing AuditEntries | undefined",
  },
  AdminResponse: {
    tag: "kind",
    variants: {
      /**
       * The HTTP status and JSON body of the response. `replayed` is true if an earlier request with the same
       * `idempotency_key` did the work.
       */
      ok: { status: "Status", body: "unknown", replayed: "flag" },
      /** The request failed. */
      error: { code: "Code", detail: "string", extra: "object?" },
      /** Retry at `leader`. */
      not_leader: { leader: "positive?" },
      /**
       * The change waits for its turn, or has not taken effect yet. Repeat the request with the same
       * `idempotency_key` to keep waiting. `hasMadeChange` is true if this request did the work, and no
       * earlier one.
       */
      pending: { detail: "string", hasMadeChange: "flag" },
    },
  },
} as const;

type Schema = typeof records & {
  readonly AuditEntries: Field<readonly AuditEntry[]>;
  readonly Status: Field<number>;
  readonly Code: Field<Code>;
};

const schema: Schema = {
  ...records,
  AuditEntries: { write: auditEntriesCodec.encode, read: (r) => auditEntriesCodec.decode(r.bytes()) },
  Status: scalar((r) => r.integer(100)),
  Code: scalar((r) => r.choice(Object.keys(errorCodes) as Code[])),
};

export type AdminRequest = TypeOf<Schema, "AdminRequest">;
export type AdminResponse = TypeOf<Schema, "AdminResponse">;

export const adminRequestCodec: Codec<AdminRequest> = codecOf(schema, "AdminRequest");
export const adminResponseCodec: Codec<AdminResponse> = codecOf(schema, "AdminResponse");
