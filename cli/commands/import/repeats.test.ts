import { Readable } from "node:stream";
import { expect, it } from "vitest";
import { type Environment, realTemporaryFiles } from "#backup";
import { checkRepeats } from "./repeats.ts";
import type { Notes } from "./source.ts";

/** Checks 3,000 distinct long keys and then one more row, with memory for 20 keys. */
async function check(last: { readonly key: string; readonly value: string }) {
  const seen = { logs: [] as string[], opened: 0, closed: 0 };
  const temporary: Environment["temporary"] = {
    location: realTemporaryFiles.location,
    async open() {
      const file = await realTemporaryFiles.open();
      seen.opened += 1;
      const close = async (): Promise<void> => {
        seen.closed += 1;
        await file.close();
      };
      return { append: (text) => file.append(text), chunks: () => file.chunks(), close };
    },
  };
  const notes: Notes = {
    log: (text) => seen.logs.push(text),
    warn: expect.unreachable,
    leaveOut: expect.unreachable,
    cannotImport: expect.unreachable,
    allows: () => false,
  };
  const first = Array.from({ length: 3_000 }, (_, i) => ({ key: keyOf(i + 1), value: "v" }));
  const rows = Readable.from([...first, last].map((row, i) => ({ number: i + 1, row })));
  try {
    for await (const _ of checkRepeats({ name: "f", unit: "line", rows }, { temporary }, notes, 20));
  } finally {
    expect(seen.opened).toBeGreaterThan(0);
    expect(seen.closed).toBe(seen.opened);
  }
  return seen.logs;
}

const keyOf = (number: number): string => `${number}/`.padEnd(2_000, "k");

it("finds a different row with a key that did not fit in memory, and frees its files", async () => {
  await expect(check({ key: keyOf(2_000), value: "other" })).rejects.toThrow(
    /line 3001: .* also in line 2000/,
  );
});

it("accepts an identical one", async () => {
  expect(await check({ key: keyOf(2_000), value: "v" })).toEqual(["1 line has the key of an earlier one"]);
});
