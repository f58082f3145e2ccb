/**
 * Decides from the versions of one key what an undo does with it (R78).
 * @module
 */
import {
  containsRange,
  type Extent,
  equalBytes,
  extents,
  type LeaseId,
  type ListedVersion,
  noBytes,
  prefixEnd,
  type StoredValue,
  type TxnCompare,
  type TxnOp,
  type UndoResult,
} from "#proto";
import type { KeyRange } from "../../core/routes/route-map.ts";
import { type Span, Spans } from "./spans.ts";
import type { KeySummary, RunEnd, UndoneKey, UndoSelection } from "./types.ts";

/** A key with more transactions is also linked to those that committed between them. */
const spansPerKeyMax = 32;
/** After this many changes since the selection, a key counts as changed whatever its further ones are. */
const laterChangesMax = 256;
const shownBytesMax = 256;

export interface PlanRules {
  readonly selection: UndoSelection & { readonly untilMicros: number };
  /** The action of this undo's writes. */
  readonly ownAction: string;
  /** In ms since 1970. A value whose TTL has ended by then counts as absent. */
  readonly nowMs: number;
}

export interface KeyPlan extends UndoneKey {
  /** The conditional write that achieves `result`, if one is needed. */
  readonly op?: TxnOp | undefined;
  /** The selected transactions with other keys: those that this plan reverts, and those that it leaves. */
  readonly reverts: readonly Span[];
  readonly keeps: readonly Span[];
  /** The spans that an undo has already reverted in this key. */
  readonly reverted?: readonly Span[];
  /** For a key of a collection whose plan depends on other keys: its earlier row, and what replaced that. */
  readonly origin?: { readonly before: StoredValue | undefined; readonly change?: Change } | undefined;
  /** What else the transaction of `op` must require and write. */
  readonly companions?: { readonly conditions: readonly TxnCompare[]; readonly ops: readonly TxnOp[] };
  /** The index entries that a record gains and loses, and the records that hold those which it gains. */
  readonly exchange?: {
    readonly takes: readonly string[];
    readonly releases: readonly string[];
    readonly holders: ReadonlyMap<string, Uint8Array>;
  };
}

/** A version without its rows. */
export type Change = Pick<ListedVersion, "micros" | "kind" | "action" | "extent">;

/**
 * The last unbroken sequence of selected changes that each wrote only their key. A collection writes a list
 * or an entry together with other keys, so such changes have bypassed it.
 */
export interface Bypass {
  /** The commit time of the first, and the row that it has replaced. */
  readonly micros: number;
  readonly before: StoredValue | undefined;
  /** No other change has followed. */
  isLatest: boolean;
}

export function skipped(plan: KeyPlan, result: UndoResult): KeyPlan {
  return { ...plan, op: undefined, result };
}

/** An unbroken sequence of selected changes. */
interface Run {
  readonly before: StoredValue | undefined;
  readonly first: Change;
  readonly transactions: Spans;
  lastMicros: number;
  /** That of the transaction which reaches furthest. */
  extent: Extent;
  end: RunEnd | undefined;
}

/** Summarises the versions of one key in bounded memory. */
export class KeyChanges {
  readonly key: Uint8Array;
  /** Whether a selected change shares a transaction with another key. */
  isLinked = false;
  /** The commit time of the first selected change, if there is one. */
  firstMicros: number | undefined;
  /**
   * Its transactions with other keys that only the selection's `type` excludes. Their changes of the selected
   * type must stay too.
   */
  excluded: Spans | undefined;
  bypass: Bypass | undefined;
  /** The row that a selected change has deleted and when, and the time of the latest change, if selected. */
  deletion: { readonly before: StoredValue; readonly rowMicros: number; readonly micros: number } | undefined;
  /** Whether the latest change is this undo's. */
  isWrittenByUndo = false;
  /** What this undo has done to the key alone since `bypass`. A repeated page must still count that. */
  correction: "restored" | "deleted" | undefined;
  #latestMicros = 0;
  #laterChanges = 0;
  readonly #rules: PlanRules;
  #run: Run | undefined;
  /** The transactions of earlier runs. */
  readonly #earlier = new Spans(spansPerKeyMax);
  #current: StoredValue | undefined;

