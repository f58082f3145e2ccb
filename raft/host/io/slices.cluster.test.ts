import { describe, expect, it, vi } from "vitest";
import { VirtualClock } from "#runtime";
import { type Engine, noFetches } from "#storage";
import { installMarkerRow } from "../snapshots/rows.ts";
import { type HostHarness, withLeaders } from "../testing/harness.ts";
import { inSlices } from "./slices.ts";

it.each([
  { workMs: 0, restMs: 1 },
  { workMs: 8, restMs: 24 },
])(
  "after $workMs ms of work the next slice comes $restMs ms later, until nothing is left (R13)",
  ({ workMs, restMs }) => {
    const clock = new VirtualClock();
    const startMs = clock.nowMs();
    const begunMs: number[] = [];
    inSlices(
      {
        clock,
        writer: { holdsBackground: false },
        engine: { fetches: noFetches },
        failStop: { guarded: (run) => run() },
      },
      () => () => {
        begunMs.push(clock.nowMs() - startMs);
        clock.advance(workMs);
        return begunMs.length < 3;
      },
    );
    clock.advance(1_000);
    const roundMs = workMs + restMs;
    expect(begunMs).toEqual([0, roundMs, 2 * roundMs]);
  },
);

describe("a deletion slice never rescans the rows of earlier slices (R13)", () => {
  const rows = 20;

  function filled(): { h: HostHarness; follower: number } {
    const h = withLeaders({ limits: { compactLogBytes: 1_000, compactCapBytes: 2_000, sliceRows: 2 } });
    for (let i = 0; i < rows; i++) h.put(1, `v${i}`);
    h.run(1_000);
    return { h, follower: h.leaderOf(1) === 1 ? 2 : 1 };
  }

  function expectScansToAdvance(engine: Engine, work: () => void): void {
    const scan = vi.spyOn(engine, "scan");
    work();
    const starts = scan.mock.calls
      .filter(([{ family }, { limit }]) => family === "data" && limit === 2)
      .map(([{ start }]) => Buffer.from(start).toString("hex"));
    expect(starts.length).toBeGreaterThanOrEqual(rows / 2 - 1);
    expect(starts).toEqual([...new Set(starts)].sort());
  }

  it("when a replica is removed", () => {
    const { h, follower } = filled();
    expectScansToAdvance(h.engines.get(follower) as Engine, () => {
      const done = vi.fn();
      h.host(follower).destroy(1, done);
      h.until("destroyed", () => done.mock.calls.length > 0);
    });
  });

  it("when a snapshot replaces its rows", () => {
    const { h, follower } = filled();
    h.crash(follower, "all");
    for (let i = 0; i < 40; i++) h.put(1, "x".repeat(80));
    h.boot(follower);
    const engine = h.engines.get(follower) as Engine;
    expectScansToAdvance(engine, () => {
      h.until("the install marker", () => engine.get("meta", installMarkerRow(1)) !== undefined);
      h.until("installed", () => engine.get("meta", installMarkerRow(1)) === undefined);
    });
  });
});

it("R13: a hundred removed replicas share one sequence of slices, and all are deleted", () => {
  const h = withLeaders({ nodes: 1, groups: 100, limits: { sliceRows: 2 } }, [1]);
  const write = vi.spyOn(h.engines.get(1) as Engine, "write");
  const done = vi.fn();
  for (let group = 1; group <= 100; group++) h.host(1).destroy(group, done);
  h.run(10);
  expect(write.mock.calls.length).toBeLessThan(20);
  h.until("all are deleted", () => done.mock.calls.length === 100);
});
