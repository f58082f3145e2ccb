import {
  type Condition,
  commandCondition,
  commandStored,
  commandTag,
  concatBytes,
  dateMsMax,
  type Expired,
  equalBytes,
  type Lifetime,
  latin1Of,
  operationTags,
  type StoredValue,
  type Txn,
  type TxnCompare,
  type TxnOp,
  type TxnOpFailure,
  type TxnOpRejection,
  type TxnOpResult,
  type TxnResponse,
  txnKeys,
  txnReadBytesMax,
} from "#proto";
import { invariant } from "#runtime";
import type { OverlayBatch } from "#storage";
import type { Effect } from "../dedup/sessions/effect.ts";
import { WriteSet } from "../store/write-set.ts";
import { changeMembers, evict, leaseFields } from "./leases.ts";
import type { ShardState } from "./shard-state.ts";

/** The single op of a compact command. A put's content type and value stay encoded, in `body`. */
type CompactOp = { readonly key: Uint8Array; readonly condition: Condition | undefined } & (
  | { readonly kind: "compactPut"; readonly body: Uint8Array }
  | { readonly kind: "delete" }
);
type OpOf<Kind extends TxnOp["kind"]> = Extract<TxnOp, { kind: Kind }>;
type Outcome = TxnOpResult | TxnOpFailure;

/**
 * Evaluates every change of user keys: transactions, compact puts and deletes, and expiry. It runs in log order, and
 * its callers check the locks (R44). An instance evaluates one command, and writes through one `WriteSet`.
 */
export class TxnEvaluator {
  readonly #shard: ShardState;
  readonly #keyspace: number;
  readonly #writes: WriteSet;
  readonly #nowMs: number;
  #readBytes = 0;

  /** @param wallMicros - the leader's wall clock. TTLs count from it, because revisions may run ahead of it (R25). */
  constructor(shard: ShardState, keyspace: number, batch: OverlayBatch, wallMicros: number) {
    this.#shard = shard;
    this.#keyspace = keyspace;
    this.#writes = new WriteSet(shard, keyspace, batch);
    this.#nowMs = Math.floor(wallMicros / 1000);
  }

