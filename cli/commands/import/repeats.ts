import { isExpired, type Timers } from "#backup";
import { plural } from "#runtime";
import { bytesOf } from "../../output/values.ts";
import { excerpt, type Notes, type NumberedRow, placeOf, type Source } from "./source.ts";

/** Limits of the set of keys that detects repeats. Keys beyond them are not remembered. */
const seenKeysMax = 250_000;
const seenBytesMax = 16 * 2 ** 20;

/** Marks each row that replaces an earlier row of the source, and warns of them at the end. */
export async function* markRepeats(source: Source, clock: Timers, notes: Notes): AsyncIterable<NumberedRow> {
  const { unit, rows } = source;
  const seen = new Set<string>();
  let seenBytes = 0;
  let hasForgotten = false;
  let first: NumberedRow | undefined;
  let repeats = 0;
  for await (const numbered of rows) {
    if (isExpired(numbered.row, clock)) {
      yield numbered;
      continue;
    }
    const key = Buffer.from(bytesOf(numbered.row.key)).toString("latin1");
    if (seen.has(key)) {
      first ??= numbered;
      repeats += 1;
      yield { ...numbered, isRepeat: true };
      continue;
    }
    if (seen.size < seenKeysMax && seenBytes < seenBytesMax) {
      seen.add(key);
      seenBytes += key.length;
    } else hasForgotten = true;
    yield numbered;
  }
  // A scan of Redis may return a key twice, which loses nothing.
  if (first === undefined || unit === undefined) return;
  const count = `${hasForgotten ? "at least " : ""}${plural(repeats, unit)}`;
  notes.warn(
    `${placeOf(source, first.number)}: the key "${excerpt(first.row.key)}" is repeated; the last ${unit} of a key stays, which replaces ${count} in all`,
  );
}