  constructor(key: Uint8Array, rules: PlanRules) {
    this.key = key;
    this.#rules = rules;
  }

  /**
   * The inverse of `summary`.
   * @param versions - the key's versions at the times `timesOf(summary)`
   * @returns undefined if one is missing, or is not selected although the summary says so
   */
  static resumed(
    key: Uint8Array,
    rules: PlanRules,
    summary: KeySummary,
    versions: readonly ListedVersion[],
  ): KeyChanges | undefined {
    const { latestMicros, bypass, deletion, run } = summary;
    const versionAt = (time: number): ListedVersion | undefined =>
      versions.find(({ micros }) => micros === time);
    const latest = versionAt(latestMicros);
    const areSelected = selectedTimesOf(summary).every((micros) => {
      const version = versionAt(micros);
      return version !== undefined && isSelected(version, rules.selection);
    });
    if (latest === undefined || !areSelected) return undefined;
    const changes = new KeyChanges(key, rules);
    changes.#latestMicros = latestMicros;
    changes.#current = latest.after;
    changes.#laterChanges = summary.laterChanges;
    changes.#earlier.add(summary.earlier);
    changes.firstMicros = summary.firstMicros;
    changes.isLinked = summary.isLinked;
    changes.isWrittenByUndo = summary.isWrittenByUndo;
    changes.correction = summary.correction;
    if (summary.excluded.length > 0) changes.excluded = new Spans(spansPerKeyMax, summary.excluded);
    changes.bypass = bypass && { ...bypass, before: versionAt(bypass.micros)?.previous };
    const deleted = deletion && versionAt(deletion.rowMicros)?.previous;
    changes.deletion = deletion && deleted && { ...deletion, before: deleted };
    const first = run && versionAt(run.firstMicros);
    if (run === undefined || first === undefined) return changes;
    const { lastMicros, extent, end } = run;
    const transactions = new Spans(spansPerKeyMax, run.transactions);
    changes.#run = { before: first.previous, first: changeOf(first), transactions, lastMicros, extent, end };
    return changes;
  }

  /** What `resumed` needs to continue with the next version. Undefined if a new instance would do. */
  get summary(): KeySummary | undefined {
    if (this.isUntouched) return undefined;
    const { firstMicros, isLinked, isWrittenByUndo, correction, bypass, deletion } = this;
    const run = this.#run;
    return {
      latestMicros: this.#latestMicros,
      laterChanges: this.#laterChanges,
      firstMicros,
      isLinked,
      isWrittenByUndo,
      correction,
      excluded: this.excluded?.all ?? [],
      earlier: this.#earlier.all,
      bypass: bypass && { micros: bypass.micros, isLatest: bypass.isLatest },
      deletion: deletion && { rowMicros: deletion.rowMicros, micros: deletion.micros },
      run: run && {
        firstMicros: run.first.micros,
        lastMicros: run.lastMicros,
        extent: run.extent,
        transactions: run.transactions.all,
        end: run.end,
      },
    };
  }

  /** Whether none of its versions so far belongs to a selected transaction. */
  get isUntouched(): boolean {
    return this.firstMicros === undefined && this.excluded === undefined;
  }

  /** Whether a further change that is not selected would only replace its current row. */
  get isAtRest(): boolean {
    return this.#run === undefined || this.#run.end !== undefined;
  }

  /** The commit time of the last selected change, or 0. */
  get lastMicros(): number {
    return this.#run?.lastMicros ?? 0;
  }

