import {
  type Condition,
  commandCondition,
  commandStored,
  commandTag,
  compareHolds,
  concatBytes,
  counterContentType,
  type Expired,
  equalBytes,
  expiryAfter,
  hasBasicEncoding,
  hasLifetimeEnded,
  lifetimeOf,
  matchesRevision,
  noAttribution,
  type OverLimit,
  operationTags,
  type PutOp,
  parseCounter,
  repeatsWrite,
  type StoredValue,
  type TouchOp,
  type Txn,
  type TxnCompare,
  type TxnOp,
  type TxnOpFailure,
  type TxnOpRejection,
  type TxnOpResult,
  type TxnResponse,
  touchHolds,
  txnKeys,
  txnReadBytesMax,
} from "#proto";
import { invariant } from "#runtime";
import type { OverlayBatch } from "#storage";
import type { Effect } from "../dedup/sessions/effect.ts";
import { isLatestChange } from "../store/latest-change.ts";
import type { StoredRow } from "../store/user-rows.ts";
import { type Origin, WriteSet } from "../store/write-set.ts";
import type { Allowance } from "./cost.ts";
import { changeMembers, evict, leaseFields } from "./leases.ts";
import type { ShardState } from "./shard-state.ts";

/** The single op of a compact command. A put's content type and value stay encoded, in `body`. */
type CompactOp = { readonly key: Uint8Array; readonly condition: Condition | undefined } & (
  | { readonly kind: "compactPut"; readonly body: Uint8Array }
  | { readonly kind: "delete" }
);
type OpOf<Kind extends TxnOp["kind"]> = Extract<TxnOp, { kind: Kind }>;

/** `rejection` aborts the transaction, and `results` are those before it. */
type Staged = { results: readonly TxnOpResult[]; readBytes: number; rejection?: TxnOpRejection };
type Outcome = TxnOpResult | TxnOpFailure;

/**
 * Evaluates every change of user keys: transactions, compact puts and deletes, and expiry. It runs in log
 * order, and its callers check the locks (R44). An instance evaluates one command, and writes through one
 * `WriteSet` for each commit time.
 */
export class TxnEvaluator {
  readonly #shard: ShardState;
  readonly #keyspace: number;
  readonly #batch: OverlayBatch;
  readonly #origin: Origin;
  #writes: WriteSet;
  readonly #nowMs: number;
  /** The value bytes read so far. They are limited, because the response is stored for retries. */
  #readBytes = 0;

  /** @param wallMicros - the leader's wall clock. TTLs count from it: revisions may run ahead (R25). */
  constructor(
    shard: ShardState,
    keyspace: number,
    batch: OverlayBatch,
    wallMicros: number,
    origin: Origin = noAttribution,
  ) {
    this.#shard = shard;
    this.#keyspace = keyspace;
    this.#batch = batch;
    this.#origin = origin;
    this.#writes = new WriteSet(shard, keyspace, batch, origin);
    this.#nowMs = Math.floor(wallMicros / 1000);
  }

