/**
 * The requests of `history`, and those that finish the purge of one key.
 * @module
 */
import { throwAfterPart } from "../base/errors.ts";
import type { Call, HistoryOptions, Listing } from "../base/types.ts";
import type { Caller, Query } from "../requests/caller.ts";
import { type ChangePart, type ChangesPage, partsHeaders, takeChanges } from "../requests/change-parts.ts";
import type { Deadline } from "../requests/deadline.ts";
import { callPage } from "../requests/pages.ts";
import { listingOf, pageLimit, type ScannedItem } from "../requests/scan.ts";

type Item = ScannedItem & { readonly time: number };

/** @param read - returns null for a change that is skipped */
export function listChanges<E>(
  caller: Caller,
  path: string,
  options: HistoryOptions,
  read: (item: ScannedItem) => Promise<E | null>,
): Listing<E> {
  // The checks have made each `Date` a string.
  const { since, until, by, action, type, order } = options;
  const readPage = (cursor: string | undefined, limit: number): Promise<ChangesPage<Item>> => {
    const query = { since, until, by, action, type, order, cursor, limit } as Query;
    return callPage(caller, { method: "GET", path, query, headers: partsHeaders }, options);
  };
  return listingOf(async function* () {
    const parts: ChangePart<Item>[] = [{}];
    for (let left = options.limit ?? Number.POSITIVE_INFINITY; left > 0;) {
      const items = await takeChanges(parts, Math.min(left, pageLimit), readPage);
      if (items.length === 0) return;
      const entries = (await Promise.all(items.map(read))).filter((entry) => entry !== null);
      left -= entries.length;
      yield* entries;
    }
  });
}

/**
 * Erases the versions of a deleted key that its delete has left (R138).
 * @param path - the range delete of that key
 * @param deadline - started before the delete. It applies only if the call has its own `timeout`.
 */
export async function finishPurge(
  caller: Caller,
  path: string,
  cursor: string | null,
  options: Call,
  deadline: Deadline,
): Promise<void> {
  const call = (): Call => (options.timeout === undefined ? options : deadline.call());
  try {
    for (let page = { cursor }; page.cursor !== null;) {
      const request = { method: "DELETE", path, query: { purge: true, cursor: page.cursor } } as const;
      page = await callPage<typeof page>(caller, request, options, call);
    }
  } catch (error) {
    throwAfterPart(error, "delete: old versions remain; repeat the call");
  }
}
