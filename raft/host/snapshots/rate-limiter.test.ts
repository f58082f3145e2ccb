import fc from "fast-check";
import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { RateLimiter } from "./rate-limiter.ts";

it("never exceeds its limit by more than a burst and one chunk, for any delays", () => {
  const step = fc.record({
    piece: fc.integer({ min: 1, max: 50_000 }),
    laterMs: fc.integer({ min: 0, max: 20 }),
  });
  fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 200 }), (steps) => {
      const limit = 100_000;
      const clock = new VirtualClock();
      const startMs = clock.nowMs();
      let gone = 0;
      let at = 0;
      const resume = (): void => {
        while (at < steps.length && limiter.maySend()) {
          const { piece, laterMs } = steps[at] ?? { piece: 0, laterMs: 0 };
          at += 1;
          limiter.spend(piece);
          limiter.acknowledged(laterMs);
          gone += piece;
          const seconds = (clock.nowMs() - startMs) / 1000;
          expect(gone - piece).toBeLessThanOrEqual(limit * (seconds + 0.02));
        }
      };
      const limiter = new RateLimiter(clock, () => limit, resume);
      resume();
      while (clock.step(startMs + 1e9));
      // Every denial is followed by a callback, so all chunks are sent.
      expect(at).toBe(steps.length);
    }),
  );
});

it("slows to half of the limit while chunks queue, and recovers to the limit", () => {
  const limiter = new RateLimiter(
    new VirtualClock(),
    () => 800,
    () => {},
  );
  for (let i = 0; i < 100; i++) limiter.acknowledged(6);
  expect(limiter.rate).toBe(400);
  for (let i = 0; i < 100; i++) limiter.acknowledged(5);
  expect(limiter.rate).toBe(800);
  limiter.acknowledged(6);
  expect(limiter.rate).toBeLessThan(800);
});

it("follows a limit that changes", () => {
  let limit = 800;
  const limiter = new RateLimiter(
    new VirtualClock(),
    () => limit,
    () => {},
  );
  const before = limiter.rate;
  limit = 8_000;
  expect(limiter.rate).toBe(10 * before);
});

it("does not call back after it is stopped", () => {
  const clock = new VirtualClock();
  let calls = 0;
  const limiter = new RateLimiter(
    clock,
    () => 100,
    () => calls++,
  );
  limiter.spend(1_000);
  expect(limiter.maySend()).toBe(false);
  limiter.stop();
  clock.advance(1e6);
  expect(calls).toBe(0);
});
