/**
 * How a shard's leader settles the transactions of a coordinator that has failed (ADR 28). It reaches other
 * shards through its node's router, and changes its own shard with an internal command: after a recovery, the
 * shard may no longer hold the key by which a router would address it (R57).
 * @module
 */
import { encode, FieldReader } from "../codec/msgpack.ts";
import type { Resolution } from "./commit-response.ts";
import { type PartAddress, readTxnId, readVerdict, type Verdict, verdicts } from "./commit-step.ts";
import { commitTimeFields, readCommitTime } from "./provenance.ts";

/** The home's record of a committed transaction. It stays until every part has finished (R50). */
export interface CommitRecord extends Resolution {
  readonly txnId: string;
  readonly verdict: Exclude<Verdict, "abort">;
  readonly parts: readonly PartAddress[];
}

/** The router's services for a shard's leader. Each calls `done` once, within about a second. */
export interface TxnResolver {
  /** Sends `resolve` to the home. `done` receives undefined if the verdict is not known yet. */
  resolve(
    txn: { readonly txnId: string; readonly ticket: number; readonly home: PartAddress },
    done: (resolution: Resolution | undefined) => void,
  ): void;
  /**
   * Sends `finish` to every part. `done` receives true if each has finished, or its keyspace is deleted
   * (R50).
   */
  finishParts(record: CommitRecord, done: (areFinished: boolean) => void): void;
}

export const settleTag = 76;

/** Finishes one of the shard's parts, or deletes one of its commit records. */
export type SettleCommand =
  | ({ readonly kind: "finish"; readonly txnId: string; readonly key: Uint8Array } & Resolution)
  | { readonly kind: "forget"; readonly txnId: string };

export function encodeSettle(command: SettleCommand): Uint8Array {
  const part =
    command.kind === "finish"
      ? [command.key, verdicts.indexOf(command.verdict), ...commitTimeFields(command.commitMicros)]
      : [];
  return encode([settleTag, command.txnId, ...part]);
}

/** @throws ProtocolError */
export function decodeSettle(bytes: Uint8Array): SettleCommand {
  const f = FieldReader.of(bytes, "settle");
  f.choice([settleTag]);
  const txnId = readTxnId(f.any());
  const key = f.optional((r) => r.bytes());
  return key === undefined
    ? { kind: "forget", txnId }
    : { kind: "finish", txnId, key, verdict: readVerdict(f), ...readCommitTime(f) };
}
