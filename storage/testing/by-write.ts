import { keyAfter, noBytes } from "#proto";
import type { Engine, EraseDone, Range } from "../contract/engine.ts";
import { lastKeyOf, PackedRows } from "../rows/packed-rows.ts";

/** `Engine.erase` for an engine without a thread: a scan, and an ordinary write. */
export function eraseByWrite(engine: Engine, range: Range, limit: number, done: EraseDone): void {
  const { family } = range;
  const { rows, finished } = engine.scan(range, { limit });
  const keys = PackedRows.of({ family, rows: rows.map((field, at) => (at % 2 === 0 ? field : noBytes)) });
  const batch = engine.batch();
  for (let row = 0; row < keys.size; row++) batch.delete(family, keys.key(row));
  const rest = finished ? undefined : { ...range, start: keyAfter(lastKeyOf(keys)) };
  const sampledBytes = rows.reduce((sum, { length }) => sum + length, 0);
  engine.write(batch, { sync: false }, (error) => done(error ?? { keys, rest, sampledBytes }));
}

/** `Engine.ingest` for such an engine. */
export function ingestByWrite(engine: Engine, ...[page, options, done]: Parameters<Engine["ingest"]>): void {
  const { family, rows } = page;
  const batch = engine.batch();
  for (let at = 0; at < rows.length; at += 2) batch.put(family, rows[at] ?? noBytes, rows[at + 1] ?? noBytes);
  engine.write(batch, options, done);
}
