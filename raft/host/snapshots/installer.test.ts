import * as fc from "fast-check";
import { expect, it } from "vitest";
import { encode } from "#proto";
import { changesOf, PackedRows } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { snapshotFields } from "../log/rows.ts";
import { installer } from "./installer.ts";
import { installMarkerRow, stagingRow } from "./rows.ts";
import { decodeMarker, encodeMarker } from "./wire.ts";

type Rows = readonly (readonly [key: number, value: number])[];

const conf = { voters: [1], outgoing: [], learners: [], learnersNext: [], autoLeave: false };
const meta = { index: 9, term: 6, conf };
const range = (start: number, end: number) =>
  ({ family: "data", start: Uint8Array.of(start), end: Uint8Array.of(end) }) as const;
const sorted = (rows: Rows) => [...new Map(rows)].sort(([a], [b]) => a - b);

/**
 * The old state has the keys from 5 to 24, and the snapshot those from 10 to 39. From 35 they are ingested.
 */
function install(stored: Rows, chunks: readonly Rows[], sliceRows: number, restartAfter = 0) {
  const engine = openMemory(new MemoryDisk());
  const batch = engine.batch();
  for (const [key, value] of stored) batch.put("data", Uint8Array.of(key), Uint8Array.of(value));
  for (const [at, rows] of chunks.entries())
    batch.put(
      "meta",
      stagingRow(1, at),
      PackedRows.of({ family: "data", rows: rows.flat().map((n) => Uint8Array.of(n)) }).block,
    );
  const ranges = { ranges: [range(5, 25), range(10, 40)], ingested: [range(35, 40)] };
  batch.put(
    "meta",
    installMarkerRow(1),
    encodeMarker({ chunks: chunks.length, checksum: 0, term: 6, meta, ...ranges }),
  );
  engine.write(batch, { sync: true }, () => {});
  let changes = 0;
  const begin = () =>
    installer(engine, 1, sliceRows, (slice) => {
      changes += changesOf(slice).families.filter((family) => family === "data").length;
      engine.write(slice, { sync: false }, () => {});
    });
  for (let next = begin(), slices = 1; next()(); slices++) if (slices === restartAfter) next = begin();
  return { changes, fields: engine.scan(range(0, 99), { limit: 99 }).rows.map(([byte]) => byte) };
}

it("R4: an install leaves exactly the snapshot's rows in its ranges, in whichever order they were sent", async () => {
  const rows = (min: number, max: number) =>
    fc.array(fc.tuple(fc.integer({ min, max }), fc.nat(1)), { size: "medium", maxLength: 30 });
  const chunks = fc.array(fc.oneof(rows(10, 39), rows(10, 39).map(sorted)), { maxLength: 3 });
  await fc.assert(
    fc.property(
      rows(0, 45),
      chunks,
      fc.integer({ min: 1, max: 9 }),
      fc.nat(20),
      (stored, sent, sliceRows, restartAfter) => {
        const kept = stored.filter(([key]) => key < 5 || key >= 35);
        expect(install(stored, sent, sliceRows, restartAfter).fields).toEqual(
          sorted([...kept, ...sent.flat()]).flat(),
        );
      },
    ),
    { seed: 1, numRuns: 300 },
  );
});

it("an install writes only the rows that differ", () => {
  const stored = Array.from({ length: 15 }, (_, at) => [10 + at, 0] as const);
  expect(install(stored, [stored.slice(1, 7), [[17, 1], ...stored.slice(8), [30, 0]]], 4).changes).toBe(3);
});

it("R11: a marker of data format 3 has no ingested ranges", () => {
  expect(decodeMarker(encode([2, 0, 6, snapshotFields(meta), [], null]))).toMatchObject({
    chunks: 2,
    ingested: [],
  });
});