  /** The memory that its values take. */
  get bytes(): number {
    const rows = new Set([this.#run?.before, this.bypass?.before, this.deletion?.before, this.#current]);
    return [...rows].reduce((sum, row) => sum + (row?.value.length ?? 0), this.key.length);
  }

  get origin(): KeyPlan["origin"] {
    return this.#run && { before: this.#unexpired(this.#run.before), change: this.#run.first };
  }

  /** Whether the key has another row than before `bypass`. */
  get isBypassed(): boolean {
    return this.bypass !== undefined && !this.#areSame(this.#current, this.bypass.before);
  }

  /** Whether the pass `derived` must visit it, if it is a list or an entry. */
  get isForCorrection(): boolean {
    return this.isBypassed || this.correction !== undefined;
  }

  /** Whether its latest change is selected, and has left another row than the undo would. */
  get isPending(): boolean {
    const run = this.#run;
    return run !== undefined && run.end === undefined && !this.#areSame(this.#current, run.before);
  }

  /** The lease that must still exist for `plan` to restore the key. */
  get lease(): LeaseId | undefined {
    return this.#run?.end === undefined ? this.#run?.before?.lease : undefined;
  }

  /** Whether further versions cannot alter the plan, so that a busy key need not be read to its end. */
  get isDecided(): boolean {
    return this.#laterChanges >= laterChangesMax;
  }

  /** Takes the next version, in the order of commit times. An expiry neither starts nor ends a run. */
  add(change: ListedVersion): void {
    this.#current = change.after;
    this.#latestMicros = change.micros;
    if (change.kind === "expire") return;
    const { selection, ownAction } = this.#rules;
    this.isWrittenByUndo = change.action === ownAction;
    if (change.micros > selection.untilMicros) this.#laterChanges += 1;
    if (matchesTransaction(change, selection)) {
      if (matchesType(change, selection)) return this.#extend(change);
      if (change.extent !== extents.oneKey) {
        this.excluded ??= new Spans(spansPerKeyMax);
        this.excluded.add([[change.micros, change.micros]]);
      }
    }
    this.deletion = undefined;
    if (this.bypass !== undefined) this.bypass.isLatest = false;
    if (this.bypass !== undefined && this.isWrittenByUndo && change.extent === extents.oneKey)
      this.correction = change.after === undefined ? "deleted" : "restored";
    const run = this.#run;
    if (run !== undefined) run.end ??= this.#endOf(run, change);
  }

  #endOf(run: Run, { action, after }: ListedVersion): RunEnd {
    const isUndo = this.isWrittenByUndo || action.startsWith("undo-");
    if (!isUndo || !this.#areSame(after, run.before)) return "changed";
    if (!this.isWrittenByUndo) return "undone";
    return after === undefined ? "deleted" : "restored";
  }

  #extend(change: ListedVersion): void {
    const { previous: before, micros, kind, extent } = change;
    this.firstMicros ??= micros;
    const deleted = before === undefined ? this.deletion : { before, rowMicros: micros };
    this.deletion = kind === "delete" && deleted !== undefined ? { ...deleted, micros } : undefined;
    if (extent === extents.oneKey && this.bypass?.isLatest !== true)
      this.bypass = { micros, before, isLatest: true };
    if (extent !== extents.oneKey && this.bypass !== undefined) this.bypass.isLatest = false;
    if (this.#run?.end === "changed") this.#earlier.add(this.#run.transactions.all);
    if (this.#run === undefined || this.#run.end !== undefined) {
      const transactions = new Spans(spansPerKeyMax);
      this.#run = {
        before,
        first: changeOf(change),
        transactions,
        lastMicros: micros,
        extent,
        end: undefined,
      };
    }
    this.#run.lastMicros = micros;
    if (extent === extents.oneKey) return;
    this.isLinked = true;
    this.#run.transactions.add([[micros, micros]]);
    this.#run.extent = Math.min(this.#run.extent, extent);
  }

  /**
   * @param scope - a transaction is reverted only if one of these ranges has all its keys
   * @returns undefined if no change is selected
   */
  plan(
    isLive: (lease: LeaseId) => boolean,
    scope: readonly KeyRange[] = [this.#rules.selection.range],
  ): KeyPlan | undefined {
    const run = this.#run;
    if (run === undefined) return undefined;
    const { key } = this;
    const { before, end } = run;
    const own = run.transactions.all;
    const earlier = this.#earlier.all;
    const shown = (before?.value.length ?? 0) <= shownBytesMax ? before?.value : undefined;
    const subject = {
      key,
      value: shown,
      earlier: { micros: run.first.micros - 1, exists: before !== undefined },
    };
    const skip = (result: UndoResult): KeyPlan => ({
      ...subject,
      result,
      reverts: [],
      keeps: [...earlier, ...own],
    });
    const revert = (result: UndoResult, op?: TxnOp): KeyPlan => ({
      ...subject,
      result,
      op,
      reverts: own,
      keeps: earlier,
    });
    const isDone = !this.isDecided && this.#areSame(this.#current, before);
    const target = this.#unexpired(before);
    if (end !== undefined && end !== "changed") {
      const undone = (result: UndoResult): KeyPlan => ({ ...revert(result), reverts: [], reverted: own });
      // An earlier attempt of the same page has written it, and did not count it.
      if (end !== "undone") return undone(end);
      return undone(isDone ? "unchanged" : "changed");
    }
    // Later writes may have brought back the value by chance. They still rely on the selected ones.
    if (end !== undefined) return skip(isDone ? "unchanged" : "changed");
    if (!scope.some((range) => isWithin(key, run.extent, range)))
      return skip(isDone ? "unchanged" : "outside");
    if (isDone) return revert(before === target ? "unchanged" : "expired");
    if (target?.lease !== undefined && !isLive(target.lease))
      return this.#current === undefined ? revert("lease") : skip("lease");
    const revision = this.#current && { latestRevision: this.#current.revision };
    const condition = { latestChangeMicros: run.lastMicros, ...revision };
    if (target === undefined) return revert("deleted", { kind: "delete", key, condition });
    const { value, contentType, expiresMs, lease, outlivesLease } = target;
    const lifetime = expiresMs === undefined ? undefined : ({ kind: "until", ms: expiresMs } as const);
    const outlives = outlivesLease === true ? { outlivesLease } : {};
    return revert("restored", {
      kind: "put",
      key,
      value,
      contentType,
      lifetime,
      lease,
      ...outlives,
      condition,
    });
  }

  #unexpired(stored: StoredValue | undefined): StoredValue | undefined {
    return (stored?.expiresMs ?? Number.POSITIVE_INFINITY) > this.#rules.nowMs ? stored : undefined;
  }

  #areSame(one: StoredValue | undefined, other: StoredValue | undefined): boolean {
    const a = this.#unexpired(one);
    const b = this.#unexpired(other);
    if (a === undefined || b === undefined) return a === b;
    const haveSameEnd =
      a.expiresMs === b.expiresMs && a.lease === b.lease && a.outlivesLease === b.outlivesLease;
    return haveSameEnd && a.contentType === b.contentType && equalBytes(a.value, b.value);
  }
}

