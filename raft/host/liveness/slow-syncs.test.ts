import { describe, expect, it } from "vitest";
import { SlowSyncs } from "./slow-syncs.ts";

describe("a disk compared with its peers (R39)", () => {
  const after = (samples: number, ownMs: number, othersMs: readonly number[]): SlowSyncs => {
    const syncs = new SlowSyncs(100);
    for (let i = 0; i < samples; i++) syncs.sample(ownMs, othersMs);
    return syncs;
  };

  it.each([
    { name: "much slower than both others", ownMs: 500, othersMs: [2, 3], slow: true },
    { name: "slow, and one other too", ownMs: 500, othersMs: [2, 500], slow: true },
    { name: "all equally slow", ownMs: 500, othersMs: [480, 510], slow: false },
    { name: "most of five slow", ownMs: 500, othersMs: [2, 400, 450, 500], slow: false },
    { name: "ten times slower, but below the threshold", ownMs: 20, othersMs: [2, 2], slow: false },
    { name: "no peers to compare with", ownMs: 500, othersMs: [], slow: false },
  ])("$name: slow is $slow", ({ ownMs, othersMs, slow }) => {
    expect(after(10, ownMs, othersMs).slow).toBe(slow);
  });

  it("changes state only after consecutive samples", () => {
    const syncs = after(2, 500, [2, 2]);
    expect(syncs.slow).toBe(false);
    syncs.sample(2, [2, 2]);
    for (let i = 0; i < 3; i++) syncs.sample(500, [2, 2]);
    expect(syncs.slow).toBe(true);
    for (let i = 0; i < 29; i++) syncs.sample(2, [2, 2]);
    expect(syncs.slow).toBe(true);
    syncs.sample(500, [2, 2]);
    for (let i = 0; i < 30; i++) syncs.sample(2, [2, 2]);
    expect(syncs.slow).toBe(false);
  });
});

it("does not blame the disk for a stalled event loop (R39)", () => {
  const syncs = new SlowSyncs(100);
  for (let sample = 0; sample < 5; sample++) syncs.sample(350, [1, 1], 200);
  expect(syncs.slow).toBe(false);
  for (let sample = 0; sample < 5; sample++) syncs.sample(900, [1, 1], 200);
  expect(syncs.slow).toBe(true);
});
