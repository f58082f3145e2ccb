import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { wholeRate } from "#proto";
import { VirtualClock } from "#runtime";
import { partOf } from "./demand-ledger.ts";
import { Limiter, type Rates, renewalsPerSMin } from "./limiter.ts";

function limiterOf(rates: Rates) {
  const clock = new VirtualClock();
  const limiter = new Limiter("t", clock, () => {});
  limiter.setRates(rates);
  const admit = (bytes = 0, isRenewal = false) => limiter.admit(isRenewal, bytes, clock.nowMs());
  /**
   * Starts an endless stream.
   * @returns its bytes so far
   */
  const stream = (chunkBytes: number): (() => number) => {
    let sent = 0;
    const next = (): void => {
      do {
        limiter.charge(0, chunkBytes);
        sent += chunkBytes;
      } while (!limiter.isOverByteRate);
      limiter.pause(next);
    };
    next();
    return () => sent;
  };
  return { clock, limiter, admit, stream };
}

describe("R85: a limiter", () => {
  it("passes a request of any size, and says exactly when the next one passes", async () => {
    const sizes = fc.integer({ min: 1, max: 1_000_000 });
    await fc.assert(
      fc.property(sizes, sizes, (bytesPerS, excess) => {
        const { clock, admit } = limiterOf({ bytesPerS });
        expect(admit(bytesPerS + excess)).toBeUndefined();
        const { retryAfterMs = 0 } = admit() ?? {};
        clock.advance(Math.max(0, retryAfterMs - 2));
        expect(admit()?.code).toBe("rate_limited");
        clock.advance(Math.min(2, retryAfterMs));
        expect(admit()).toBeUndefined();
      }),
      { seed: 1 },
    );
  });

  it("passes renewals of a token that is over its rates, up to their own allowance", () => {
    const { admit } = limiterOf({ requestsPerS: 1, bytesPerS: 10 });
    admit(1_000);
    const outcomes = Array.from({ length: 2 * renewalsPerSMin }, () => admit(0, true));
    expect(outcomes.filter((failure) => failure === undefined)).toHaveLength(renewalsPerSMin);
  });

  it("lets streams and requests take turns, within the byte rate", () => {
    const { clock, admit, stream } = limiterOf({ bytesPerS: 10_000 });
    const streams = [stream(10_000), stream(10_000), stream(10_000)];
    let requestBytes = 0;
    for (let ms = 0; ms < 100_000; ms += 10) {
      if (admit(1_000) === undefined) requestBytes += 1_000;
      clock.advance(10);
    }
    const all = [requestBytes, ...streams.map((sent) => sent())];
    expect(Math.min(...all)).toBeGreaterThan(20_000);
    expect(all.reduce((a, b) => a + b) / 1_000_000).toBeCloseTo(1, 1);
  });

  it("holds streams back, so that a request passes after its Retry-After in whole seconds", () => {
    const { clock, admit, stream } = limiterOf({ bytesPerS: 10_000 });
    for (let i = 0; i < 5; i++) stream(10_000);
    clock.advance(10_000);
    clock.advance(Math.ceil((admit()?.retryAfterMs ?? Number.NaN) / 1_000) * 1_000);
    expect(admit()).toBeUndefined();
  });

  it("resumes streams when the rate is removed", () => {
    const { clock, limiter } = limiterOf({ bytesPerS: 1 });
    let isResumed = false;
    limiter.charge(0, 1_000_000);
    limiter.pause(() => {
      isResumed = true;
    });
    clock.advance(5_000);
    expect(isResumed).toBe(false);
    limiter.setRates({});
    clock.advance(100);
    expect(isResumed).toBe(true);
  });
});

it("R85: the parts of a rate are positive, and add up to it", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.integer({ min: 0, max: wholeRate }), { minLength: 1, maxLength: 30 }),
      (demands) => {
        const parts = demands.map((own) => partOf(own, demands));
        expect(Math.min(...parts)).toBeGreaterThan(0);
        expect(Math.abs(parts.reduce((a, b) => a + b) - wholeRate)).toBeLessThanOrEqual(demands.length);
      },
    ),
    { seed: 1 },
  );
});
