import type { Attribution } from "#proto";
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
  readonly pass: (typeof undoPasses)[number];
  /** The next encoded key of the pass. Undefined at its start. */
  readonly start: Uint8Array | undefined;
  readonly linkedKeys: number;
  readonly linkedBytes: number;
  /** Contains the linked keys, if there are any. */
  readonly linkedRange: KeyRange;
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
}

/** `unchanged`: the key already has the content that the undo would give it. */
export const revertedResults = ["restored", "deleted", "unchanged"] as const;
/** The schema `UndoneKey` explains them. */
export const skippedResults = [
  "changed",
  "outside",
  "linked",
  "expired",
  "lease",
  "partial",
  "index",
  "duplicate",
] as const;
export type UndoResult = (typeof revertedResults)[number] | (typeof skippedResults)[number];

export interface UndoneKey {
  readonly key: Uint8Array;
  readonly result: UndoResult;
  /** The value that the key had before the selected changes, if it had one and that is short. */
  readonly value: Uint8Array | undefined;
}

export type UndoOutcome =
  | {
      readonly kind: "undone";
      /**
       * The keys that this page has dealt with. Over all pages, each selected key comes once. A list or
       * an index entry comes only if it is corrected without its record.
       */
      readonly keys: readonly UndoneKey[];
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
      /** The action of the undo's writes. */
      readonly action: string;
      /** The start of the next page; absent on the last page. */
      readonly rest?: UndoPosition | undefined;
    }
  | Failure;
