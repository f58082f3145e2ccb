import {
  type Branch,
  type BranchTrial,
  containsRange,
  type Provenance,
  type Receipt,
  type TxnOp,
  type TxnPart,
  txnKeys,
  txnReadBytesMax,
} from "#proto";
import { invariant } from "#runtime";
import type { OverlayBatch } from "#storage";
import { KeyCounter } from "../store/count.ts";
import { storedExpiryMs } from "../store/user-rows.ts";
import type { Origin } from "../store/write-set.ts";
import type { ShardState } from "./shard-state.ts";
import { TxnEvaluator } from "./txn.ts";

/** The outcome of a part's conditions. */
export interface Checked {
  readonly holds: boolean;
  /** The number of keys in each range. */
  readonly counts: readonly number[];
  readonly readBytes: number;
  /** The earliest end of a TTL among the counted keys, in ms since 1970. */
  readonly expiresMs: number;
}

/** A branch whose changes are staged. They take effect only through `commit`. */
export interface StagedBranch extends BranchTrial {
  readonly receipt: Receipt;
  commit(): void;
}

/** What history records of a part's changes. Nothing without a provenance. */
export function originOf(
  provenance: Provenance | undefined,
  txnId: string,
  commitMicros: number | undefined,
): Origin | undefined {
  return (
    provenance && {
      by: provenance.by,
      action: provenance.action,
      extent: provenance.extent,
      txnId,
      commitMicros,
    }
  );
}

/** Evaluates one shard's part of a transaction. No other transaction's lock may be in its way. */
export class PartEvaluator {
  readonly #shard: ShardState;
  readonly #keyspace: number;
  readonly #part: TxnPart;
  readonly #tx: OverlayBatch;
  readonly #wallMicros: number;

  constructor(shard: ShardState, part: TxnPart, tx: OverlayBatch, wallMicros: number) {
    this.#shard = shard;
    this.#keyspace = shard.currentDescriptor.keyspace;
    this.#part = part;
    this.#tx = tx;
    this.#wallMicros = wallMicros;
  }

  /** Whether the shard holds every key and range of the part (R46). */
  get isHeld(): boolean {
    const { txn, ranges } = this.#part;
    const holdsKey = (key: Uint8Array): boolean => this.#shard.holds(this.#keyspace, key);
    return (
      txnKeys(txn).every(holdsKey) &&
      ranges.every((range) => containsRange(this.#shard.currentDescriptor, range))
    );
  }

  /** The earliest end of a TTL among the part's keys, in ms since 1970. */
  get expiresMs(): number {
    const times = txnKeys(this.#part.txn).map((key) => storedExpiryMs(this.#tx, this.#keyspace, key));
    return Math.min(...times);
  }

  /** Deletes the part's keys that the watermark hides (R26). Must precede `check` and the first `stage`. */
  deleteHidden(): void {
    if (this.#shard.watermarkMs > 0) this.#evaluator().deleteHidden(txnKeys(this.#part.txn));
  }

  /** Evaluates the conditions. Returns undefined if counting the ranges exceeds a limit. */
  check(): Checked | undefined {
    const { txn, ranges } = this.#part;
    const counter = new KeyCounter(this.#tx, this.#keyspace, this.#shard.watermarkMs, txnReadBytesMax);
    const counts = ranges.map((range) => counter.count(range));
    this.#shard.budget.charge(counter.bytes);
    if (counter.isOverLimit) return undefined;
    const countsHold = ranges.every(({ count }, i) => count === undefined || count === counts[i]);
    const holds = countsHold && this.#evaluator().holds(txn.if);
    return { holds, counts, readBytes: counter.bytes, expiresMs: counter.expiresMs };
  }

  /** @param readBefore - the bytes that the transaction has read already */
  stage(branch: Branch, readBefore: number, origin?: Origin): StagedBranch {
    const ops = this.#part.txn[branch];
    const at = this.#part.positions[branch];
    const evaluator = this.#evaluator(origin);
    const { results, readBytes, rejection } = evaluator.stage(ops, this.#isBestEffort(branch), readBefore);
    const failure = rejection && { index: this.#positionOf(branch, results.length), rejection };
    return { receipt: { at, results }, failure, readBytes, commit: () => evaluator.commit() };
  }

  /**
   * Executes a branch that the part has voted for. The locks have kept its rows unchanged, so it does what
   * `stage` did, under new revisions (R52). It skips keys that a recovery has given to another shard (R57).
   */
  execute(branch: Branch, origin: Origin | undefined): Receipt {
    const isBestEffort = this.#isBestEffort(branch);
    const at: number[] = [];
    const ops: TxnOp[] = [];
    for (const [i, op] of this.#part.txn[branch].entries()) {
      if (!this.#shard.holds(this.#keyspace, op.key)) continue;
      at.push(this.#positionOf(branch, i));
      // The vote has settled each condition. One on a key that the branch itself writes would now see another
      // revision.
      ops.push("condition" in op && !isBestEffort ? { ...op, condition: {} } : op);
    }
    const evaluator = this.#evaluator(origin);
    const { results } = evaluator.stage(ops, true, 0);
    evaluator.commit();
    return { at, results };
  }

  #positionOf(branch: Branch, index: number): number {
    const position = this.#part.positions[branch][index];
    invariant(position !== undefined, "a decoded part has one position per op");
    return position;
  }

  #isBestEffort(branch: Branch): boolean {
    return branch === "then" && this.#part.txn.mode === "best_effort";
  }

  #evaluator(origin?: Origin): TxnEvaluator {
    return new TxnEvaluator(this.#shard, this.#keyspace, this.#tx, this.#wallMicros, origin);
  }
}