  /** Runs a transaction. A failure is a response like any other, and is recorded for retries (R22). */
  run(txn: Txn): TxnResponse {
    if (!txnKeys(txn).every((key) => this.#shard.holds(this.#keyspace, key))) return { kind: "cross_shard" };
    if (txn.isSeries === true) return this.#runIndependent(txn.steps);
    const succeeded = this.holds(txn.guards);
    const isBestEffort = txn.isLenient === true && succeeded;
    const { results, rejection } = this.stage(succeeded ? txn.steps : txn.otherwise, isBestEffort, 0);
    if (rejection !== undefined) return { ...rejection, kind: "failed", succeeded, step: results.length };
    this.commit();
    // In atomic mode, `stage` stops at the first rejection.
    return isBestEffort
      ? { kind: "series", results }
      : { kind: "done", succeeded, results: results as TxnOpResult[] };
  }

  holds(guards: readonly TxnCompare[]): boolean {
    return guards.every((compare) => this.#compare(compare));
  }

  /**
   * Runs ops without committing them, up to the first one that aborts the transaction. In best-effort mode only
   * exceeding the read limit does, and other failing ops are skipped.
   * @param readBytes - what the transaction has read already
   */
  stage(
    ops: readonly TxnOp[],
    isBestEffort: boolean,
    readBytes: number,
  ): { readonly results: readonly (TxnOpResult | TxnOpRejection)[]; readonly rejection?: TxnOpRejection } {
    this.#readBytes = readBytes;
    const results: (TxnOpResult | TxnOpRejection)[] = [];
    for (const op of ops) {
      const result = this.#runOp(op);
      if (result.kind === "refused" && (!isBestEffort || result.reason === "request_too_large"))
        return { results, rejection: result };
      results.push(result);
    }
    return { results };
  }

  commit(): void {
    this.#writes.commit();
  }

  /** The value bytes read so far. They are limited, because the response is stored for retries. */
  get readBytes(): number {
    return this.#readBytes;
  }

  /** Runs a compact put or delete as a transaction of one op. */
  runCompact(command: Uint8Array, key: Uint8Array): Effect {
    const condition = commandCondition(command);
    const result = this.#runOp(
      commandTag(command) === operationTags.put
        ? { kind: "compactPut", key, condition, body: commandStored(command) }
        : { kind: "delete", key, condition },
    );
    if (result.kind === "refused") return { kind: "precondition_failed", revision: result.revision };
    invariant(result.kind === "put" || result.kind === "deleted", "a compact command puts or deletes");
    this.#writes.commit();
    return result;
  }

  /**
   * Deletes each key whose TTL still ends at the given time, or the index entry that a blind put has left (R26).
   * @returns the number of deleted keys
   */
  deleteExpired(keys: readonly Expired[]): number {
    const writes = this.#writes;
    let deleted = 0;
    for (const { key, expiresMs } of keys) {
      // Setting a TTL always overwrites the entry, so a different time means that the key has a newer TTL.
      if (writes.indexedExpiryMs(key) !== expiresMs) continue;
      if (writes.get(key)?.expiresMs === expiresMs) {
        this.#deleteAsExpired(key);
        deleted += 1;
      } else writes.dropIndexEntry(key);
    }
    return deleted;
  }

  /**
   * Deletes those of `keys` that the expiry watermark hides, ahead of a write to them. The write's conditions then find
   * them absent, and watchers receive `expire` before the write's own change.
   */
  deleteHidden(keys: readonly Uint8Array[]): void {
    const shard = this.#shard;
    let hasDeleted = false;
    for (const key of keys) {
      const expiresMs = shard.holds(this.#keyspace, key) ? this.#writes.get(key)?.expiresMs : undefined;
      if (expiresMs === undefined || expiresMs > shard.watermarkMs) continue;
      this.#deleteAsExpired(key);
      hasDeleted = true;
    }
    // The deletions have used the command's timestamp, so the write needs a new one.
    if (hasDeleted) shard.nextTimestamp(0);
  }

  #deleteAsExpired(key: Uint8Array): void {
    this.#writes.expire(key, this.#writes.nextRevision());
    this.#writes.commit();
  }

  /** Each op commits or fails on its own. */
  #runIndependent(ops: readonly TxnOp[]): TxnResponse {
    const results = ops.map((op) => {
      const result = this.#runOp(op);
      if (result.kind !== "refused") this.#writes.commit();
      return result;
    });
    return { kind: "series", results };
  }

  #compare(compare: TxnCompare): boolean {
    const current = this.#writes.get(compare.key);
    switch (compare.kind) {
      case "revision":
        return (current?.revision ?? 0) === compare.revision;
      case "value":
        return current !== undefined && equalBytes(current.value, compare.value);
      case "exists":
        return (current !== undefined) === compare.exists;
      case "detached":
        return current?.lease !== compare.lease;
      default:
        return this.#isUnmodified(compare.key, compare.revision, current);
    }
  }

