/**
 * Runs the pages of an undo or of its preview, and adds them up.
 * @module
 */
import type { Selection, UndoneKey, UndoPage } from "../api/types.ts";
import { exactTime } from "./format.ts";
import { isTransient, mayHaveWritten } from "./history-errors.ts";

export type Result = UndoneKey["result"];

/** The keys that a tally keeps for each result. It counts all of them. */
export const samplesMax = 10;
export const skippedMax = 200;
/** The pauses before the repeats of a page that has failed. They add up to about a minute. */
export const pausesMs: readonly number[] = [250, 500, 1_000, 2_000, 4_000, 8_000, 15_000, 15_000, 15_000];

export const skipReasons: Readonly<Partial<Record<Result, string>>> = {
  partial: "It changed during the undo, and other keys of its transaction were reverted.",
  changed:
    "A later change is not selected, and stays. Select it too, or combine the earlier value with the present one.",
  outside: "Its transaction also wrote other keys. Select a prefix that covers them.",
  linked: "It shares a transaction with a skipped key. Resolve that key, and repeat the undo.",
  expired: "The TTL of its earlier value has ended. Write it again if it is still needed.",
  lease: "The lease of its earlier value has ended, or is full. Write it again if it is still needed.",
  index:
    "An undo builds and drops no index. If one is younger than the earlier record, drop it, repeat the undo, and build it again.",
  duplicate:
    "Another record has its earlier value in a unique index. Change that record, and repeat the undo.",
};

export interface Tally {
  readonly counts: UndoPage["counts"];
  readonly samples: readonly UndoneKey[];
  readonly skipped: readonly UndoneKey[];
  /** The commit time of the first selected change. */
  readonly first?: number | undefined;
  /** A shard is near `history_keep_bytes`, so the undo's own writes may shorten the window and stop it. */
  readonly isNearLimit?: boolean;
  /** The keys that were reverted, including those that only a later page will count. */
  readonly written?: number;
  /** A write has had no response, so only the counts of the finished run are exact. */
  readonly hasLostResponse?: boolean;
  /** The lists and index entries of collections, which `counts` omits. */
  readonly indexKeys?: number;
  /** Absent before the first page. */
  readonly last?: Pick<UndoPage, "until" | "resolved" | "cursor">;
}

export const noPages: Tally = { counts: {}, samples: [], skipped: [] };

export interface UndoRequest {
  readonly selection: Selection;
  /** Absent for a preview. */
  readonly run?: {
    /** The action of its writes. With it, a page that is repeated counts the keys of its failed attempt. */
    readonly action: string;
    /** A commit time before all its writes. */
    readonly after: number;
    /** The number of keys in its preview. */
    readonly keys: number;
  };
}

export function withPage(tally: Tally, page: UndoPage): Tally {
  const counts = { ...tally.counts };
  for (const [result, keys] of Object.entries(page.counts)) counts[result] = (counts[result] ?? 0) + keys;
  const { first = tally.first, until, resolved, cursor, written, in_doubt, index_keys } = page;
  return {
    counts,
    samples: firstOfEach([...tally.samples, ...page.samples], samplesMax),
    skipped: firstOfEach([...tally.skipped, ...page.skipped], skippedMax),
    first: first === undefined ? undefined : Math.min(first, tally.first ?? first),
    isNearLimit: tally.isNearLimit === true || page.near_limit,
    written: (tally.written ?? 0) + written,
    hasLostResponse: tally.hasLostResponse === true || in_doubt > 0,
    indexKeys: (tally.indexKeys ?? 0) + index_keys,
    last: { until, resolved, cursor },
  };
}

function firstOfEach(keys: readonly UndoneKey[], most: number): UndoneKey[] {
  const seen = new Map<Result, number>();
  return keys.filter(({ result }) => {
    const before = seen.get(result) ?? 0;
    seen.set(result, before + 1);
    return before < most;
  });
}

export function totalsOf({
  counts,
}: Tally): Record<"restored" | "deleted" | "unchanged" | "writes" | "skipped" | "keys", number> {
  const { restored = 0, deleted = 0, unchanged = 0 } = counts;
  const keys = Object.values(counts).reduce((sum, some) => sum + some, 0);
  const writes = restored + deleted;
  return { restored, deleted, unchanged, writes, skipped: keys - writes - unchanged, keys };
}

/** The keys that a run is known to have reverted, also if it is incomplete. */
export function revertedBy(tally: Tally): number {
  return Math.max(totalsOf(tally).writes, tally.written ?? 0);
}

/**
 * The real run of a preview. Both of its times are fixed, so it selects no change that the preview has not
 * seen (R78).
 * @returns undefined if the preview is incomplete, or would write nothing
 */
export function runOf(selection: Selection, preview: Tally, action: string): UndoRequest | undefined {
  const { first, last } = preview;
  const { writes, keys } = totalsOf(preview);
  if (last?.cursor !== null || first === undefined || writes === 0) return undefined;
  return {
    selection: { ...selection, since: selection.since ?? exactTime(first), until: exactTime(last.until) },
    run: { action, after: last.resolved, keys },
  };
}

export type Progress = { readonly tally: Tally } & (
  | { readonly state: "running" | "stopped" | "done" }
  | { readonly state: "failed"; readonly error: unknown }
);

/**
 * Requests the pages after those of `from`, repeats one that the cluster cannot serve (R139), and reports
 * after each. A stop takes effect between requests, so that every write is counted. The tally of any report
 * can be continued.
 */
export async function runPages(
  from: Tally,
  load: (cursor: string | undefined) => Promise<UndoPage>,
  stop: AbortSignal,
  report: (progress: Progress) => void,
  pause: (ms: number) => Promise<void> = (ms) => new Promise((resume) => setTimeout(resume, ms)),
): Promise<void> {
  for (let tally = from, failures = 0; ;) {
    const cursor = tally.last?.cursor;
    if (cursor === null || stop.aborted)
      return report({ state: cursor === null ? "done" : "stopped", tally });
    report({ state: "running", tally });
    try {
      tally = withPage(tally, await load(cursor));
      failures = 0;
    } catch (error) {
      if (mayHaveWritten(error)) tally = { ...tally, hasLostResponse: true };
      const pauseMs = pausesMs[failures++];
      if (pauseMs === undefined || !isTransient(error)) return report({ state: "failed", tally, error });
      if (!stop.aborted) await pause(pauseMs);
    }
  }
}
