import { expect, it } from "vitest";
import { StorageError } from "../contract/errors.ts";
import type { RowSource } from "./reading-engine.ts";
import { salvageRange } from "./salvage-range.ts";

/** Fails the scans that reach `bad`, as RocksDB does for a damaged value. */
function sourceOf(keys: readonly string[], bad: string): RowSource {
  return {
    get: () => undefined,
    scan: ({ start, end = Buffer.of(255) }, { limit }) => {
      const inRange = (key: Buffer) => key.compare(start) >= 0 && key.compare(end) < 0;
      const page = keys
        .map((key) => Buffer.from(key))
        .filter(inRange)
        .slice(0, limit);
      if (page.some((key) => `${key}` === bad)) throw new StorageError("read_failed", "a bad block");
      return { rows: page.flatMap((key) => [key, key]), finished: page.length < limit };
    },
  };
}

it.each(["c", `c${"x".repeat(100)}`])("R118: a gap ends at the next key, however long: %#", (stem) => {
  const range = { family: "data", start: Buffer.from("a"), end: Buffer.from("z") } as const;
  const parts = [...salvageRange(sourceOf(["b", `${stem}1`, `${stem}2`, "d"], `${stem}1`), [], range)];
  const found = parts.flatMap((part) =>
    "gap" in part ? "gap" : part.rows.filter((_, at) => at % 2 === 0).map(String),
  );
  expect(found).toEqual(["b", "gap", `${stem}2`, "d"]);
});
