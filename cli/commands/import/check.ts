/** The first pass of an import, which reads the whole source and writes nothing to the cluster. @module */
import { byteLength, checkValueSize, type Environment, isExpired, type Row, type Spool } from "#backup";
import type { KeyProgress } from "../../output/key-progress.ts";
import { excerpt, type NumberedRow, placeOf, type Source } from "./source.ts";

const samplesMax = 3;

export interface Checked {
  readonly live: number;
  readonly expired: number;
  /** The first live rows. */
  readonly samples: readonly Row[];
}

/**
 * Validates and counts the rows.
 * @param onLive - receives each row that has not expired
 * @throws BackupError, and the errors of the source
 */
export async function check(
  { clock, cluster }: Environment,
  source: Source,
  progress: KeyProgress,
  onLive: (row: NumberedRow) => Promise<void>,
): Promise<Checked> {
  const counts = { live: 0, expired: 0 };
  const samples: Row[] = [];
  let largest = { bytes: 0, name: "" };
  progress.start("checked");
  for await (const numbered of source.rows) {
    const { number, row } = numbered;
    progress.advance(1);
    if (isExpired(row, clock)) {
      counts.expired += 1;
      continue;
    }
    counts.live += 1;
    await onLive(numbered);
    if (samples.length < samplesMax) samples.push(row);
    const bytes = byteLength(row.value);
    if (bytes > largest.bytes)
      largest = { bytes, name: `${placeOf(source, number)}: the value of the key "${excerpt(row.key)}"` };
  }
  if (largest.bytes > 0) await checkValueSize(cluster, largest.bytes, largest.name);
  return { ...counts, samples };
}

/** Keeps a row for `spooledRows`. */
export function spoolRow(spool: Spool, numbered: NumberedRow): Promise<void> {
  return spool.add([{ number: numbered.number, text: JSON.stringify(numbered) }]);
}

export async function* spooledRows(spool: Spool): AsyncIterable<NumberedRow> {
  for await (const lines of spool.lines()) for (const { text } of lines) yield JSON.parse(text);
}
