// @module-tag slow
import { describe, expect, it } from "vitest";
import { SplitFuzz } from "../testing/split-fuzz.ts";

const only = process.env["SEED"];
const count = Number(process.env["SEEDS"] ?? 1);
const seeds = only === undefined ? Array.from({ length: count }, (_, i) => i + 1) : [Number(only)];

describe("shards that split while nodes crash, replicas move and clients retry (R5, R6, R22, R23, R34)", () => {
  it.each(seeds)("tile, agree, and neither lose nor repeat a write: SEED=%i", (seed) => {
    const report = new SplitFuzz(seed).run(300);
    expect(report.splits).toBeGreaterThan(0);
  });
});
