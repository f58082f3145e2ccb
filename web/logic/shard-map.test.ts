import { describe, expect, it } from "vitest";
import type { Operation } from "../api/types.ts";
import { appendHistory, levelOf, loadsOf, peakOf } from "./heat.ts";
import {
  cellsOf,
  columnsOf,
  fromShardMap,
  movesOf,
  spanAround,
  spanIncluding,
  worstHealth,
} from "./shard-map.ts";

const total = 10_000;
const each = <T>(of: (i: number) => T): T[] => Array.from({ length: total }, (_, i) => of(i));
const startOf = (i: number): string => (i === 0 ? "" : i.toString(16).padStart(4, "0"));
const shards = fromShardMap({
  nodes: ["n1", "n2", "n3"],
  ids: each((i) => i + 1),
  starts: each(startOf),
  health: each((i) => (i === 7_777 ? "under_replicated" : "healthy")),
  replicas: each(() => [0, 1, 2]),
  states: each((i) => (i === 7_777 ? "Lfm" : "Lff")),
  bytes: each(() => 0),
  reads: each(() => 0),
  writes: each(() => 0),
});

describe("a map of 10,000 shards", () => {
  const columns = columnsOf({ from: 0, to: total }, 317.5);
  const groups = columns.map(({ from, to }) => shards.slice(from, to));

  it("has each shard in exactly one of a bounded number of columns", () => {
    expect(columns).toHaveLength(317);
    expect(groups.flat().map(({ id }) => id)).toEqual(each((i) => i + 1));
    expect(columnsOf({ from: 5, to: 7 }, 300)).toEqual([
      { from: 5, to: 6 },
      { from: 6, to: 7 },
    ]);
  });

  it("keeps one missing replica and one move visible", () => {
    const running = [
      { kind: "move_replica", shard: 12, from: "n2", to: "n4" },
      { kind: "transfer_leader", shard: 5_000, from: "n1", to: "n2" },
    ] as Operation[];
    const conditions = groups.flatMap((group) =>
      [...cellsOf(group, movesOf(running))].flatMap(([node, { condition }]) =>
        condition ? `${node} ${condition}` : [],
      ),
    );
    expect(conditions).toEqual(["n2 moving", "n4 moving", "n3 missing"]);
    expect(groups.filter((group) => worstHealth(group) !== "healthy")).toHaveLength(1);
  });

  it("keeps one hot shard visible, at its full rate", () => {
    const [row] = appendHistory([], {
      interval_ms: 1,
      bounds: [startOf(42), startOf(43)],
      samples: [{ at_ms: 1, ranges: [[0, 1, 900, 100]] }],
    });
    const peaks = columns.map((column) => peakOf(loadsOf(row!, shards, "requests"), column));
    expect(peaks.filter((peak) => peak > 0)).toEqual([1_000]);
  });

  it("zooms and scrolls within its ends", () => {
    expect(spanAround(2, 100, total)).toEqual({ from: 0, to: 100 });
    expect(spanAround(9_999, 1, total)).toEqual({ from: 9_992, to: total });
    expect(spanAround(0, 1, 3)).toEqual({ from: 0, to: 3 });
    expect([9, 15, 20].map((index) => spanIncluding({ from: 10, to: 20 }, index).from)).toEqual([9, 10, 11]);
  });
});

describe("the heat map", () => {
  const rowOf = (start: string, end: string) => ({ atMs: 0, ranges: [{ start, end, reads: 5, writes: 2 }] });
  const now = ["", "10", "20", "30"].map((start) => ({ start }));

  it("shows old load on the shards that hold its keys now", () => {
    expect([...loadsOf(rowOf("10", "30"), now, "reads")]).toEqual([0, 5, 5, 0]);
    expect([...loadsOf(rowOf("14", "18"), now, "writes")]).toEqual([0, 2, 0, 0]);
    expect([...loadsOf(rowOf("20", ""), now, "requests")]).toEqual([0, 0, 7, 7]);
  });

  it("distinguishes any load from none", () => {
    expect([0, 0.1, 1e6].map((load) => levelOf(load, 1e6, 7))).toEqual([0, 1, 7]);
  });

  it("forgets samples after 15 minutes", () => {
    const rows = appendHistory([rowOf("", "")], {
      interval_ms: 1,
      bounds: [],
      samples: [{ at_ms: 900_000, ranges: [] }],
    });
    expect(rows.map(({ atMs }) => atMs)).toEqual([900_000]);
  });
});
