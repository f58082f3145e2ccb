import { describe, expect, it } from "vitest";
import { ReadSpreader } from "./read-spreader.ts";

/** A leader with two followers, which gets a read every millisecond. */
function fixture() {
  const saturated = new Set<string>();
  const spreader = new ReadSpreader<string>((node) => saturated.has(node));
  let nowMs = 0;
  const second = (): Record<string, number> => {
    const shares: Record<string, number> = { leader: 0, a: 0, b: 0 };
    for (let read = 0; read < 1_000; read++, nowMs++)
      shares[spreader.diverts("leader", nowMs) ? spreader.choose("leader", ["a", "b"], nowMs) : "leader"]! +=
        0.001;
    return shares;
  };
  const run = (seconds: number) => Array.from({ length: seconds }, second).at(-1)!;
  return { saturated, run, diverts: () => spreader.diverts("leader", nowMs) };
}

describe("followers take a saturated leader's excess reads (R125)", () => {
  it("but none while the leader has room, or while they have none", () => {
    const { saturated, run } = fixture();
    expect(run(5)["leader"]).toBeCloseTo(1);
    for (const node of ["leader", "a", "b"]) saturated.add(node);
    expect(run(20)["leader"]).toBeCloseTo(1);
  });

  it("gradually, up to nine tenths, and return them afterwards", () => {
    const { saturated, run, diverts } = fixture();
    saturated.add("leader");
    expect(run(1)["leader"]).toBeGreaterThan(0.9);
    expect(run(20)).toEqual({
      leader: expect.closeTo(0.1),
      a: expect.closeTo(0.45),
      b: expect.closeTo(0.45),
    });
    saturated.clear();
    expect(run(20)["leader"]).toBeCloseTo(1);
    expect(diverts()).toBe(false);
  });

  it("and the shares settle although the signal is a second old", () => {
    const { saturated, run } = fixture();
    // Each node can serve 45 % of the reads, and b has other work for two thirds of that.
    const room: Record<string, number> = { leader: 0.45, a: 0.45, b: 0.15 };
    const excesses = Array.from({ length: 90 }, () => {
      const shares = Object.entries(run(1));
      saturated.clear();
      for (const [node, share] of shares) if (share > room[node]!) saturated.add(node);
      return Math.max(...shares.map(([node, share]) => share - room[node]!));
    });
    expect(Math.max(...excesses.slice(30))).toBeLessThan(0.08);
  });
});
