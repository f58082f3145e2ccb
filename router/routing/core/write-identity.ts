/**
 * The fields of a command by which a shard recognises a request that its client has sent before.
 * @module
 */
import { createHash } from "node:crypto";
import {
  type Attribution,
  compareBytes,
  decodeTxn,
  encodeTxn,
  fingerprintOf,
  idempotencyKeyOf,
  isOfOtherMode,
  type KvOperation,
  keepsHistory,
  type PlainOperation,
  slotBytes,
  txnKeys,
} from "#proto";
import { encodedIn, type KeyspaceRoutes } from "./routes/route-map.ts";
import type { TxnIntent } from "./txn.ts";

export type WriteIdentity = Omit<Extract<KvOperation, { readonly body: Uint8Array }>, "kind" | "body">;

/** The identity of a transaction that may span shards. Its record is in the shard of its home's key. */
export function identityOf(intent: TxnIntent): WriteIdentity | undefined {
  const { client } = intent;
  if (client?.coversAnyKeys === true) return { client };
  const id = idempotencyKeyIn(intent);
  return id === undefined ? undefined : { id };
}

/** The idempotency key of a request. That of a session's write derives from its sequence number. */
export function idempotencyKeyIn({ id, client }: TxnIntent): string | undefined {
  return client === undefined ? id : idempotencyKeyOf(client);
}

/**
 * A second idempotency key for the same request. It keeps the time of a UUIDv7, and its suffix has a leading
 * zero, so it equals neither a client's key nor that of an operation in a batch. Records are stored under it:
 * never change it.
 */
export function derivedIdempotencyKey(id: string, purpose: Uint8Array): string {
  const digest = createHash("sha256").update(`${id}\n`).update(purpose).digest("hex");
  return `${id.split(" ", 1)[0]} 0${BigInt(`0x${digest.slice(0, 24)}`)}`;
}

/**
 * The identity of a transaction that runs as one entry. Even a session that does not cover any keys records
 * it if no split can divide them. The choice must not depend on the current shards, or a retry would look for
 * the record in the wrong place (R59).
 */
export function entryIdentityOf(intent: TxnIntent, keyspace: KeyspaceRoutes): WriteIdentity | undefined {
  const { client, txn } = intent;
  if (client === undefined || client.coversAnyKeys === true) return identityOf(intent);
  return areInseparable(txnKeys(txn), keyspace) ? { client } : identityOf(intent);
}

function areInseparable(keys: readonly Uint8Array[], keyspace: KeyspaceRoutes): boolean {
  if (keys.length === 1) return true;
  const unitBytes = keyspace.descriptor.partition === "hash" ? slotBytes : undefined;
  const units = keys.map((key) => encodedIn(keyspace, key).subarray(0, unitBytes));
  return units.every((unit) => compareBytes(unit, units[0] as Uint8Array) === 0);
}

/**
 * Whether a replayed response is certainly that of another request. A client session's record has no
 * fingerprint, so the shard replays it for every write with the same sequence number and key (R59).
 */
export function isReplayOfOther(operation: KvOperation, response: Uint8Array): boolean {
  if (operation.client === undefined || operation.kind === "step") return false;
  return isOfOtherMode(response, operation.kind === "txn" ? decodeTxn(operation.body).mode : "independent");
}

/** A keyspace without history has no use for an attribution, so only its purges carry one. */
export function attributionIn(
  { attribution }: Pick<TxnIntent, "attribution">,
  keyspace: KeyspaceRoutes,
): Attribution | undefined {
  if (attribution === undefined) return undefined;
  return attribution.isPurge === true || keepsHistory(keyspace.descriptor) ? attribution : undefined;
}

/** Adds the intent's identity and attribution to `plain`, which is its only operation. */
export function compactOperation(
  plain: PlainOperation,
  intent: TxnIntent,
  keyspace: KeyspaceRoutes,
): KvOperation {
  const { txn, id, client } = intent;
  const attribution = attributionIn(intent, keyspace);
  if (id === undefined && client === undefined && attribution === undefined) return plain;
  // A record has the fingerprint of the general encoding, in which an earlier attempt may have been applied.
  const keyed =
    id === undefined
      ? undefined
      : { id, fingerprint: fingerprintOf(encodeTxn(txn, (key) => encodedIn(keyspace, key))) };
  const { condition } = plain;
  return plain.kind === "put"
    ? {
        kind: "put",
        value: plain.value,
        contentType: plain.contentType,
        condition,
        keyed,
        client,
        attribution,
      }
    : { kind: "delete", condition, keyed, client, attribution };
}
