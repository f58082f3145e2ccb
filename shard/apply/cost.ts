/**
 * Measures the stored values that a command would load and write again, before it has any effect (R115). The
 * cost depends only on replicated state, and is part of the log's meaning.
 * @module
 */
import {
  type ApplyLimit,
  commandCondition,
  emptyTxn,
  hasBasicEncoding,
  isPut,
  isUnlimitedTxn,
  type Txn,
  type TxnCompare,
  type TxnOp,
  type TxnTry,
  txnLoadedBytesMax,
  txnReadBytesMax,
  txnRewrittenBytesMax,
} from "#proto";
import { KeyMap, type OverlayBatch } from "#storage";
import { storedValueSize } from "../store/user-rows.ts";
import type { ShardState } from "./shard-state.ts";

/**
 * How much of a transaction runs: nothing, because it exceeds this limit; this number of operations; or, if
 * undefined, all of them.
 */
export type Allowance = ApplyLimit | number | undefined;

interface KeyCost {
  readonly key: Uint8Array;
  /** An upper bound of the value's length at this point of the command. */
  bytes: number;
  isWritten: boolean;
  isRewritten: boolean;
}

/** Whether even an unconditional put reads the row that it replaces. */
export function readsEveryKey({ versions, cuts, watermarkMs }: ShardState): boolean {
  return versions.isActive || cuts.isActive || watermarkMs > 0;
}

/** Whether a compact command is a put that reads no row. */
export function isBlindCompact(shard: ShardState, command: Uint8Array): boolean {
  return isPut(command) && commandCondition(command) === undefined && !readsEveryKey(shard);
}

/** The copies that a change saves of the value that it replaces. */
function savedCopiesOf({ versions, cuts }: ShardState): number {
  return Number(versions.isActive) + Number(cuts.isActive);
}

/** Charges the entry for a compact put or delete that reads its key, which the shard holds. */
export function chargeCompact(shard: ShardState, key: Uint8Array, tx: OverlayBatch): void {
  if (!shard.budget.isBounded) return;
  const { bytes } = storedValueSize(tx, shard.currentDescriptor.keyspace, key);
  shard.budget.charge((1 + savedCopiesOf(shard)) * bytes);
}

/** Charges the entry for a transaction, and decides how much of it runs. */
export function chargeTxn(shard: ShardState, txn: Txn, tx: OverlayBatch): Allowance {
  if (!shard.budget.isBounded) return undefined;
  const cost = new Cost(shard, tx, false);
  cost.savesEachWrite = txn.mode === "independent" ? shard.separatesWrites : txn.commitSizes !== undefined;
  const allowance = txn.mode === "independent" ? cost.addSlice(txn.then) : cost.addTxn(txn);
  shard.budget.charge(cost.bytes);
  return typeof allowance === "string" && isUnlimitedTxn(txn) ? undefined : allowance;
}

/**
 * Charges the entry for the part of a prepare or a decide.
 * @returns the limit that the part exceeds, if any
 */
export function chargePart(
  shard: ShardState,
  { kind, part, isUnlimited }: TxnTry & { readonly kind: string },
  tx: OverlayBatch,
): ApplyLimit | undefined {
  if (!shard.budget.isBounded) return undefined;
  // A prepare reads the TTL of every key.
  const cost = new Cost(shard, tx, kind === "prepare");
  const exceeded = cost.addTxn(part.txn);
  shard.budget.charge(cost.bytes);
  return isUnlimited === true ? undefined : exceeded;
}

/** Charges the entry for operations that run whatever they cost, such as those of a finish (R46). */
export function chargeOps(shard: ShardState, ops: readonly TxnOp[], tx: OverlayBatch): void {
  if (!shard.budget.isBounded) return;
  const cost = new Cost(shard, tx, false);
  cost.addSlice(ops);
  shard.budget.charge(cost.bytes);
}

/**
 * Charges the entry for the deletion of keys.
 * @returns the first keys, as many as one slice deletes
 */
export function chargeDeletions<Item extends { readonly key: Uint8Array }>(
  shard: ShardState,
  items: readonly Item[],
  tx: OverlayBatch,
): readonly Item[] {
  const deletions = items.map(({ key }) => ({ kind: "delete", key }) as const);
  const count = chargeTxn(shard, { ...emptyTxn, then: deletions, mode: "independent" }, tx);
  return typeof count === "number" ? items.slice(0, count) : items;
}

/**
 * The cost of one command. Conditions are not evaluated, so it covers both branches. Each condition and
 * operation loads its key's value, except a blind put. A value is written again if its key keeps it, and once
 * more each for key history and for open snapshots.
 */