  /** Runs a transaction. A failure is a response like any other, and is recorded for retries (R22). */
  run(txn: Txn, allowance: Allowance): TxnResponse | OverLimit {
    if (!txnKeys(txn).every((key) => this.#shard.holds(this.#keyspace, key))) return { kind: "cross_shard" };
    if (typeof allowance === "string") return { kind: "over_limit", limit: allowance };
    if (txn.mode === "independent") return this.#runIndependent(txn.then, allowance);
    const succeeded = this.holds(txn.if);
    if (succeeded && txn.commitSizes !== undefined) return this.#runCommits(txn.then, txn.commitSizes);
    const isBestEffort = succeeded && txn.mode === "best_effort";
    const { results, rejection } = this.stage(succeeded ? txn.then : txn.else, isBestEffort, 0);
    if (rejection !== undefined) return { kind: "aborted", succeeded, index: results.length, rejection };
    this.commit();
    return { kind: "applied", succeeded, results };
  }

  holds(conditions: readonly TxnCompare[]): boolean {
    return conditions.every((compare) => this.#compare(compare));
  }

  /**
   * Runs ops without committing them, up to the first one that aborts the transaction. In best-effort mode
   * only exceeding the read limit does, and other failing ops are skipped.
   * @param readBytes - what the transaction has read already
   */
  stage(ops: readonly TxnOp[], isBestEffort: boolean, readBytes: number): Staged {
    this.#readBytes = readBytes;
    const results: TxnOpResult[] = [];
    for (const op of ops) {
      const result = this.#runOp(op);
      if (result.kind === "rejected" && (!isBestEffort || result.reason === "request_too_large"))
        return { results, readBytes: this.#readBytes, rejection: result };
      results.push(result);
    }
    return { results, readBytes: this.#readBytes };
  }

  commit(): void {
    this.#writes.commit();
  }

  /** Runs a compact put or delete as a transaction of one op. */
  runCompact(command: Uint8Array, key: Uint8Array): Effect {
    const condition = commandCondition(command);
    const result = this.#runOp(
      commandTag(command) === operationTags.put
        ? { kind: "compactPut", key, condition, body: commandStored(command) }
        : { kind: "delete", key, condition },
    );
    invariant(isCompactResult(result), "a compact command puts, deletes or fails its condition");
    if (result.kind !== "rejected") this.#writes.commit();
    return result;
  }

  /**
   * Deletes each key whose TTL still ends at the given time, or the index entry that a blind put has left
   * (R26).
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
   * Deletes those of `keys` that the expiry watermark hides, ahead of a write to them. The write's conditions
   * then find them absent, and watchers receive `expire` before the write's own change.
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

  /**
   * Deletes keys that the caller has found stored, without reading them.
   * @param stored - ascending
   */
  deleteStored(stored: readonly StoredRow[]): void {
    this.#writes.deleteStored(stored);
  }

  #deleteAsExpired(key: Uint8Array): void {
    this.#writes.expire(key, this.#writes.nextRevision());
    this.#writes.commit();
  }

  /**
   * Each op commits or fails on its own. A key has one version for each commit time, so if the command writes
   * a key twice, each of its ops takes a new time (R77).
   * @param count - how many of the ops run; default: all
   */
  #runIndependent(ops: readonly TxnOp[], count: number | undefined): TxnResponse {
    const areSeparate = this.#shard.separatesWrites && repeatsWrite(ops);
    const results = (count === undefined ? ops : ops.slice(0, count)).map((op, at) => {
      if (areSeparate && at > 0) this.#takeNewCommitTime();
      const result = this.#runOp(op);
      if (result.kind !== "rejected") this.#writes.commit();
      return result;
    });
    return { kind: "applied", succeeded: true, results };
  }

  /** Commits the ops in consecutive groups, each under a commit time of its own. A failing op is skipped. */
  #runCommits(ops: readonly TxnOp[], sizes: readonly number[]): TxnResponse {
    const results: TxnOpResult[] = [];
    for (const size of sizes) {
      const start = results.length;
      if (start > 0) this.#takeNewCommitTime();
      for (const op of ops.slice(start, start + size)) results.push(this.#runOp(op));
      this.commit();
    }
    return { kind: "applied", succeeded: true, results };
  }

  #takeNewCommitTime(): void {
    this.#shard.nextTimestamp(0);
    this.#writes = new WriteSet(this.#shard, this.#keyspace, this.#batch, this.#origin);
  }

  #compare(compare: TxnCompare): boolean {
    const current = this.#writes.get(compare.key);
    if (compare.kind !== "unmodified") return compareHolds(compare, current);
    return this.#isUnmodified(compare.key, compare.revision, current);
  }