  /** Whether the key is unmodified since it was marked at `revision`. A TTL that has ended counts as a modification. */
  #isUnmodified(key: Uint8Array, revision: number, current: StoredValue | undefined): boolean {
    const mark = this.#writes.markOf(key);
    if (mark === undefined || mark > revision) return false;
    if (current === undefined) return true;
    return current.revision <= revision && (current.expiresMs ?? Number.POSITIVE_INFINITY) > this.#nowMs;
  }

  /** A rejected op has staged nothing. An unconditional put is blind: it does not read its key. */
  #runOp(op: TxnOp | CompactOp): TxnOpResult | TxnOpRejection {
    if (op.kind === "mark") return this.#mark(op.key);
    const condition = "condition" in op ? op.condition : undefined;
    const isBlind = condition === undefined && (op.kind === "compactPut" || op.kind === "put");
    const current = isBlind ? undefined : this.#writes.get(op.key);
    const revision = current?.revision ?? 0;
    const outcome = conditionHolds(condition, revision) ? this.#execute(op, current) : "precondition_failed";
    return typeof outcome === "string" ? { kind: "refused", reason: outcome, revision } : outcome;
  }

  #execute(op: Exclude<TxnOp, { kind: "mark" }> | CompactOp, current: StoredValue | undefined): Outcome {
    switch (op.kind) {
      case "compactPut": {
        const revision = this.#writes.nextRevision();
        this.#writes.putEncoded(op.key, revision, op.body);
        return { kind: "put", revision };
      }
      case "put":
        return this.#put(op, this.#expiryAfter(op.ttlMs), op);
      case "get":
        return this.#get(current);
      case "delete":
        return this.#delete(op.key, current);
      case "increment":
        return this.#increment(op, current);
      case "touch":
        return current === undefined
          ? "not_found"
          : this.#setTtl(op.key, current, this.#expiryAfter(op.ttlMs));
      case "replace":
        return this.#replace(op, current);
      case "append":
        return this.#append(op, current);
      case "members":
        return changeMembers(this.#writes, op, current);
      case "evict":
        return evict(this.#writes, op, current);
      default:
        return this.#changeTtl(op, current);
    }
  }

  #mark(key: Uint8Array): TxnOpResult {
    const revision = this.#writes.nextRevision();
    this.#writes.mark(key, revision, this.#nowMs);
    return { kind: "touched", revision };
  }

  #get(current: StoredValue | undefined): Outcome {
    if (current === undefined) return { kind: "absent" };
    this.#readBytes += current.value.length;
    return this.#readBytes > txnReadBytesMax ? "request_too_large" : { kind: "found", stored: current };
  }

  /** @param attached - the source of the new value's lease */
  #put(
    { key, value, contentType }: OpOf<"put" | "replace">,
    expiresMs: number | undefined,
    attached: StoredValue | OpOf<"put"> | undefined,
  ): TxnOpResult {
    const revision = this.#writes.nextRevision();
    const lifetime = expiresMs === undefined ? leaseFields(attached) : { expiresMs };
    this.#writes.put(key, { revision, contentType, value, ...lifetime });
    return { kind: "put", revision };
  }

  /** Leaves no tombstone. The shard's clock alone gives a later put of the key a higher revision. */
  #delete(key: Uint8Array, current: StoredValue | undefined): TxnOpResult {
    const revision = this.#writes.nextRevision();
    if (current !== undefined) this.#writes.delete(key, revision);
    return { kind: "deleted", deleted: current !== undefined, revision };
  }

  #increment({ key, by, ttlMs }: OpOf<"increment">, current: StoredValue | undefined): Outcome {
    const before = current === undefined ? 0 : parseInteger(current.value);
    if (before === undefined) return "not_a_number";
    // Both are safe integers, so the sum is either exact or out of range.
    const value = before + by;
    if (!Number.isSafeInteger(value)) return "out_of_range";
    const revision = this.#writes.nextRevision();
    const expiry = expiryField(current === undefined ? this.#expiryAfter(ttlMs) : current.expiresMs);
    this.#writes.put(key, {
      revision,
      contentType: "text/plain",
      value: Buffer.from(String(value)),
      ...expiry,
      ...leaseFields(current),
    });
    return { kind: "counted", value, revision, ...expiry };
  }

  #replace(op: OpOf<"replace">, current: StoredValue | undefined): Outcome {
    const { key, lifetime, compare } = op;
    if (compare !== undefined) {
      const isEqual = current !== undefined && equalBytes(current.value, compare.value);
      if (isEqual !== compare.equal) return "precondition_failed";
    }
    if (this.#hasEnded(lifetime)) return this.#delete(key, current);
    return this.#put(op, this.#expiryOf(lifetime, current), lifetime.kind === "kept" ? current : undefined);
  }

  #append(
    { key, value, contentType, valueBytesMax }: OpOf<"append">,
    current: StoredValue | undefined,
  ): Outcome {
    const joined = current === undefined ? value : concatBytes(current.value, value);
    if (joined.length > valueBytesMax) return "value_too_large";
    const revision = this.#writes.nextRevision();
    this.#writes.put(key, { contentType, ...current, revision, value: joined });
    return { kind: "counted", value: joined.length, revision, ...expiryField(current?.expiresMs) };
  }

  #changeTtl(
    { key, lifetime, ifEnding, ifMoved }: OpOf<"expire">,
    current: StoredValue | undefined,
  ): Outcome {
    if (current === undefined) return "not_found";
    if (ifEnding !== undefined && ifEnding !== (current.expiresMs !== undefined))
      return "precondition_failed";
    const expiresMs = this.#expiryOf(lifetime, current);
    if (ifMoved !== undefined && ifMoved !== directionOf(current.expiresMs, expiresMs))
      return "precondition_failed";
    return this.#hasEnded(lifetime) ? this.#delete(key, current) : this.#setTtl(key, current, expiresMs);
  }

  /** Keeps the value and its revision. The new lifetime replaces a lease. */
  #setTtl(
    key: Uint8Array,
    { revision, contentType, value }: StoredValue,
    expiresMs: number | undefined,
  ): TxnOpResult {
    this.#writes.put(key, { revision, contentType, value, ...expiryField(expiresMs) });
    return { kind: "touched", revision, ...expiryField(expiresMs) };
  }

  #expiryAfter(ttlMs: number | undefined): number | undefined {
    return ttlMs === undefined ? undefined : this.#nowMs + ttlMs;
  }

  #expiryOf(lifetime: Lifetime, current: StoredValue | undefined): number | undefined {
    switch (lifetime.kind) {
      case "endless":
        return undefined;
      case "kept":
        return current?.expiresMs;
      case "for":
        return Math.min(this.#nowMs + lifetime.ms, dateMsMax);
      default:
        return lifetime.ms;
    }
  }

  /** A `kept` TTL may have ended too, but that key is left to regular expiry (R26). */
  #hasEnded(lifetime: Lifetime): boolean {
    return lifetime.kind === "until" && lifetime.ms <= this.#nowMs;
  }
}

