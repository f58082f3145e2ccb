/**
 * Merges the parts into which a server divides a large listing of changes by time (ADR 47). A page passes
 * only the keys of its part, so the whole listing takes linear time (R138).
 * @module
 */
import { compare } from "../values/bounds.ts";
import { fromJson, type JsonBytes } from "../values/bytes.ts";

/** The first page of a part is short, because most parts may never hold the newest change. */
const firstPageLimit = 10;

/** Tells a server that the caller continues what one request cannot finish. */
export const partsHeaders = { "kvorum-parts": "1" } as const;

interface Change {
  readonly key: JsonBytes;
  readonly time: number;
}

export interface ChangesPage<C> {
  readonly items: readonly C[];
  readonly cursor: string | null;
  readonly parts?: readonly string[];
}

/** What is left of a part. A listing starts as the one part `{}`. */
export interface ChangePart<C> {
  /** The changes that were received and not yet taken, the next one last. Absent before the first page. */
  items?: C[];
  cursor?: string | null;
}

/**
 * Takes the next changes from the parts. It requests pages only until it has one change.
 * @returns at most `limit` changes, and none only at the end of the listing
 */
export async function takeChanges<C extends Change>(
  parts: ChangePart<C>[],
  limit: number,
  read: (cursor: string | undefined, limit: number) => Promise<ChangesPage<C>>,
): Promise<C[]> {
  const taken: C[] = [];
  while (taken.length < limit) {
    let newest: C[] = [];
    // The loop also visits the parts that it adds.
    for (const part of parts) {
      while (!part.items?.length && part.cursor !== null) {
        if (taken.length > 0) return taken;
        const isNew = part.cursor && !part.items;
        const page = await read(part.cursor, isNew ? Math.min(limit, firstPageLimit) : limit);
        part.items = [...page.items].reverse();
        part.cursor = page.cursor;
        for (const cursor of page.parts ?? []) parts.push({ cursor });
      }
      if (part.items && precedes(part.items.at(-1), newest.at(-1))) newest = part.items;
    }
    const change = newest.pop();
    if (change === undefined) break;
    taken.push(change);
  }
  return taken;
}

function precedes(a: Change | undefined, b: Change | undefined): boolean {
  if (a === undefined || b === undefined) return a !== undefined;
  return (b.time - a.time || compare(fromJson(a.key), fromJson(b.key))) < 0;
}
