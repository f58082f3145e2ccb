import { createHash } from "node:crypto";
import { keyAfter } from "#proto";
import type { Batch, Engine, Range } from "#storage";

/** Where user rows are read: the engine, or the rows at a cut. */
export type RowSource = Pick<Engine, "get" | "scan">;

/** Where a command reads and writes: the turn's batch, or the `NeededRows` of a dry run. */
export type RowBatch = RowSource & Pick<Batch, "put" | "delete">;

/** Returns a source that reports the bytes of the values that it reads, and `seekBytes` for each scan. */
export function metered(source: RowSource, seekBytes: number, onRead: (bytes: number) => void): RowSource {
  return {
    get(family, row) {
      const value = source.get(family, row);
      onRead(value?.length ?? 0);
      return value;
    },
    scan(range, options) {
      const page = source.scan(range, options);
      onRead(page.rows.reduce((sum, { length }, at) => (at % 2 === 1 ? sum + length : sum), seekBytes));
      return page;
    },
  };
}

const pageRows = 1024;
const pageBytes = 1 << 20;

/** The rows that are fetched together before their size is known. */
const itemsAheadMin = 8;

/**
 * The items after `missedAt` whose rows will probably fit into a response, for a read-ahead (R101).
 * @param bytes - the size of the rows before `missedAt`
 */
export function itemsAhead<T>(
  items: readonly T[],
  missedAt: number,
  bytes: number,
  maxBytes: number,
): readonly T[] {
  const fitting = missedAt === 0 ? itemsAheadMin : Math.ceil((missedAt * maxBytes) / bytes);
  return items.slice(missedAt + 1, fitting + 1);
}

/** Yields every row of `range` in order. It reads page by page, so it is not a snapshot. */
export function* allRows(
  engine: Pick<Engine, "scan">,
  range: Range,
): Generator<readonly [row: Uint8Array, value: Uint8Array]> {
  let rest = range;
  for (;;) {
    const { rows, finished } = engine.scan(rest, { limit: pageRows, maxBytes: pageBytes });
    for (let i = 0; i < rows.length; i += 2) yield [rows[i] as Uint8Array, rows[i + 1] as Uint8Array];
    const last = rows.at(-2);
    if (finished || last === undefined) return;
    rest = { ...rest, start: keyAfter(last) };
  }
}

/** Hashes the keys and values of all rows of `ranges`, to compare replicas (R38). */
export function hashRows(engine: Engine, ranges: readonly Range[]): string {
  const hash = createHash("sha256");
  for (const range of ranges) {
    // The lengths separate adjacent fields.
    for (const [row, value] of allRows(engine, range))
      hash.update(`${row.length} ${value.length} `).update(row).update(value);
  }
  return hash.digest("hex");
}
