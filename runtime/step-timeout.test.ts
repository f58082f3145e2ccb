import { expect, it } from "vitest";
import { type StepLimits, StepTimeout } from "./step-timeout.ts";
import { VirtualClock } from "./virtual-clock.ts";

class Fixture {
  readonly clock = new VirtualClock();
  readonly timeout: StepTimeout;

  constructor(limits: Partial<StepLimits> = {}) {
    this.timeout = new StepTimeout(this.clock, { name: "the step", firstMs: 100, ...limits });
  }

  /** Runs an attempt of a step that needs `neededMs`. @returns its limit */
  attempt(neededMs: number, leftMs?: number): number {
    const { limitMs, end } = this.timeout.begin(leftMs);
    this.clock.advance(Math.min(neededMs, limitMs));
    end(neededMs <= limitMs);
    return limitMs;
  }
}

it("R144: each attempt that runs out of time lengthens the limit, until the step fits", () => {
  const fixture = new Fixture();
  expect([800, 800, 800, 800].map((ms) => fixture.attempt(ms))).toEqual([100, 300, 900, 900]);
});

it("R144: no limit exceeds the caller's deadline or the step's maximum", () => {
  const fixture = new Fixture({ maxMs: 500 });
  expect([1_000, 250, 1_000, 1_000].map((leftMs) => fixture.attempt(2_000, leftMs))).toEqual([
    100, 250, 500, 500,
  ]);
});

it("restores the first limit after a quick success, as after a lost message", () => {
  const fixture = new Fixture();
  expect([Number.POSITIVE_INFINITY, 5, 5].map((ms) => fixture.attempt(ms))).toEqual([100, 300, 100]);
});

it("keeps the limit after a failure that is no timeout", () => {
  const { clock, timeout } = new Fixture();
  const attempt = timeout.begin();
  clock.advance(10);
  expect(attempt.end(false)).toBe(false);
  expect(timeout.begin().limitMs).toBe(100);
  expect(timeout.explain("it failed")).toBe("it failed");
});

it("lengthens the limit once for attempts that run side by side", () => {
  const { clock, timeout } = new Fixture();
  const attempts = [timeout.begin(), timeout.begin()];
  clock.advance(100);
  for (const attempt of attempts) attempt.end(false);
  expect(timeout.begin().limitMs).toBe(300);
});

it("R144: names the limit that has run out, until the step succeeds", () => {
  const fixture = new Fixture();
  fixture.attempt(800);
  fixture.attempt(800);
  expect(fixture.timeout.explain("it failed")).toBe("it failed (the step exceeded its limit of 300 ms)");
  fixture.attempt(800);
  expect(fixture.timeout.explain("it failed")).toBe("it failed");
});