class Cost {
  /** A further write of a key saves another version. */
  savesEachWrite = false;
  readonly #shard: ShardState;
  readonly #tx: OverlayBatch;
  /** Every key is loaded before the first operation runs. */
  readonly #loadsFirst: boolean;
  readonly #savedCopies: number;
  #keys = new KeyMap<KeyCost>();
  #loadedBytes = 0;
  #rewrittenBytes = 0;

  constructor(shard: ShardState, tx: OverlayBatch, loadsFirst: boolean) {
    this.#shard = shard;
    this.#tx = tx;
    this.#loadsFirst = loadsFirst || shard.watermarkMs > 0;
    this.#savedCopies = savedCopiesOf(shard);
  }

  get bytes(): number {
    return this.#loadedBytes + this.#rewrittenBytes;
  }

  /** @returns the number of operations that fill a slice, at least one; undefined if all of them fit */
  addSlice(ops: readonly TxnOp[]): number | undefined {
    for (const [at, op] of ops.entries()) {
      if (this.bytes >= this.#shard.budget.sliceBytes) return at;
      this.#addOp(op);
    }
    return undefined;
  }

  /** Reads no further than the first limit that the transaction exceeds, and returns that limit. */
  addTxn(txn: Txn): ApplyLimit | undefined {
    for (const condition of txn.if) {
      this.#load(condition);
      if (this.#exceeded !== undefined) return this.#exceeded;
    }
    const rewrittenBefore = this.#rewrittenBytes;
    const exceeded = this.#addBranch(txn.then);
    if (exceeded !== undefined || txn.else.length === 0) return exceeded;
    // Only one branch takes effect, so the second starts from the stored values.
    const rewrittenByThen = this.#rewrittenBytes;
    this.#rewrittenBytes = rewrittenBefore;
    this.#keys = new KeyMap();
    this.#addBranch(txn.else);
    this.#rewrittenBytes = Math.max(this.#rewrittenBytes, rewrittenByThen);
    return this.#exceeded;
  }

  get #exceeded(): ApplyLimit | undefined {
    if (this.#rewrittenBytes > txnRewrittenBytesMax) return "rewritten";
    return this.#loadedBytes > txnLoadedBytesMax ? "loaded" : undefined;
  }

  #addBranch(ops: readonly TxnOp[]): ApplyLimit | undefined {
    let returnedBytes = 0;
    for (const op of ops) {
      const key = this.#addOp(op);
      if (this.#exceeded !== undefined) return this.#exceeded;
      if (op.kind === "get" && key?.isWritten === false) returnedBytes += key.bytes;
      // The branch is aborted at this get, and loads nothing after it.
      if (returnedBytes > txnReadBytesMax && !this.#loadsFirst) break;
    }
    return undefined;
  }

  #addOp(op: TxnOp): KeyCost | undefined {
    const isBlind = op.kind === "put" && op.condition === undefined && hasBasicEncoding(op);
    if (isBlind && !this.#loadsFirst && this.#savedCopies === 0) {
      // A later operation on the key finds this value, and never the stored one.
      const bytes = Math.max(op.value.length, this.#keys.get(op.key)?.bytes ?? 0);
      this.#keys.set({ key: op.key, bytes, isWritten: true, isRewritten: false });
      return undefined;
    }
    const key = this.#load(op);
    if (op.kind === "get" || op.kind === "mark") return key;
    if (!key.isWritten) this.#rewrittenBytes += this.#savedCopies * key.bytes;
    else if (this.savesEachWrite && this.#shard.versions.isActive) this.#rewrittenBytes += key.bytes;
    key.isWritten = true;
    if (!key.isRewritten && (op.kind === "touch" || op.kind === "append" || op.kind === "members")) {
      this.#rewrittenBytes += key.bytes;
      key.isRewritten = true;
    }
    if (op.kind === "put") key.bytes = Math.max(key.bytes, op.value.length);
    if (op.kind === "append") key.bytes += op.value.length;
    return key;
  }

  #load({ key }: TxnOp | TxnCompare): KeyCost {
    let known = this.#keys.get(key);
    if (known === undefined) {
      known = this.#read(key);
      this.#keys.set(known);
    }
    this.#loadedBytes += known.bytes;
    return known;
  }

  #read(key: Uint8Array): KeyCost {
    const { keyspace } = this.#shard.currentDescriptor;
    // The engine is shared, so the row of another shard's key differs between replicas (R38).
    if (!this.#shard.holds(keyspace, key)) return { key, bytes: 0, isWritten: false, isRewritten: false };
    const { bytes, expiresMs } = storedValueSize(this.#tx, keyspace, key);
    // The command first deletes a key that the watermark hides.
    const isHidden = expiresMs <= this.#shard.watermarkMs;
    if (isHidden) this.#rewrittenBytes += this.#savedCopies * bytes;
    return { key, bytes, isWritten: isHidden, isRewritten: isHidden };
  }
}