/** Evaluates If-Match and If-None-Match (RFC 9110). Revision 0 stands for an absent key, in the lists too. */
function conditionHolds(condition: Condition | undefined, revision: number): boolean {
  if (condition === undefined) return true;
  const { match, noneMatch } = condition;
  if (match !== undefined && !matches(match, revision)) return false;
  return noneMatch === undefined || !matches(noneMatch, revision);
}

function matches(revisions: "any" | readonly number[], revision: number): boolean {
  return revisions === "any" ? revision !== 0 : revisions.includes(revision);
}

function expiryField(expiresMs: number | undefined): { expiresMs?: number } {
  return expiresMs === undefined ? {} : { expiresMs };
}

/** Which way an expiry moves. No TTL counts as the latest expiry. */
function directionOf(
  beforeMs: number = Number.POSITIVE_INFINITY,
  afterMs: number = Number.POSITIVE_INFINITY,
): "later" | "sooner" | undefined {
  if (beforeMs === afterMs) return undefined;
  return afterMs > beforeMs ? "later" : "sooner";
}

/** Parses a safe decimal integer as Redis does: no spaces and no leading zeros. */
function parseInteger(value: Uint8Array): number | undefined {
  const text = value.length > 17 ? "" : latin1Of(value);
  const number = /^(?:0|-?[1-9][0-9]*)$/.test(text) ? Number(text) : Number.NaN;
  return Number.isSafeInteger(number) ? number : undefined;
}
