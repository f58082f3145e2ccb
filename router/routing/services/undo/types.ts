import type { Attribution, Extent, SliceStart, UndoResult } from "#proto";
import type { Failure } from "../../core/outcome.ts";
import type { KeyRange } from "../../core/routes/route-map.ts";
import type { Span } from "./spans.ts";

/** The changes to revert. Each field that is given must match. */
export interface UndoSelection {
  /** User keys, not encoded. */
  readonly range: KeyRange;
  /** Inclusive, in µs since 1970. Only a dry run may omit it, for the start of the window. */
  readonly sinceMicros?: number | undefined;
  /** Inclusive. Default: a time after every write that was acknowledged before the first page. */
  readonly untilMicros?: number | undefined;
  readonly by?: string | undefined;
  readonly action?: string | undefined;
  /** A new TTL counts as a put. */
  readonly type?: "put" | "delete" | undefined;
}

export interface UndoIntent extends UndoSelection {
  readonly keyspace: string;
  readonly isDryRun: boolean;
  /** Of the undo's own writes. All pages must have the `action` of the first. */
  readonly attribution?: Attribution | undefined;
  /**
   * Whether the caller may write these keys. A record's list and entries may be outside `range`. Default:
   * all keys.
   */
  readonly mayWrite?: ((range: KeyRange) => boolean) | undefined;
  /** Whether the caller may read a collection's definition. Default: all keys. */
  readonly mayRead?: ((key: Uint8Array) => boolean) | undefined;
  /** The `rest` of the previous page. */
  readonly rest?: UndoPosition | undefined;
  readonly timeoutMs: number;
  /** Default: `pageBudget`. A simulation lowers it, so that short histories fill several pages. */
  readonly budget?: PageBudget | undefined;
}

/** The reading that one page does, however much time it has left. */
export interface PageBudget {
  /** No round starts or continues after this many listings, unless it must have all linked keys. */
  readonly listings: number;
  /** In each listing. */
  readonly versions: number;
}

/**
 * What has ended an unbroken sequence of selected changes: another change; an earlier undo, which has brought
 * back the row before them; or this undo, with its result.
 */
export const runEnds = ["changed", "undone", "restored", "deleted"] as const;
export type RunEnd = (typeof runEnds)[number];

/**
 * The state of `KeyChanges` after some of a key's versions. It names rows by the commit times of their
 * versions, so that it is small, and a client cannot supply a value through it.
 */
export interface KeySummary {
  /** The commit time of the last version that was read. */
  readonly latestMicros: number;
  readonly laterChanges: number;
  readonly firstMicros: number | undefined;
  readonly isLinked: boolean;
  readonly isWrittenByUndo: boolean;
  readonly correction: "restored" | "deleted" | undefined;
  readonly excluded: readonly Span[];
  readonly earlier: readonly Span[];
  readonly bypass: { readonly micros: number; readonly isLatest: boolean } | undefined;
  readonly deletion: { readonly rowMicros: number; readonly micros: number } | undefined;
  readonly run:
    | {
        readonly firstMicros: number;
        readonly lastMicros: number;
        readonly extent: Extent;
        readonly transactions: readonly Span[];
        readonly end: RunEnd | undefined;
      }
    | undefined;
}

/** Where a pass continues: at an encoded key, or within its versions. */
export interface UndoStart extends SliceStart {
  /** Of the key's earlier versions. Absent if none of them is selected. */
  readonly summary?: KeySummary | undefined;
}

/**
 * The passes over the range. A key is *linked* if a selected change of it shares a transaction with another
 * key, or if it is a record of a collection.
 * - `keys` reverts the keys that are not linked, and surveys the others.
 * - `survey` is repeated until it finds no further transaction that must be kept.
 * - `linked` reverts the linked keys.
 * - `derived` corrects the lists and index entries that selected changes have written without their records.
 */
export const undoPasses = ["keys", "survey", "linked", "derived"] as const;

/** All that an undo remembers between pages. Its size is bounded. */
export interface UndoPosition {
  readonly untilMicros: number;
  /** The range was resolved up to this time when the undo began, so its writes have later commit times. */
  readonly resolvedMicros: number;
  /** A window that starts no later has every change since the keyspace was created; 0 if none does. */
  readonly wholeMicros: number;
  readonly pass: (typeof undoPasses)[number];
  /** Undefined at the start of the pass. */
  readonly start: UndoStart | undefined;
  readonly linkedKeys: number;
  readonly linkedBytes: number;
  /** Contains the linked keys, if there are any. */
  readonly linkedRange: KeyRange;
  /** The commit time of the last selected change of a linked key. */
  readonly linkedUntilMicros: number;
  /** The commit times of the transactions that must not be reverted. */
  readonly kept: readonly Span[];
  /** Whether this pass has added to `kept`. */
  readonly hasGrown: boolean;
  readonly surveys: number;
  /** No round of the pass `linked` can have all the linked keys, so each key is written alone. */
  readonly isDivided: boolean;
  /** A record is to be reverted whose selected changes include a transaction with other keys. */
  readonly hasRecords: boolean;
  /** The pass `derived` has work. */
  readonly hasBypassed: boolean;
  /** An earlier page has found a selected change. */
  readonly hasMatch: boolean;
}

export interface UndoneKey {
  readonly key: Uint8Array;
  readonly result: UndoResult;
  /** The value that the key had before the selected changes, if it had one and that is short. */
  readonly value: Uint8Array | undefined;
  /** The last time of that earlier state. Absent for the definition and the index keys of a collection. */
  readonly earlier?: { readonly micros: number; readonly exists: boolean } | undefined;
}

export type UndoOutcome =
  | {
      readonly kind: "undone";
      /**
       * The keys that this page has dealt with. Over all pages, each selected key comes once. A list or
       * an index entry comes only if it is corrected without its record.
       */
      readonly keys: readonly UndoneKey[];
      /** The lists and index entries with a selected change. Over all pages, each is counted once. */
      readonly indexKeys: number;
      /** The keys that this page has reverted. A later page may have some of them in its `keys`. */
      readonly writtenKeys: number;
      /** The keys whose writes have had no response in time. The next page finds out. */
      readonly keysInDoubt: number;
      readonly untilMicros: number;
      readonly resolvedMicros: number;
      /** The first commit time among the selected changes that this page has read, if any. */
      readonly firstMicros: number | undefined;
      /** The first time from which the shards that this page has read have every change (R77). */
      readonly earliestMicros: number;
      /** One of them is near its byte limit, so the undo's writes may shorten its window. */
      readonly isNearLimit: boolean;
      /** Their windows reach back to the creation of the keyspace. */
      readonly isWhole: boolean;
      /** The action of the undo's writes. */
      readonly action: string;
      /** The start of the next page; absent on the last page. */
      readonly rest?: UndoPosition | undefined;
    }
  | Failure;
