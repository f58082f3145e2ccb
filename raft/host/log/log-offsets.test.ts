import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { LogOffsets } from "./log-offsets.ts";

it("R103: offsets stay within 64 KiB among tiny and large entries, truncations and compactions", () => {
  const random = seededRandom(1);
  const offsets = new LogOffsets(0, 0, 0);
  const ends = [0];
  let start = 0;
  for (let step = 0; step < 3_000; step++) {
    if (random.chance(0.01)) ends.length = Math.max(start + 1, ends.length - random.below(20));
    const bytes = random.chance(0.05) ? 2 ** 20 : 50;
    offsets.append(ends.length, bytes);
    ends.push(ends.at(-1)! + bytes);
    const index = start + random.below(ends.length - start);
    expect(Math.abs(offsets.offsetOf(index) - ends[index]!)).toBeLessThan(64 * 1024);
    if (!random.chance(0.01)) continue;
    offsets.compact(index);
    start = index;
    expect(Math.abs(offsets.bytes - (ends.at(-1)! - ends[start]!))).toBeLessThan(64 * 1024);
  }
});
