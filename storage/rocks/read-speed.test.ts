import { expect, it } from "vitest";
import { ReadSpeed } from "./read-speed.ts";

/** @returns the waits of the main thread in a thousand reads, of which one in `oneIn` waits */
function mainThreadWaits(speed: ReadSpeed, oneIn: number, bytes = 100, waitMs = 1): number {
  let waits = 0;
  for (let read = 1; read <= 1_000; read++) {
    if (read % oneIn === 0 && speed.isFast) waits += 1;
    speed.noteCall(read % oneIn === 0 ? waitMs : 0.01);
    speed.noteReads(1, bytes);
  }
  return waits;
}

it.each([
  { oneIn: 1, bytes: 100, waitMs: 1, waits: 5 },
  { oneIn: 1, bytes: 2 ** 23, waitMs: 1, waits: 7 },
  { oneIn: 1, bytes: 100, waitMs: 500, waits: 1 },
  { oneIn: 10, bytes: 100, waitMs: 1, waits: 8 },
])("R101: the main thread stops reading if one in $oneIn reads of $bytes bytes takes $waitMs ms", (disk) => {
  const speed = new ReadSpeed();
  expect(mainThreadWaits(speed, disk.oneIn, disk.bytes, disk.waitMs)).toBeLessThanOrEqual(disk.waits);
  expect(speed.isFast).toBe(false);
  mainThreadWaits(speed, 100);
  expect(speed.isFast).toBe(true);
});
