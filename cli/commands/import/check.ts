/** The first pass of an import, which reads the whole source and writes nothing to the cluster. @module */
import {
  byteLength,
  checkValueSize,
  type Environment,
  hasCode,
  isExpired,
  type Row,
  type Spool,
} from "#backup";
import type { KeyProgress } from "../../output/key-progress.ts";
import { bytesOf } from "../../output/values.ts";
import { excerpt, type NumberedRow, type Source } from "./source.ts";

const samplesMax = 3;

export interface Checked {
  readonly live: number;
  readonly expired: number;
  /** The first live rows. */
  readonly samples: readonly Row[];
}

/**
 * Validates and counts the rows.
 * @param spool - receives all rows, for `spooledRows`
 * @throws BackupError, and the errors of the source
 */
export async function check(
  { clock, cluster }: Environment,
  { name, unit, rows }: Source,
  progress: KeyProgress,
  spool?: Spool,
): Promise<Checked> {
  const counts = { live: 0, expired: 0 };
  const samples: Row[] = [];
  let largest = { bytes: 0, place: "" };
  progress.start("checked");
  for await (const { number, row } of rows) {
    await spool?.add([{ number, text: JSON.stringify(row) }]);
    progress.advance(1);
    if (isExpired(row, clock)) {
      counts.expired += 1;
      continue;
    }
    counts.live += 1;
    if (samples.length < samplesMax) samples.push(row);
    const bytes = byteLength(row.value);
    if (bytes > largest.bytes)
      largest = { bytes, place: unit === undefined ? `key "${excerpt(row.key)}"` : `${unit} ${number}` };
  }
  if (largest.bytes > 0) await checkValueSize(cluster, largest.bytes, `${name}, ${largest.place}: the value`);
  return { ...counts, samples };
}

export async function* spooledRows(spool: Spool): AsyncIterable<NumberedRow> {
  for await (const lines of spool.lines())
    for (const { number, text } of lines) yield { number, row: JSON.parse(text) };
}

/**
 * Reads one of the keys, so that a dry run notices a wrong URL, token or keyspace.
 * @throws BackupError
 */
export async function checkTarget(
  { cluster }: Environment,
  base: string,
  { samples: [row] }: Checked,
): Promise<void> {
  if (row === undefined) return;
  try {
    await cluster.open().call({ method: "GET", path: `${base}/kv`, query: { key: bytesOf(row.key) } });
  } catch (error) {
    if (!hasCode(error, "not_found")) throw error;
  }
}
