import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { noBytes } from "#proto";
import { SizeSamples } from "./size-samples.ts";

const keyOf = (number: number): Uint8Array => Buffer.from(`key/${number}`);

it.each([200, 4_200, 9_000, 20_000, 40_000])(
  "estimates the size of rows of %i bytes within 10 percent",
  (bytes) => {
    const samples = new SizeSamples(() => {});
    const rows = 40_000;
    for (let i = 0; i < rows; i++) samples.change("data", keyOf(i), bytes);
    const estimate = samples.estimate("data", noBytes, undefined);
    expect(Math.abs(estimate.keys / rows - 1)).toBeLessThan(0.1);
    expect(estimate.bytes).toBe(estimate.keys * bytes);
  },
);

it("samples few rows of 4 KiB, and does not rewrite a sample whose size is unchanged", () => {
  let saved = 0;
  const samples = new SizeSamples(() => saved++);
  const savedByWriting = (): number => {
    saved = 0;
    for (let i = 0; i < 8_000; i++) samples.change("data", keyOf(i), 4_200);
    return saved;
  };
  expect(savedByWriting()).toBeLessThan(1_200);
  expect(savedByWriting()).toBe(0);
});

it("at the full rate, stored and in-memory samples depend only on the current rows, not on their earlier sizes", async () => {
  const sizes = fc.constantFrom(undefined, 10, 4_095, 4_096, 8_192, 20_000, 32_768, 10 ** 6);
  const estimateOf = (rows: ReadonlyMap<number, number | undefined>) => {
    const fresh = new SizeSamples(() => {});
    for (const [key, bytes] of rows) fresh.change("data", keyOf(key), bytes);
    return fresh.estimate("data", noBytes, undefined);
  };
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(100), sizes), { minLength: 300 }), (changes) => {
      const stored = new Map<number, number | undefined>();
      const samples = new SizeSamples((_, key, sample) =>
        stored.set(Number(`${key}`.slice(4)), sample?.bytes),
      );
      for (const [key, bytes] of changes) samples.change("data", keyOf(key), bytes);
      const wanted = estimateOf(new Map(changes));
      expect(samples.estimate("data", noBytes, undefined)).toEqual(wanted);
      expect(estimateOf(stored)).toEqual(wanted);
    }),
  );
});

describe("beyond their budget (R102)", () => {
  const limitBytes = 128 * 1024;
  const rows = 400_000;

  function fixture() {
    const samples = new SizeSamples(() => {}, { bytesMin: limitBytes, bytesMax: limitBytes });
    const keyAt = (keyspace: number, row: number, key = Buffer.alloc(8)): Buffer => {
      key.writeUInt32BE(keyspace);
      key.writeUInt32BE(row, 4);
      return key;
    };
    return {
      /** @returns the largest heap of the samples meanwhile */
      write(keyspace: number, from: number, to: number, bytes: number | undefined): number {
        const key = Buffer.alloc(8);
        let heapBytes = 0;
        for (let row = from; row < to; row++) {
          samples.change("data", keyAt(keyspace, row, key), bytes);
          if (row % 64 === 0) samples.thin(1);
          heapBytes = Math.max(heapBytes, samples.heapBytes);
        }
        return heapBytes;
      },
      /** The estimated rows of a range, as a share of its numbers. */
      share: (keyspace: number, from: number, to: number): number =>
        samples.estimate("data", keyAt(keyspace, from), keyAt(keyspace, to)).keys / (to - from),
    };
  }
  const expectWithin = (share: number, error: number): void =>
    expect(Math.abs(share - 1)).toBeLessThan(error);

  it.each([
    [144, rows],
    [100_000, rows / 10],
  ])("the samples of rows of %i bytes stay bounded, and estimate each half", (bytes, count) => {
    const { write, share } = fixture();
    expect(write(1, 0, count, bytes)).toBeLessThan(1.25 * limitBytes);
    expectWithin(share(1, 0, count / 2), 0.15);
    expectWithin(share(1, count / 2, count), 0.15);
  });

  it("a small keyspace keeps all its samples, whether it is older or newer than a large one", () => {
    const alone = fixture();
    const beside = fixture();
    for (const { write } of [alone, beside]) write(1, 0, 3000, 144);
    beside.write(2, 0, rows, 144);
    for (const { write } of [alone, beside]) write(3, 0, 3000, 144);
    for (const keyspace of [1, 3])
      expect(beside.share(keyspace, 0, 3000)).toBe(alone.share(keyspace, 0, 3000));
  });

  it("many small keyspaces leave a large one enough samples", () => {
    const { write, share } = fixture();
    for (let keyspace = 2; keyspace < 500; keyspace++) write(keyspace, 0, 200, 144);
    expect(write(1, 0, rows, 144)).toBeLessThan(1.25 * limitBytes);
    for (let from = 0; from < rows; from += rows / 4) expectWithin(share(1, from, from + rows / 4), 0.2);
  });

  it("after the data shrinks, the remaining rows are estimated, and written rows have the full rate", () => {
    const fresh = fixture();
    const shrunk = fixture();
    shrunk.write(1, 0, rows, 144);
    shrunk.write(1, 30_000, rows, undefined);
    expect(shrunk.share(1, 30_000, rows)).toBe(0);
    expectWithin(shrunk.share(1, 0, 30_000), 0.25);
    for (const { write } of [fresh, shrunk]) write(1, 0, 30_000, 144);
    expect(shrunk.share(1, 0, 30_000)).toBe(fresh.share(1, 0, 30_000));
  });
});
