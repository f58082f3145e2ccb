import { expect, it } from "vitest";
import {
  concatBytes,
  dataKey,
  encodeValueRow,
  latin1Of,
  noBytes,
  type ScanRequest,
  slotBoundary,
} from "#proto";
import { type Engine, OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { bytes } from "../testing/commit-steps.ts";
import { testDescriptor } from "../testing/replica-fixture.ts";
import { readCountPage } from "./count-page.ts";
import { PastRows, savedRow } from "./past-rows.ts";
import { sliceKeys } from "./slice-keys.ts";
import { undoRows } from "./undo.ts";

const whole = { ...testDescriptor, keyspace: 1, start: noBytes, end: noBytes };
const rowOf = (size: number): Uint8Array =>
  encodeValueRow({ revision: 1, contentType: "", value: Buffer.alloc(size) });

/** An engine that adds up what its scans return. */
function metered(fill: (batch: ReturnType<Engine["batch"]>) => void) {
  const engine = openMemory(new MemoryDisk());
  const batch = engine.batch();
  fill(batch);
  engine.write(batch, { sync: false }, () => {});
  const read = { rows: 0, bytes: 0 };
  const scan = engine.scan.bind(engine);
  engine.scan = (range, options) => {
    const page = scan(range, options);
    read.rows += page.rows.length / 2;
    for (const { length } of page.rows) read.bytes += length;
    return page;
  };
  return { engine, read };
}

it("R13: a slice reads few of the large values that precede its keys in their slots", () => {
  const slots = Array.from({ length: 24 }, (_, i) => slotBoundary(3 * i));
  const wanted = slots.map((slot) => concatBytes(slot, bytes("user")));
  const large = rowOf(2 ** 19);
  const { engine, read } = metered((batch) => {
    for (const slot of slots) batch.put("data", dataKey(1, concatBytes(slot, bytes("blob"))), large);
    for (const key of wanted) batch.put("data", dataKey(1, key), rowOf(1));
  });
  const inSlots = { start: bytes("u"), end: bytes("v") };
  const found: Uint8Array[] = [];
  for (let start: Uint8Array | undefined = noBytes; start !== undefined;) {
    read.bytes = 0;
    const slice = { span: { start, end: noBytes }, inSlots, limit: 192 };
    const { keys, rest } = sliceKeys(new OverlayBatch(engine), whole, slice, 0);
    expect(read.bytes).toBeLessThan(2 * 2 ** 20);
    found.push(...keys);
    start = rest;
  }
  expect(found.map(latin1Of)).toEqual(wanted.map(latin1Of));
});

it("R13: a count of the past reads a bounded number of rows, although its keys have changed often", () => {
  const keys = Array.from({ length: 400 }, (_, i) => bytes(`k${1_000 + i}`));
  const row = rowOf(1);
  const { engine, read } = metered((batch) => {
    for (const key of keys) {
      batch.put("data", dataKey(1, key), row);
      for (let micros = 1; micros <= 32; micros++)
        batch.put("meta", savedRow(undoRows.tag, 1, key, micros), row);
    }
  });
  let count = 0;
  for (let start: Uint8Array | undefined = noBytes; start !== undefined;) {
    read.rows = 0;
    const request = { keyspace: 1, start, end: noBytes, limit: 2_000 } as ScanRequest;
    const { rows, upTo } = readCountPage(new PastRows(engine, undoRows, 1, 1), request, whole, 0);
    expect(read.rows).toBeLessThan(5_000);
    count += rows.length / 2;
    start = upTo;
  }
  expect(count).toBe(keys.length);
});
