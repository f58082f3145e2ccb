import fc from "fast-check";
import { expect, it } from "vitest";
import { noBytes } from "#proto";
import { SizeSamples } from "./size-samples.ts";

const keyOf = (number: number): Uint8Array => Buffer.from(`key/${number}`);

it.each([200, 4_200, 9_000, 20_000, 40_000])(
  "estimates the size of rows of %i bytes within 10 percent",
  (bytes) => {
    const samples = new SizeSamples();
    const rows = 40_000;
    for (let i = 0; i < rows; i++) samples.change("data", keyOf(i), bytes);
    const estimate = samples.estimate("data", noBytes, undefined);
    expect(Math.abs(estimate.keys / rows - 1)).toBeLessThan(0.1);
    expect(estimate.bytes).toBe(estimate.keys * bytes);
  },
);

it("samples few rows of 4 KiB, and does not rewrite a sample whose size is unchanged", () => {
  const samples = new SizeSamples();
  const stored = (): number =>
    Array.from({ length: 8_000 }).filter((_, i) => samples.change("data", keyOf(i), 4_200) === "put").length;
  expect(stored()).toBeLessThan(1_200);
  expect(stored()).toBe(0);
});

it("stored and in-memory samples depend only on the current rows, not on their earlier sizes", () => {
  const sizes = fc.constantFrom(undefined, 10, 4_095, 4_096, 8_192, 20_000, 32_768, 10 ** 6);
  const estimateOf = (rows: ReadonlyMap<number, number | undefined>) => {
    const fresh = new SizeSamples();
    for (const [key, bytes] of rows) fresh.change("data", keyOf(key), bytes);
    return fresh.estimate("data", noBytes, undefined);
  };
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(100), sizes), { minLength: 300 }), (changes) => {
      const samples = new SizeSamples();
      const stored = new Map<number, number | undefined>();
      for (const [key, bytes] of changes) {
        const change = samples.change("data", keyOf(key), bytes);
        if (change !== "none") stored.set(key, change === "put" ? bytes : undefined);
      }
      const wanted = estimateOf(new Map(changes));
      expect(samples.estimate("data", noBytes, undefined)).toEqual(wanted);
      expect(estimateOf(stored)).toEqual(wanted);
    }),
  );
});
