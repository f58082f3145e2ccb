import { latin1Of } from "#proto";
import { type CachePeersApi, SharedCache } from "#router/routing";
import type { Random } from "#runtime";

const cacheLimits = { entriesMax: 16_384, bytesMax: 16_777_216 } as const;
/** The cursors that a process keeps of one scan, so that the client can retry a page. */
const cursorsPerScanMax = 4;
/** Clients parse a cursor as a number, some as a double. */
const cursorBound = 2 ** 48;

export interface Position {
  readonly database: number;
  /** The first key of the next page. */
  readonly start: Uint8Array;
  /** The first cursor of the scan, which identifies it. */
  readonly scan: number;
}

/**
 * Maps `SCAN` cursors, which must be numbers, to scan positions, which are keys. Cursors are random, so that
 * no two processes issue the same, and any process can continue a scan (R135).
 */
export class Cursors {
  readonly #random: Pick<Random, "below">;
  /** Holds a position for each cursor, and a list of cursors for each scan. */
  readonly #cache: SharedCache;

  constructor(random: Pick<Random, "below">, peers: CachePeersApi) {
    this.#random = random;
    this.#cache = new SharedCache("redis-cursors", cacheLimits, peers);
  }

  /** @param done - receives undefined if no process that responds has the cursor */
  find(owner: string, cursor: number, done: (position: Position | undefined) => void): void {
    const name = String(cursor);
    const finish = (): void => {
      const text = this.#cache.get(owner, name);
      done(text === undefined ? undefined : positionIn(text));
    };
    if (this.#cache.get(owner, name) === undefined) this.#cache.load(owner, name, finish);
    else finish();
  }

  /**
   * @param from - the cursor of the page that ends before `start`, 0 for the first one
   * @returns the cursor of the next page
   */
  add(owner: string, from: number, next: Omit<Position, "scan"> & { readonly scan?: number }): number {
    const cursor = 1 + this.#random.below(cursorBound - 1);
    const { database, start, scan = cursor } = next;
    const listName = `scan ${scan}`;
    const earlier = this.#cache.get(owner, listName)?.split(" ") ?? [];
    const names = [...earlier.filter((name) => name !== String(from)), String(from), String(cursor)];
    for (const name of names.slice(0, -cursorsPerScanMax)) this.#cache.delete(owner, name);
    this.#cache.set(owner, listName, names.slice(-cursorsPerScanMax).join(" "));
    this.#cache.set(owner, String(cursor), `${database} ${scan} ${latin1Of(start)}`);
    return cursor;
  }
}

function positionIn(text: string): Position {
  const [database = "", scan = ""] = text.split(" ", 2);
  const start = Buffer.from(text.slice(database.length + scan.length + 2), "latin1");
  return { database: Number(database), scan: Number(scan), start };
}
