import { expect, it } from "vitest";
import { noBytes } from "#proto";
import { VirtualClock } from "#runtime";
import { type Batch, OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { ReplicaHasher } from "./hasher.ts";

type Changes = readonly (readonly [key: string, value?: string])[];

function add(batch: Batch, changes: Changes): Batch {
  for (const [key, value] of changes)
    if (value === undefined) batch.delete("data", Buffer.from(key));
    else batch.put("data", Buffer.from(key), Buffer.from(value));
  return batch;
}

/** Hashes at a mark that follows `stored` and `applied`. Each read of the engine takes 1 ms. */
function hash(stored: Changes, applied: Changes = [], later: Changes = [], pageRows = 1_000) {
  const clock = new VirtualClock();
  const engine = openMemory(new MemoryDisk());
  const open = engine.cursor.bind(engine);
  const found = { digests: undefined as unknown, reads: 0, tookMs: 0 };
  engine.cursor = (ranges) => {
    const cursor = open(ranges);
    return {
      close: () => cursor.close(),
      next: (_rows, bytes, done) => {
        found.reads += 1;
        clock.after(1, () => cursor.next(pageRows, bytes, done));
      },
    };
  };
  engine.write(add(engine.batch(), stored), { sync: false }, () => {});
  const tx = new OverlayBatch(engine);
  add(tx, applied);
  const ranges = [{ kind: "keys", range: { family: "data", start: noBytes } }] as const;
  const done = (digests: unknown) => Object.assign(found, { digests, tookMs: clock.nowMs() });
  new ReplicaHasher(
    { check: "", group: 1, index: 1, version: 1, ranges, tx },
    { engine, clock, isUrgent: () => false, done },
  );
  add(tx, later);
  engine.write(tx.batch, { sync: false }, () => {});
  clock.advance(60_000);
  return found;
}

const rows: Changes = Array.from({ length: 3_000 }, (_, i) => [`k${i}`, `v${i}`]);

it("R106: the hash is that of the rows at the mark, in any division into turns and pages", () => {
  const { digests } = hash(rows);
  expect(digests).toMatchObject([{ rows: 3_000 }]);
  const divided = hash(
    [...rows.slice(9), ["gone", "v"]],
    [...rows.slice(0, 9), ["gone"]],
    [["k1"], ["z", "v"]],
    77,
  );
  expect(divided.digests).toEqual(digests);
  expect(hash([["ab", "c"]]).digests).not.toEqual(hash([["a", "bc"]]).digests);
});

it("R106: a background check works for less than 5 % of its time", () => {
  const { reads, tookMs } = hash(rows);
  expect(reads / tookMs).toBeLessThan(0.05);
});
