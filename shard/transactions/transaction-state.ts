import { type GroupId, inRange, latin1Of, type ShardDescriptor } from "#proto";
import { invariant } from "#runtime";
import type { Engine } from "#storage";
import type { RowsCopy, RowWriter } from "../store/state-rows.ts";
import { footprintOf } from "./footprint.ts";
import { type Holder, LockTable } from "./lock-table.ts";
import { RowNumbers } from "./row-numbers.ts";
import {
  deleteCommit,
  deletePart,
  loadTransactionRows,
  putAbortedThrough,
  putCommit,
  putPart,
  type StoredCommit,
  type StoredPart,
} from "./rows.ts";

/** A part that holds its locks, from its prepare to its finish (R44). */
export interface Part extends StoredPart, Holder {}

/**
 * A shard's replicated state of two-phase commits (ADR 28): its parts with their locks and, as a home, its
 * commit records and `abortedThrough`. Every change is written at once, and memory mirrors the rows.
 */
export class TransactionState {
  readonly #group: GroupId;
  readonly #parts = new Map<string, Part>();
  readonly #commits = new Map<string, StoredCommit>();
  #locks = new LockTable<Part>();
  #partNumbers = new RowNumbers();
  #commitNumbers = new RowNumbers();
  #abortedThrough = 0;
  /** Called in apply when a part or commit record is added, or a part removed. Must only schedule work. */
  onChange: () => void = ignore;

  constructor(group: GroupId) {
    this.#group = group;
  }

  get locks(): Omit<LockTable<Part>, "add" | "remove"> {
    return this.#locks;
  }

  /** The commit records, by transaction id. */
  get commits(): ReadonlyMap<string, StoredCommit> {
    return this.#commits;
  }

  /** The highest ticket that was resolved as aborted. No decide at or below it may commit (R47). */
  get abortedThrough(): number {
    return this.#abortedThrough;
  }

  /** Whether the shard has neither parts nor commit records. */
  get isSettled(): boolean {
    return this.#parts.size === 0 && this.#commits.size === 0;
  }

  part(txnId: string, key: Uint8Array): Part | undefined {
    return this.#parts.get(nameOf(txnId, key));
  }

  /** @param encoded - the prepare as it is in the log */
  addPart(part: StoredPart, encoded: Uint8Array, tx: RowWriter): void {
    // A prepare from below cluster version 6 has no provenance, and its rows have no number (R38).
    const held = this.#lock(part, part.prepare.provenance && this.#partNumbers.take());
    putPart(tx, this.#group, held, encoded);
    const { txnId, footprint } = held;
    const rival = this.#locks.conflict(footprint, 0, (holder) => holder.txnId !== txnId);
    invariant(rival === undefined, "no two transactions hold conflicting locks (R44)");
    this.onChange();
  }

  removePart(part: Part, tx: RowWriter): void {
    deletePart(tx, this.#group, part);
    invariant(this.#parts.delete(nameOf(part.txnId, part.key)), "only a prepared part finishes (R49)");
    this.#locks.remove(part);
    this.#partNumbers.free(part.number);
    this.onChange();
  }

  addCommit({ txnId, key, verdict, parts, commitMicros }: StoredCommit, tx: RowWriter): void {
    const number = commitMicros === undefined ? undefined : this.#commitNumbers.take();
    this.#putCommit({ txnId, key, verdict, parts, commitMicros, number }, tx);
  }

  #putCommit(commit: StoredCommit, tx: RowWriter): void {
    invariant(commit.parts.length > 0, "a commit record names the parts that it waits for (R50)");
    this.forget(commit.txnId, tx);
    putCommit(tx, this.#group, commit);
    this.#commits.set(commit.txnId, commit);
    this.onChange();
  }

  forget(txnId: string, tx: RowWriter): void {
    const commit = this.#commits.get(txnId);
    if (commit === undefined) return;
    this.#commits.delete(txnId);
    this.#commitNumbers.free(commit.number);
    deleteCommit(tx, this.#group, commit);
  }

  abortThrough(ticket: number, tx: RowWriter): void {
    if (ticket <= this.#abortedThrough) return;
    this.#abortedThrough = ticket;
    putAbortedThrough(tx, this.#group, ticket);
  }

  /**
   * Gives a split's child the commit records of its keys, and a copy of `abortedThrough` (R47).
   * @returns a function that writes the child's rows
   */
  splitOff({ start, end }: ShardDescriptor, tx: RowWriter): RowsCopy {
    invariant(this.#parts.size === 0, "a shard that splits has no parts (R53)");
    const { abortedThrough } = this;
    const moved = [...this.#commits.values()].filter(({ key }) => inRange(key, start, end));
    for (const { txnId } of moved) this.forget(txnId, tx);
    return (id, rows) => {
      if (abortedThrough > 0) putAbortedThrough(rows, id, abortedThrough);
      for (const commit of moved) putCommit(rows, id, commit);
    };
  }

  /** Takes over the commit records and `abortedThrough` of a merge's source (R47). */
  absorb(source: TransactionState, tx: RowWriter): void {
    invariant(source.#parts.size === 0, "the source of a merge has no parts (R53)");
    this.abortThrough(source.#abortedThrough, tx);
    // New numbers would depend on the order in memory, which a restart changes (R38).
    for (const commit of source.#commits.values()) this.#putCommit({ ...commit, number: undefined }, tx);
  }

  /** @throws ProtocolError */
  load(engine: Pick<Engine, "scan">): void {
    const { abortedThrough, parts, commits } = loadTransactionRows(engine, this.#group);
    this.#abortedThrough = abortedThrough;
    this.#parts.clear();
    this.#commits.clear();
    this.#locks = new LockTable();
    this.#partNumbers = new RowNumbers(parts);
    this.#commitNumbers = new RowNumbers(commits);
    for (const part of parts) this.#lock(part, part.number);
    for (const commit of commits) this.#commits.set(commit.txnId, commit);
    this.onChange();
  }

  #lock(stored: StoredPart, number: number | undefined): Part {
    const { key, prepare, sinceMicros, wallMicros, expiresMs } = stored;
    const { txnId, priority, part, claim } = prepare;
    const footprint = footprintOf(part.txn, part.ranges, claim);
    const held = { key, prepare, sinceMicros, wallMicros, expiresMs, number, txnId, priority, footprint };
    const name = nameOf(txnId, key);
    invariant(!this.#parts.has(name), "a part is prepared once (R49)");
    this.#parts.set(name, held);
    this.#locks.add(held);
    return held;
  }
}

function ignore(): void {}

function nameOf(txnId: string, key: Uint8Array): string {
  return `${txnId} ${latin1Of(key)}`;
}
