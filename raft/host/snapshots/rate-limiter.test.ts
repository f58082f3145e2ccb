import * as fc from "fast-check";
import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { noPressure } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { RateLimiter } from "./rate-limiter.ts";

function fixture(snapshotBytesPerS: number, resume = (): void => {}) {
  const clock = new VirtualClock();
  const harm = { lateMs: 0, debtShare: 0 };
  const limits = { snapshotBytesPerS };
  const pressure = () => ({ ...noPressure, debtShare: harm.debtShare });
  const engine = { maintenance: { ...openMemory(new MemoryDisk()).maintenance, pressure } };
  const after = clock.after.bind(clock);
  clock.after = (ms, run) => after(ms + harm.lateMs, run);
  const limiter = new RateLimiter({ clock, engine, limits }, resume);
  const pass = (chunks: number): void => {
    for (let chunk = 0; chunk < chunks; chunk++) {
      limiter.spend(1, 1);
      clock.advance(100);
    }
  };
  return { clock, harm, limits, limiter, pass };
}

it("never exceeds its limit by more than a burst and one chunk, for any delays", async () => {
  const step = fc.record({
    piece: fc.integer({ min: 1, max: 50_000 }),
    lateMs: fc.integer({ min: 0, max: 20 }),
  });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 200 }), (steps) => {
      const limit = 100_000;
      let gone = 0;
      let at = 0;
      const resume = (): void => {
        while (at < steps.length && limiter.mayPass()) {
          const { piece, lateMs } = steps[at] ?? { piece: 0, lateMs: 0 };
          at += 1;
          harm.lateMs = lateMs;
          limiter.spend(piece, 1);
          gone += piece;
          const seconds = (clock.nowMs() - startMs) / 1000;
          expect(gone - piece).toBeLessThanOrEqual(limit * (seconds + 0.02));
        }
      };
      const { clock, harm, limiter } = fixture(limit, resume);
      const startMs = clock.nowMs();
      resume();
      while (clock.step(startMs + 1e9));
      // Every denial is followed by a callback, so all chunks are sent.
      expect(at).toBe(steps.length);
    }),
  );
});

it.each([
  { cause: "the event loop is late", lateMs: 10, debtShare: 0 },
  { cause: "the store has debt", lateMs: 0, debtShare: 0.1 },
])("R13: slows to half of the limit while $cause, and recovers to the limit", ({ lateMs, debtShare }) => {
  const { harm, limiter, pass } = fixture(800);
  pass(10);
  expect([limiter.rate, limiter.isSlowed]).toEqual([800, false]);
  Object.assign(harm, { lateMs, debtShare });
  pass(100);
  expect([limiter.rate, limiter.isSlowed]).toEqual([400, true]);
  Object.assign(harm, { lateMs: 1, debtShare: 0 });
  pass(100);
  expect(limiter.rate).toBe(800);
});

it.each([
  { mibPerS: 32, lateMs: 0, rowBytes: 128, perSecond: 262_144 },
  { mibPerS: 32, lateMs: 10, rowBytes: 128, perSecond: 32_768 },
  { mibPerS: 32, lateMs: 10, rowBytes: 1024, perSecond: 16_384 },
  { mibPerS: 64, lateMs: 10, rowBytes: 128, perSecond: 65_536 },
  { mibPerS: 2, lateMs: 10, rowBytes: 128, perSecond: 8_192 },
])("R13: passes $perSecond rows of $rowBytes bytes a second at $mibPerS MiB/s, $lateMs ms late", (given) => {
  const { clock, harm, limiter, pass } = fixture(given.mibPerS * 2 ** 20);
  harm.lateMs = given.lateMs;
  pass(10);
  let rows = 0;
  for (let ms = 0; ms < 10_000; ms++, clock.advance(1))
    for (; limiter.mayPass(); rows += 100) limiter.spend(100 * given.rowBytes, 100);
  expect(rows / 10 / given.perSecond).toBeCloseTo(1, 1);
});

it("follows a limit that changes", () => {
  const { limits, limiter } = fixture(800);
  limits.snapshotBytesPerS = 8_000;
  expect(limiter.rate).toBe(8_000);
});

it("does not call back after it is stopped", () => {
  let calls = 0;
  const { clock, limiter } = fixture(100, () => calls++);
  limiter.spend(1_000, 1);
  expect(limiter.mayPass()).toBe(false);
  limiter.stop();
  clock.advance(1e6);
  expect(calls).toBe(0);
});
