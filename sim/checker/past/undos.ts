/** Compares what an undo has written and reported with the ledger (R78). @module */
import { Violation } from "../violation.ts";
import type { Change, Ledger, Row } from "./ledger.ts";
import { describeRow, versionsOf } from "./past-reads.ts";

/** An undo, which may have been abandoned. */
export interface Undo {
  /** That of its own writes. */
  readonly action: string;
  /** With the keyspace, as in the names of keys. */
  readonly prefix: string;
  readonly by: string | undefined;
  readonly sinceMicros: number;
  /** Infinite if the router has chosen it, and has not responded. */
  readonly untilMicros: number;
  /** Set after the last page: the result of each key, and the number of changes in the ledger by then. */
  readonly end?: {
    readonly results: readonly (readonly [name: string, result: string])[];
    readonly changes: number;
  };
}

const skips = ["changed", "outside", "linked"];

/** @returns the number of keys that it has written */
export function checkUndo(ledger: Ledger, undo: Undo): number {
  return new UndoCheck(ledger, undo).run();
}

class UndoCheck {
  readonly #ledger: Ledger;
  readonly #undo: Undo;
  readonly #results: ReadonlyMap<string, string>;

  constructor(ledger: Ledger, undo: Undo) {
    this.#ledger = ledger;
    this.#undo = undo;
    this.#results = new Map(undo.end?.results);
  }

  run(): number {
    const own = this.#ledger.namesWith("").flatMap((name) => this.#changesOf(name).filter(this.#isOwn));
    for (const change of own) this.#checkWrite(change);
    const { end, prefix } = this.#undo;
    if (end === undefined) return own.length;
    const selected = this.#ledger
      .namesWith(prefix)
      .filter((name) => this.#changesOf(name).some(this.#isSelected));
    const reported = end.results.map(([name]) => name);
    if (reported.sort().join(" ") !== selected.sort().join(" "))
      this.#fail(`it reports ${reported.join(" ")}, but selects ${selected.join(" ")}`);
    for (const [name, result] of end.results) {
      // A put whose TTL has ended by the leader's clock leaves an absent key as it is.
      const mayHaveEnded = this.#changesOf(name).some(
        (one) => this.#isSelected(one) && one.before?.expiresMs !== undefined,
      );
      const isWritten = result === "deleted" || (result === "restored" && !mayHaveEnded);
      if (isWritten && !own.some((change) => change.name === name))
        this.#fail(`it reports ${name} as ${result}, but has not written it`);
      if (this.#isFree(name, end.changes, new Set())) this.#checkReverted(name, end.changes);
    }
    return own.length;
  }

  /** A write replaces only selected changes, by what preceded them, and leaves no transaction in part. */
  #checkWrite(write: Change): void {
    const { name, after } = write;
    const earlier = this.#changesOf(name).filter(({ serial }) => serial < write.serial);
    const run = earlier.slice(earlier.findLastIndex((change) => !this.#isSelected(change)) + 1);
    const [first] = run;
    if (first === undefined) {
      const { by, micros } = earlier.at(-1)?.transaction ?? {};
      this.#fail(`it has overwritten the change of ${name} by "${by}" at ${micros}, which is not selected`);
    }
    if (!hasContentOf(after, first.before) && (after !== undefined || first.before?.expiresMs === undefined))
      this.#fail(`it has set ${name} to ${describeRow(after)}, not to ${describeRow(first.before)}`);
    const isPartial = [...this.#results.values()].includes("partial");
    for (const other of run.flatMap(({ transaction }) => transaction.changes)) {
      const isLeft = !isPartial && skips.includes(this.#results.get(other.name) ?? "");
      if (isLeft || !other.name.startsWith(this.#undo.prefix))
        this.#fail(`it has reverted ${name} without ${other.name} of ${other.transaction.id}`);
    }
  }

  /** Whether no other write has followed on the key, nor on one that selected commit times link to it. */
  #isFree(name: string, changeCount: number, seen: Set<string>): boolean {
    if (seen.has(name)) return true;
    seen.add(name);
    if (!name.startsWith(this.#undo.prefix)) return false;
    const changes = this.#changesOf(name).filter(({ serial }) => serial < changeCount);
    const since = changes.slice(changes.findIndex(this.#isSelected)).filter((change) => !this.#isOwn(change));
    const times = since.map(({ transaction }) => transaction.micros);
    const linked = this.#ledger.transactions.filter(({ micros }) => times.includes(micros));
    return (
      since.every(this.#isSelected) &&
      linked.every((other) => other.changes.every((change) => this.#isFree(change.name, changeCount, seen)))
    );
  }

  /** The router's clock decides whether a TTL has ended, so such keys prove nothing. */
  #checkReverted(name: string, changeCount: number): void {
    const { before } = this.#changesOf(name).find(this.#isSelected) ?? {};
    const { after } = this.#ledger.changesOf(name).findLast(({ serial }) => serial < changeCount) ?? {};
    if (hasContentOf(after, before) || (before?.expiresMs ?? after?.expiresMs) !== undefined) return;
    this.#fail(
      `it has left ${name} ${describeRow(after)} as ${this.#results.get(name)}, not ${describeRow(before)}`,
    );
  }

  /** An expiry is neither selected nor a write that protects its key. */
  #changesOf(name: string): Change[] {
    return versionsOf(this.#ledger.changesOf(name)).filter(({ kind }) => kind !== "expire");
  }

  readonly #isOwn = ({ transaction }: Change): boolean => transaction.action === this.#undo.action;

  readonly #isSelected = (change: Change): boolean => {
    const { micros, by } = change.transaction;
    const { sinceMicros, untilMicros, prefix, by: author = by } = this.#undo;
    const isInTime = sinceMicros <= micros && micros <= untilMicros;
    return isInTime && by === author && change.name.startsWith(prefix) && !this.#isOwn(change);
  };

  #fail(why: string): never {
    const { end: _, ...request } = this.#undo;
    throw new Violation("an undo reverts what it selects", `${JSON.stringify(request)}: ${why}`);
  }
}

function hasContentOf(row: Row | undefined, other: Row | undefined): boolean {
  return row?.value === other?.value && row?.expiresMs === other?.expiresMs;
}
