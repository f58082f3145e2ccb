import { plural, TextError } from "#runtime";
import type { NumberedRow, Source } from "./source.ts";

/** Counts the keys that an import cannot copy, and rejects those that `--skip` does not name. */
export class Omissions {
  readonly #skipped: readonly string[];
  readonly #rejected = new Map<string, { count: number; readonly first: string | undefined }>();

  constructor(skipped: readonly string[]) {
    this.#skipped = skipped;
  }

  /** @param key - as a message shows it */
  add(kind: string, count: number, key: string | undefined): void {
    if (this.#skipped.includes(kind)) return;
    const known = this.#rejected.getOrInsert(kind, { count: 0, first: key });
    known.count += count;
  }

  /**
   * Passes the rows on, and fails at their end, so that the error names every kind.
   * @param failsAtOnce - the rows are written as they are read
   * @throws TextError
   */
  async *checked({ name, rows }: Source, failsAtOnce: boolean): AsyncIterable<NumberedRow> {
    for await (const row of rows) {
      if (failsAtOnce && this.#rejected.size > 0) break;
      yield row;
    }
    if (this.#rejected.size === 0) return;
    const kinds = [...this.#rejected].sort(([a], [b]) => (a < b ? -1 : 1));
    const total = kinds.reduce((sum, [, { count }]) => sum + count, 0);
    const counts = kinds.map(
      ([kind, { count, first }]) => `${kind}: ${count}${first === undefined ? "" : `, first "${first}"`}`,
    );
    const flag = `--skip ${[...this.#skipped, ...kinds.map(([kind]) => kind)].join(",")}`;
    throw new TextError(
      name,
      undefined,
      `${plural(total, "key")} cannot be imported (${counts.join("; ")}): to import the others, pass ${flag}`,
    );
  }
}
