// @module-tag slow
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterEach, expect, it, vi } from "vitest";
import { VirtualClock } from "#runtime";
import { realTemporaryFiles } from "../stores/real-files.ts";
import { RowSummary } from "./saved-keyspace.ts";
import { SortedRows } from "./sorted-rows.ts";

afterEach(() => void vi.unstubAllEnvs());

it("keeps the last row of each key, in byte order, through runs of several levels", async () => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-sort-"));
  vi.stubEnv("TMPDIR", folder);
  // In UTF-16 the last two of the texts have the opposite order.
  const keys = [
    "a",
    "a b",
    "a\n",
    "a!",
    'a"',
    "ab",
    "a}",
    "a~",
    "a~0",
    "\uffff",
    "\u{10000}",
    { base64: "/w==" },
  ];
  const bytes = (key: (typeof keys)[number]) => (typeof key === "string" ? Buffer.from(key) : Buffer.of(255));
  const names = ["k", "k-1", "k_"];
  const change = fc.tuple(fc.constantFrom(...names), fc.constantFrom(...keys), fc.boolean());
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 60, size: "max" }), async (changes) => {
      const sorter = new SortedRows(realTemporaryFiles, { runLength: 400, runsMax: 3 });
      for (const [revision, [name, key, isPut]] of changes.entries()) {
        sorter.set(name, key, isPut ? { key, value: "x y\n", revision } : undefined);
        await sorter.spill();
      }
      const expected = names.flatMap((name) =>
        keys
          .toSorted((a, b) => Buffer.compare(bytes(a), bytes(b)))
          .flatMap((key) => {
            const revision = changes.findLastIndex((one) => one[0] === name && one[1] === key);
            return changes[revision]?.[2] === true ? [{ name, key, value: "x y\n", revision }] : [];
          }),
      );
      for (let pass = 0; pass < 2; pass++) {
        const found: object[] = [];
        for await (const { keyspace: name, rows } of sorter.rows())
          found.push(...rows.map((row) => ({ name, ...row })));
        expect(found).toEqual(expected);
      }
      const summary = new RowSummary(new VirtualClock());
      await sorter.summarize(() => summary);
      expect([summary.keys, summary.largest.bytes]).toEqual([expected.length, expected.length > 0 ? 4 : 0]);
      expect(readdirSync(folder)).toEqual([]);
      await sorter.close();
    }),
    { numRuns: 15 },
  );
  rmSync(folder, { recursive: true });
});
