/**
 * `undo`: fixes the times of the selection by a dry run, and then reverts it.
 * @module
 */
import type { ApiType } from "#proto";
import { afterPart, KvorumError } from "../base/errors.ts";
import type { Call, Range, Time } from "../base/types.ts";
import type { CallOptions, Query } from "../requests/caller.ts";
import { retryPage } from "../requests/pages.ts";
import { callJson, type Space } from "../requests/space.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";
import { fromJson, textOf, utf8Of } from "../values/bytes.ts";
import { KeyPrefix } from "../values/ranges.ts";
import { UndoRun } from "./undo-run.ts";

const listedKeysMax = 1_000;

/** Selects the changes to revert. Each filter that is given must match. `since` or `action` is required. */
export interface UndoOptions extends Call {
  /** The `action` of the writes. */
  readonly action?: string | undefined;
  /** Inclusive. Default: the start of the keyspace's window. */
  readonly since?: Time | undefined;
  /** Inclusive. Default: the start of the call. */
  readonly until?: Time | undefined;
  /** The name of the token that made the changes. */
  readonly by?: string | undefined;
  readonly type?: "put" | "delete" | undefined;
  /** Writes nothing, and returns what would happen. */
  readonly dryRun?: boolean | undefined;
}

/** Why an undo has left a key as it is. The guide to key history explains each. */
export type SkipReason =
  "changed" | "outside" | "linked" | "expired" | "lease" | "partial" | "index" | "duplicate";

/** A key that an undo has left as it is. */
export interface SkippedKey {
  readonly key: string;
  readonly reason: SkipReason;
  /** The value that was not restored, as it was stored, if it is text of at most 256 bytes. */
  readonly value?: string | undefined;
  /**
   * `get(key, { at })` returns the entry that was not restored, or null if the key did not exist. Absent for
   * the definition and the index keys of a collection.
   */
  readonly at?: number | undefined;
}

/**
 * The result of `undo`, in numbers of keys. A record of a collection stands for its list and its index
 * entries.
 */
export interface Undone {
  /** The keys that got their earlier value back. */
  readonly restored: number;
  /** The keys that were deleted, because they did not exist before the changes. */
  readonly deleted: number;
  /** The keys that already had their earlier content. */
  readonly unchanged: number;
  /** The keys that could not be reverted. */
  readonly skipped: number;
  /** The first 1,000 skipped keys. */
  readonly skippedKeys: readonly SkippedKey[];
  /** Labels the undo's own writes, so that another undo can revert them. */
  readonly action: string;
  /** The start of the window, in µs since 1970. Without `since`, earlier changes were not selected. */
  readonly earliest: number;
}

interface Page extends Omit<ApiType<"UndoPage">, "skipped"> {
  readonly skipped: readonly (ApiType<"UndoneKey"> & { readonly result: SkipReason })[];
}

/**
 * @param range - its keys, like those of the result, omit the scope of `space`
 * @param options - the checked options, in which a `Date` has become a string
 */
export async function undo(space: Space, range: Range, options: UndoOptions): Promise<Undone> {
  const { action, since, until, by, type, dryRun, ...call } = options;
  const { caller, scope } = space;
  const { all: isAll, ...bounds }: { readonly all?: true } = range as object;
  const prefix = new KeyPrefix(scope);
  const path = `${space.path}/undo?${prefix.scanQuery(bounds)}`;
  const selection = { all: scope === "" ? isAll : undefined, action, since, until, by, type } as Query;
  const own = `undo-${caller.seams.hex(6)}`;
  let hasBegun = false;
  const runOf = (query: Query, sent: CallOptions): UndoRun<Page> =>
    new UndoRun(async (cursor) => {
      const request = { method: "POST", path, query: { ...selection, ...query, cursor } } as const;
      const page = await retryPage(caller, call, hasBegun, () => callJson<Page>(caller, request, sent));
      hasBegun = true;
      return page;
    });
  const finish = async (run: UndoRun<Page>): Promise<Undone> => {
    const skippedKeys: SkippedKey[] = [];
    let skipped = 0;
    while (!run.isFinished)
      for (const item of (await run.next()).skipped)
        if (skipped++ < listedKeysMax) skippedKeys.push(skippedKeyOf(prefix, item));
    const { restored = 0, deleted = 0, unchanged = 0 } = run.counts;
    return { restored, deleted, unchanged, skipped, earliest: run.earliest, skippedKeys, action: own };
  };
  const preview = runOf({ dry_run: true }, call);
  if (dryRun) return finish(preview);
  OutsideWrites.check(caller);
  // The server needs `since`, so that it can fail if the window passes the action during the run. Without
  // `until`, a first page that is repeated would select later writes, including the undo's own.
  if (since === undefined) await finish(preview);
  else if (until === undefined) await preview.next();
  // A `since` in the future selects nothing.
  if (preview.isFinished && preview.first === undefined) return finish(preview);
  const times = { since: since ?? preview.first, until: until ?? preview.last?.until } as Query;
  const run = runOf(times, { ...call, action: own });
  return finish(run).catch((error: unknown) => {
    // A page that has arrived may have had a lost attempt, which wrote beyond its cursor.
    if (!KvorumError.is(error) || (run.last === undefined && error.outcome !== "unknown")) throw error;
    const progress = run.reverted > 0 ? `reverted at least ${run.reverted}` : "may have reverted";
    const advice = `to continue, repeat the call with until: ${JSON.stringify(times["until"])}`;
    throw afterPart(error, `undo: ${progress} keys under the action ${own}; ${advice}`);
  });
}

function skippedKeyOf(prefix: KeyPrefix, { key, result, value, at }: Page["skipped"][number]): SkippedKey {
  const text = value === undefined ? undefined : utf8Of(fromJson(value));
  return { key: textOf(prefix.ownKey(key)), reason: result, value: text, at };
}
