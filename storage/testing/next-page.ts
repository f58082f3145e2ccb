import type { CursorPage, RangeCursor } from "../contract/engine.ts";

/** @returns undefined after the last page */
export function nextPage(
  cursor: RangeCursor,
  limit: number,
  maxBytes: number,
): Promise<CursorPage | undefined> {
  return new Promise((resolve, reject) =>
    cursor.next(limit, maxBytes, (page) => {
      if (page instanceof Error) reject(page);
      else resolve(page === "end" ? undefined : page);
    }),
  );
}
