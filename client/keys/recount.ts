/** What a recount needs of a page of `GET /v1/history`. */
export interface RecordedPage {
  readonly items: readonly { readonly time: number }[];
  readonly cursor: string | null;
  readonly earliest: number;
  readonly complete?: true;
}

/**
 * Counts the deletes of a range delete in the key history, which also has those of lost responses (R138). The
 * client and the command share it.
 * @param tookMs - no delete precedes another by more, so a window that starts earlier has them all
 * @returns -1 if the history may have dropped some of them
 */
export async function recount(
  tookMs: number,
  readPage: (cursor: string | undefined) => Promise<RecordedPage>,
): Promise<number> {
  let recorded = 0;
  let latest = 0;
  let earliest = -Infinity;
  let page: RecordedPage | undefined;
  do {
    page = await readPage(page?.cursor ?? undefined);
    recorded += page.items.length;
    latest = Math.max(latest, ...page.items.map(({ time }) => time));
    if (!page.complete) earliest = Math.max(earliest, page.earliest);
  } while (page.cursor);
  return earliest < latest - tookMs * 1_000 ? recorded : -1;
}
