import { expect, it } from "vitest";
import { ByteWriter } from "../codec/byte-writer.ts";
import { ProtocolError } from "../codec/msgpack.ts";
import { encodeValueRow, rowWithoutValue, type StoredValue } from "../keys/value-row.ts";
import { appendReadRejection } from "./kv.ts";
import {
  appendScanPage,
  decodeScanRequest,
  encodeScanRequest,
  type RawPage,
  readScanResponse,
  type ScanRequest,
  type ScanResponse,
} from "./scan.ts";

const none = new Uint8Array(0);
const key = Uint8Array.of(0, 1, 97);
const whole: ScanRequest = {
  shard: 7,
  version: 2,
  keyspace: 1,
  consistency: "linearizable",
  minRevision: 0,
  timeoutMs: 5_000,
  start: key,
  end: none,
  reverse: false,
  limit: 100,
  maxBytes: 1_000,
  strict: false,
  keysOnly: true,
};

it.each<ScanRequest>([
  whole,
  { ...whole, consistency: "stale", maxStalenessMs: 5, reverse: true, strict: true },
  { ...whole, keys: { start: key, end: none, slots: 256 } },
])("a scan request round-trips", (request) => {
  expect(decodeScanRequest(encodeScanRequest(request))).toEqual(request);
});

const stored: StoredValue = { revision: 5, contentType: "text/plain", value: Uint8Array.of(1, 2) };
const expiring: StoredValue = { ...stored, expiresMs: 9 };

it.each<{ name: string; page: Partial<RawPage>; want: object }>([
  { name: "an empty one", page: {}, want: { rows: [] } },
  {
    name: "with rows",
    page: { rows: [key, encodeValueRow(stored), Uint8Array.of(255), encodeValueRow(expiring)] },
    want: {
      rows: [
        { key, stored },
        { key: Uint8Array.of(255), stored: expiring },
      ],
    },
  },
  {
    name: "with more to come",
    page: { rest: key, upTo: none, stalenessMs: 3.2 },
    want: { rows: [], rest: key, upTo: none, stalenessMs: 4 },
  },
])("a page round-trips: $name", ({ page, want }) => {
  const raw = { clockMicros: 8, stalenessMs: undefined, rows: [], rest: undefined, upTo: undefined, ...page };
  const bytes = written((to) => appendScanPage(to, raw));
  expect(read(bytes)).toEqual({ clockMicros: 8, result: { kind: "page", ...want } });
  for (let length = 0; length < 14; length++)
    expect(() => read(bytes.subarray(0, length)), `${length} bytes`).toThrow(ProtocolError);
});

it("a rejection has the same format as for any read", () => {
  const rejected: ScanResponse = { clockMicros: 3, result: { kind: "not_leader", leader: 2 } };
  expect(read(written((to) => appendReadRejection(to, rejected as never)))).toEqual(rejected);
});

it("a row without its value keeps its metadata", () => {
  for (const one of [stored, expiring])
    expect(rowWithoutValue(encodeValueRow(one))).toEqual(encodeValueRow({ ...one, value: none }));
});

function written(append: (to: ByteWriter) => void): Uint8Array {
  const to = new ByteWriter();
  append(to);
  return new Uint8Array(to.take());
}

/** Reads a response from the middle of a message. */
function read(bytes: Uint8Array): ScanResponse {
  const message = Uint8Array.of(9, 9, ...bytes, 9);
  return readScanResponse(message, 2, 2 + bytes.length);
}
