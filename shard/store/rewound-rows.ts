import { bodyOfRow, concatBytes, encodedKeyOf, revisionOfRow } from "#proto";
import { type Family, type Range, type Rows, readEach, type ScanOptions } from "#storage";
import type { LogReader } from "./log-reader.ts";
import { absentRow } from "./past-rows.ts";
import type { RowSource } from "./ranges.ts";
import { decodeVersion } from "./versions.ts";

/** The blocks that one request loads, apart from those for the first row of each scan (R13). */
const seeksMax = 512;

/**
 * The user rows at a commit time, for one request. It takes the rows that the keyed versions give, and
 * reverts the logged puts after that time, newest first (R142).
 */
export class RewoundRows implements RowSource {
  readonly #keyed: RowSource;
  readonly #log: LogReader;
  readonly #micros: number;

  constructor(keyed: RowSource, log: LogReader, micros: number) {
    this.#keyed = keyed;
    this.#log = log;
    this.#micros = micros;
  }

  get(family: Family, row: Uint8Array): Uint8Array | undefined {
    const value = this.#keyed.get(family, row);
    return value && this.#rewind(row, value);
  }

  scan(range: Range, options: ScanOptions): Rows {
    const { maxBytes = Number.POSITIVE_INFINITY } = options;
    const page = this.#keyed.scan(range, options);
    const rows: Uint8Array[] = [];
    let bytes = 0;
    const positions = Array.from({ length: page.rows.length / 2 }, (_, index) => 2 * index);
    readEach(positions, (at) => {
      if (at > 0 && (bytes >= maxBytes || this.#log.seeks >= seeksMax)) return;
      const row = page.rows[at] as Uint8Array;
      const value = this.#rewind(row, page.rows[at + 1] as Uint8Array);
      rows.push(row, value);
      bytes += row.length + value.length;
    });
    return { rows, finished: page.finished && rows.length === page.rows.length };
  }

  #rewind(row: Uint8Array, latest: Uint8Array): Uint8Array {
    let value = latest;
    this.#log.follow(encodedKeyOf(row), revisionOfRow(latest), this.#micros, (record) => {
      const { previous = absentRow, bodyDigest } = decodeVersion(record.value);
      // A renewal has kept the body of the row that it replaced.
      value = bodyDigest === undefined ? previous : concatBytes(previous, bodyOfRow(value));
      return value;
    });
    return value;
  }
}
