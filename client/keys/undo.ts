/**
 * Runs the pages of `POST /v1/undo`, and adds them up.
 * @module
 */
import { afterPart, KvorumError } from "../base/errors.ts";
import type { Call, Range, Time } from "../base/types.ts";
import type { Query } from "../requests/caller.ts";
import { callJson, type Space } from "../requests/space.ts";
import { OutsideWrites } from "../transactions/outside-writes.ts";
import { type JsonBytes, textOf } from "../values/bytes.ts";
import { KeyPrefix } from "../values/ranges.ts";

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
  | "changed"
  | "outside"
  | "linked"
  | "expired"
  | "lease"
  | "partial"
  | "index"
  | "duplicate";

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
  readonly skippedKeys: readonly { readonly key: string; readonly reason: SkipReason }[];
  /** Labels the undo's own writes, so that another undo can revert them. */
  readonly action: string;
  /** The start of the window, in µs since 1970. Without `since`, earlier changes were not selected. */
  readonly earliest: number;
}

interface Page {
  readonly counts: Readonly<Record<"restored" | "deleted" | "unchanged", number>>;
  readonly skipped: readonly { readonly key: JsonBytes; readonly result: SkipReason }[];
  /** A server of an earlier release sends neither. */
  readonly written?: number;
  readonly in_doubt?: number;
  readonly first?: number;
  readonly until: number;
  readonly earliest: number;
  readonly cursor: string | null;
}

/**
 * @param range - its keys, like those of the result, omit the scope of `space`
 * @param options - the checked options, in which a `Date` has become a string
 */
export async function undo(space: Space, range: Range, options: UndoOptions): Promise<Undone> {
  const { action, since, until, by, type, dryRun, ...call } = options;
  const { all: isAll, ...bounds }: { readonly all?: true } = range as object;
  const path = `${space.path}/undo?${new KeyPrefix(space.scope).scanQuery(bounds)}`;
  const all = space.scope === "" ? isAll : undefined;
  const selection = { all, action, since, until, by, type } as Query;
  const run = new UndoRun(space, path, call);
  if (dryRun) return run.finish({ ...selection, dry_run: true });
  OutsideWrites.check(space.caller);
  if (since !== undefined && until !== undefined) return run.finish(selection);
  const preview = new UndoRun(space, path, call);
  if (since !== undefined) {
    // Without `until`, a first page that is repeated would select later writes, including the undo's own.
    await preview.next({ ...selection, dry_run: true });
    // A `since` in the future selects nothing.
    const isEmpty = preview.first === undefined && preview.last?.cursor === null;
    return isEmpty ? preview.result : run.finish({ ...selection, until: preview.last?.until });
  }
  // The server needs `since`, so that it can fail if the window passes the action during the run.
  const found = await preview.finish({ ...selection, dry_run: true });
  if (preview.first === undefined) return found;
  return run.finish({ ...selection, since: preview.first, until: preview.last?.until });
}

class UndoRun {
  /** The commit time of the first selected change. */
  first: number | undefined;
  last: Page | undefined;
  readonly #space: Space;
  readonly #path: string;
  readonly #call: Call;
  readonly #action: string;
  readonly #sums = { restored: 0, deleted: 0, unchanged: 0, skipped: 0, earliest: 0 };
  readonly #skippedKeys: Undone["skippedKeys"][number][] = [];
  #written = 0;

  constructor(space: Space, path: string, call: Call) {
    this.#space = space;
    this.#path = path;
    this.#call = call;
    this.#action = `undo-${space.caller.seams.hex(6)}`;
  }

  /** With the same action, a page that is repeated counts the keys of its failed attempt. */
  async finish(query: Query): Promise<Undone> {
    try {
      do await this.next(query);
      while (this.last?.cursor !== null);
    } catch (error) {
      throw KvorumError.is(error) && !query["dry_run"] ? this.#withProgress(error, query) : error;
    }
    return this.result;
  }

  /** Requests one page. */
  async next(query: Query): Promise<void> {
    const cursor = this.last?.cursor ?? undefined;
    const request = { method: "POST", path: this.#path, query: { ...query, cursor } } as const;
    this.#add(await callJson<Page>(this.#space.caller, request, { ...this.#call, action: this.#action }));
  }

  get result(): Undone {
    return { ...this.#sums, skippedKeys: this.#skippedKeys, action: this.#action };
  }

  #add(page: Page): void {
    const sums = this.#sums;
    this.last = page;
    this.#written += page.written ?? 0;
    if (page.first !== undefined) this.first = Math.min(this.first ?? page.first, page.first);
    for (const result of ["restored", "deleted", "unchanged"] as const) sums[result] += page.counts[result];
    sums.skipped += page.skipped.length;
    sums.earliest = Math.max(sums.earliest, page.earliest);
    const prefix = new KeyPrefix(this.#space.scope);
    for (const { key, result } of page.skipped.slice(0, listedKeysMax - this.#skippedKeys.length))
      this.#skippedKeys.push({ key: textOf(prefix.ownKey(key)), reason: result });
  }

  #withProgress(cause: KvorumError, query: Query): KvorumError {
    const reverted = Math.max(this.#written, this.#sums.restored + this.#sums.deleted);
    const isInDoubt = cause.outcome === "unknown" || (this.last?.in_doubt ?? 0) > 0;
    if (reverted === 0 && !isInDoubt) return cause;
    const more = isInDoubt ? ", and possibly more," : "";
    const advice = `to continue, repeat the call with until: ${JSON.stringify(query["until"])}`;
    return afterPart(
      cause,
      `undo: reverted ${reverted} keys${more} under the action ${this.#action}; ${advice}`,
    );
  }
}
