import { createHash } from "node:crypto";
import { constants, gunzipSync, gzipSync } from "node:zlib";
import { expect, it } from "vitest";
import { gzipInThreadPool } from "./gzip.ts";

const randomText = (seed: number, bytes: number) =>
  createHash("shake128", { outputLength: bytes }).update(`${seed}`).digest("base64");
const sizeWith = (strategy: number, bytes: Buffer) => gzipSync(bytes, { level: 1, strategy }).length;

function linesOf(count: number, valueAt: (n: number) => string) {
  const rows = Array.from({ length: count }, (_, n) => ({ key: `k/${n}`, value: valueAt(n) }));
  return rows.map((row) => `${JSON.stringify(row)}\n`).join("");
}

const random = linesOf(128, (n) => randomText(n, 8_192));

it("codes random values without a search for matches", async () => {
  const bytes = Buffer.from(random);
  const compressed = await gzipInThreadPool(bytes);
  expect(gunzipSync(compressed).equals(bytes)).toBe(true);
  expect(compressed.length).toBe(sizeWith(constants.Z_HUFFMAN_ONLY, bytes));
  expect(compressed.length).toBeLessThan(1.01 * sizeWith(constants.Z_DEFAULT_STRATEGY, bytes));
});

it.each([
  ["text", linesOf(30_000, (n) => `the name of user ${n}`)],
  ["a repeated random value", linesOf(128, () => randomText(0, 8_192))],
  ["text after random values", random + linesOf(10_000, (n) => `the name of user ${n}`)],
])("finds the matches in %s", async (_, text) => {
  const bytes = Buffer.from(text);
  const compressed = await gzipInThreadPool(bytes);
  expect(gunzipSync(compressed).equals(bytes)).toBe(true);
  expect(compressed.length).toBeLessThan(0.95 * sizeWith(constants.Z_HUFFMAN_ONLY, bytes));
});