  /** Whether the key is unmodified since it was marked at `revision`. The end of its TTL is a change. */
  #isUnmodified(key: Uint8Array, revision: number, current: StoredValue | undefined): boolean {
    const mark = this.#writes.markOf(key);
    if (mark === undefined || mark > revision) return false;
    if (current === undefined) return true;
    return current.revision <= revision && (current.expiresMs ?? Number.POSITIVE_INFINITY) > this.#nowMs;
  }

  /** A rejected op has staged nothing. An unconditional put is blind: it does not read its key. */
  #runOp(op: TxnOp | CompactOp): TxnOpResult {
    if (op.kind === "mark") return this.#mark(op.key);
    const condition = "condition" in op ? op.condition : undefined;
    const isPlainPut = op.kind === "compactPut" || (op.kind === "put" && hasBasicEncoding(op));
    const current = isPlainPut && condition === undefined ? undefined : this.#writes.get(op.key);
    const revision = current?.revision ?? 0;
    const holds =
      condition === undefined || (conditionHolds(condition, revision) && this.#isLatest(op.key, condition));
    const outcome = holds ? this.#execute(op, current) : "precondition_failed";
    return typeof outcome === "string" ? { kind: "rejected", reason: outcome, revision } : outcome;
  }

  #isLatest(key: Uint8Array, { latestChangeMicros: micros, latestRevision }: Condition): boolean {
    if (micros === undefined) return true;
    const { versions } = this.#shard;
    // Before the window, a later change may have no version (R77).
    if (!versions.isActive || micros <= versions.sinceMicros) return false;
    return isLatestChange(versions.sourceOf(this.#batch, this.#keyspace), key, micros, latestRevision);
  }

  #execute(op: Exclude<TxnOp, { kind: "mark" }> | CompactOp, current: StoredValue | undefined): Outcome {
    switch (op.kind) {
      case "compactPut": {
        const revision = this.#writes.nextRevision();
        this.#writes.putEncoded(op.key, revision, op.body);
        return { kind: "put", revision };
      }
      case "put":
        return this.#put(op, current);
      case "get":
        return this.#get(current);
      case "delete":
        return this.#delete(op.key, current);
      case "increment":
        return this.#increment(op, current);
      case "touch":
        return this.#touch(op, current);
      case "append":
        return this.#append(op, current);
      case "members":
        return changeMembers(this.#writes, op, current);
      default:
        return evict(this.#writes, op, current);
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

  #put(op: PutOp, current: StoredValue | undefined): Outcome {
    const { key, value, contentType, lifetime, compare } = op;
    if (compare !== undefined && hasValue(current, compare.value) !== compare.equal)
      return "precondition_failed";
    if (hasLifetimeEnded(lifetime, this.#nowMs)) return this.#delete(key, current);
    const revision = this.#writes.nextRevision();
    const expiresMs = expiryAfter(lifetime, this.#nowMs, current?.expiresMs);
    const attached = lifetime?.kind === "kept" ? current : op;
    const end = expiresMs === undefined ? leaseFields(attached) : { expiresMs };
    this.#writes.put(key, { revision, contentType, value, ...end });
    return { kind: "put", revision };
  }

  /** Leaves no trace of the key. The shard's clock alone gives a later put of the key a higher revision. */
  #delete(key: Uint8Array, current: StoredValue | undefined): TxnOpResult {
    const revision = this.#writes.nextRevision();
    if (current !== undefined) this.#writes.delete(key, revision);
    else this.#writes.deleteAbsent(key, revision);
    return { kind: "deleted", deleted: current !== undefined, revision };
  }

  #increment({ key, by, ttlMs }: OpOf<"increment">, current: StoredValue | undefined): Outcome {
    const before = current === undefined ? 0 : parseCounter(current.value);
    if (before === undefined) return "not_a_number";
    // Both are safe integers, so the sum is either exact or out of range.
    const value = before + by;
    if (!Number.isSafeInteger(value)) return "out_of_range";
    const revision = this.#writes.nextRevision();
    const expiresMs = current === undefined ? expiryAfter(lifetimeOf(ttlMs), this.#nowMs) : current.expiresMs;
    const expiry = expiryField(expiresMs);
    this.#writes.put(key, {
      revision,
      contentType: counterContentType(this.#shard.keepsJson ? current?.contentType : undefined),
      value: Buffer.from(String(value)),
      ...expiry,
      ...leaseFields(current),
    });
    return { kind: "counted", value, revision, ...expiry };
  }

  #append(op: OpOf<"append">, current: StoredValue | undefined): Outcome {
    const { key, value, contentType, valueBytesMax } = op;
    const joined = current === undefined ? value : concatBytes(current.value, value);
    if (joined.length > valueBytesMax) return "value_too_large";
    const revision = this.#writes.nextRevision();
    this.#writes.put(key, { contentType, ...current, revision, value: joined });
    return { kind: "counted", value: joined.length, revision, ...expiryField(current?.expiresMs) };
  }

  /** Keeps the value and its revision. The new lifetime replaces a lease. */
  #touch(op: TouchOp, current: StoredValue | undefined): Outcome {
    const { key, lifetime } = op;
    if (current === undefined) return "not_found";
    const expiresMs = expiryAfter(lifetime, this.#nowMs, current.expiresMs);
    if (!touchHolds(op, current.expiresMs, expiresMs)) return "precondition_failed";
    if (hasLifetimeEnded(lifetime, this.#nowMs)) return this.#delete(key, current);
    const { revision, contentType, value } = current;
    this.#writes.put(key, { revision, contentType, value, ...expiryField(expiresMs) });
    return { kind: "touched", revision, ...expiryField(expiresMs) };
  }
}

function isCompactResult(result: TxnOpResult): result is TxnOpResult & Effect {
  if (result.kind === "rejected") return result.reason === "precondition_failed";
  return result.kind === "put" || result.kind === "deleted";
}

function hasValue(current: StoredValue | undefined, value: Uint8Array): boolean {
  return current !== undefined && equalBytes(current.value, value);
}

/** Evaluates If-Match and If-None-Match (RFC 9110). Revision 0 stands for an absent key, in the lists too. */
function conditionHolds({ match, noneMatch }: Condition, revision: number): boolean {
  if (match !== undefined && !matchesRevision(match, revision)) return false;
  return noneMatch === undefined || !matchesRevision(noneMatch, revision);
}

function expiryField(expiresMs: number | undefined): { expiresMs?: number } {
  return expiresMs === undefined ? {} : { expiresMs };
}
