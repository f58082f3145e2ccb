import { expect, it } from "vitest";
import { affordableMarginBytes, freeSpaceLevelOf, neededMarginBytes } from "./free-space.ts";

const gib = 2 ** 30;

it.each([
  { name: "above 5 %", totalBytes: gib, freeBytes: 60e6, want: "enough" },
  { name: "below 5 %", totalBytes: gib, freeBytes: 50e6, want: "low" },
  { name: "above 2 GiB on a large disk", totalBytes: 1024 * gib, freeBytes: 2.2e9, want: "enough" },
  { name: "below 2 GiB on a large disk", totalBytes: 1024 * gib, freeBytes: 2e9, want: "low" },
  { name: "below a quarter of that", totalBytes: 1024 * gib, freeBytes: 0.5e9, want: "none" },
])("the free-space level is $want $name (R36)", ({ want, ...space }) => {
  expect(freeSpaceLevelOf(space)).toBe(want);
});

it("stays low with slightly more free space than the threshold", () => {
  const at = (freeBytes: number) => ({ totalBytes: 1024 * gib, freeBytes });
  expect(freeSpaceLevelOf(at(2.1 * gib), "low")).toBe("low");
  expect(freeSpaceLevelOf(at(2.3 * gib), "low")).toBe("enough");
  expect(freeSpaceLevelOf(at(0.51 * gib), "none")).toBe("none");
  expect(freeSpaceLevelOf(at(0.6 * gib), "none")).toBe("low");
});

it.each([
  { name: "a small store on a large disk", tables: 0.25, blobs: 0, buffer: 1, total: 1000, want: 0.25 },
  { name: "small write buffers", tables: 900, blobs: 0, buffer: 0.125, total: 1000, want: 3 },
  { name: "large write buffers", tables: 900, blobs: 0, buffer: 1, total: 1000, want: 10 },
  { name: "some blobs", tables: 800, blobs: 100, buffer: 1, total: 1000, want: 35 },
  { name: "a small disk", tables: 15, blobs: 0, buffer: 1, total: 20, want: 1 },
  { name: "a small disk of blobs", tables: 1, blobs: 12, buffer: 1, total: 20, want: 3 },
])("R36: the margin for $name is $want GiB", ({ tables, blobs, buffer, total, want }) => {
  const store = {
    tableBytes: tables * gib,
    blobBytes: blobs * gib,
    userBlobBytes: blobs * gib,
    writeBufferBytes: buffer * gib,
  };
  expect(neededMarginBytes(store, total * gib)).toBe(want * gib);
});

it("R36: a disk that release 0.9.0 has filled with blobs keeps its margin", () => {
  const store = { tableBytes: gib, blobBytes: 16 * gib, userBlobBytes: 16 * gib, writeBufferBytes: gib };
  const blobBytesMax = affordableMarginBytes({ freeBytes: 3 * gib, totalBytes: 20 * gib });
  expect(neededMarginBytes(store, 20 * gib, { bytesMax: 2.5 * gib, blobBytesMax })).toBe(gib);
});

it("R36: a leader stops at twice the margin, and a follower at the margin", () => {
  const levelAt = (free: number) =>
    freeSpaceLevelOf({ totalBytes: 1000 * gib, freeBytes: free * gib, marginBytes: 10 * gib });
  expect([21, 19, 11, 9].map(levelAt)).toEqual(["enough", "low", "low", "none"]);
});

it("R36: an upgrade changes the level of no disk, even after half of its free space is used", () => {
  for (const totalBytes of [gib, 40 * gib, 1000 * gib, 16_000 * gib]) {
    for (let freeBytes = totalBytes; freeBytes > 1; freeBytes *= 0.9) {
      const marginBytes = affordableMarginBytes({ freeBytes, totalBytes });
      const later = { freeBytes: freeBytes / 2, totalBytes };
      expect(freeSpaceLevelOf({ ...later, marginBytes })).toBe(freeSpaceLevelOf(later));
    }
  }
});