/** The commit times of the versions whose rows a summary refers to. */
export function timesOf(summary: KeySummary): number[] {
  return [...new Set([summary.latestMicros, ...selectedTimesOf(summary)])];
}

function selectedTimesOf({ bypass, deletion, run }: KeySummary): number[] {
  const times = [bypass?.micros, deletion?.rowMicros, deletion?.micros, run?.firstMicros, run?.lastMicros];
  return times.filter((micros) => micros !== undefined);
}

function changeOf({ micros, kind, action, extent }: ListedVersion): Change {
  return { micros, kind, action, extent };
}

export function isSelected(change: ListedVersion, selection: PlanRules["selection"]): boolean {
  return change.kind !== "expire" && matchesTransaction(change, selection) && matchesType(change, selection);
}

/** The filters on which all changes of a transaction agree. */
export function matchesTransaction(
  change: ListedVersion,
  { sinceMicros = 0, untilMicros, by, action }: PlanRules["selection"],
): boolean {
  return (
    change.micros >= sinceMicros &&
    change.micros <= untilMicros &&
    (by === undefined || change.by === by) &&
    (action === undefined || change.action === action)
  );
}

function matchesType({ kind }: ListedVersion, { type }: UndoSelection): boolean {
  return type === undefined || (kind === "delete") === (type === "delete");
}

/** Whether the range has every key with the common prefix of the transaction's keys. */
function isWithin(key: Uint8Array, extent: Extent, range: KeyRange): boolean {
  if (extent === extents.oneKey) return true;
  if (extent === extents.severalKeyspaces) return false;
  const prefix = key.subarray(0, extent - 1);
  return containsRange(range, { start: prefix, end: prefixEnd(prefix) ?? noBytes });
}
