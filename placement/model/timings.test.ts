import { describe, expect, it } from "vitest";
import { checkOperations } from "../operators/progress.ts";
import { estimateOperation, estimateWork } from "../schedulers/estimates.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import type { Model } from "./model.ts";
import { TimingTracker } from "./timings.ts";

const megabyte = 1e6;
const move = { from: 3, to: 2, bytes: 100 * megabyte };
const row = operationOf({ kind: "repair", steps: [{ kind: "caughtUp", replicas: [12] }], move });
const work = { ...move, action: "move" } as const;

/** A copy that starts at second 0. The result takes a report of the shard's leader, and returns the model. */
function copying(isInherited = false): (second: number, megabytes?: number, at?: number) => Model {
  const tracker = new TimingTracker();
  if (!isInherited) tracker.update(modelOf(3, []));
  const report = (second: number, megabytes?: number, at = 0): Model => {
    const nowMs = second * 1000;
    const operations = [{ ...row, at, stepStartedMicros: 1e12 - nowMs * 1000 }];
    const model = { ...modelOf(3, [{ id: 1, on: [1, 2, 3] }], { operations }), nowMs };
    Object.assign(model.nodes.get(1)!, { reported: { lastSeenMs: nowMs, absent: new Set() } });
    Object.assign(model.shards.get(1)!.lead!, { peers: [], copiedBytes: megabytes && megabytes * megabyte });
    return { ...model, timings: tracker.update(model) };
  };
  report(0);
  return report;
}

describe("the estimate of a copy", () => {
  it("is assumed until bytes are reported, and then serves for plans too", () => {
    const report = copying();
    expect(estimateOperation(report(1), row)).toMatchObject({ isAssumed: true, progress: 0 });
    const model = report(10, 10);
    expect(estimateOperation(model, row)).toMatchObject({
      isAssumed: false,
      etaMs: 90_000,
      progress: expect.closeTo(0.1),
    });
    expect(estimateWork(model, work)).toMatchObject({ isAssumed: false, etaMs: 100_500 });
  });

  it("leaves out the wait at its start", () => {
    const report = copying();
    expect(estimateOperation(report(5, 1), row).isAssumed).toBe(true);
    expect(estimateOperation(report(6, 10), row).etaMs).toBe(10_000);
  });

  it("comes from whole copies if the shard's leader reports no bytes", () => {
    expect(estimateWork(copying()(50, undefined, 1), work)).toMatchObject({
      isAssumed: false,
      etaMs: 50_500,
    });
  });

  it("does not count the bytes from before this placement term for the rate", () => {
    const report = copying(true);
    expect(estimateOperation(report(1, 50), row).isAssumed).toBe(true);
    expect(estimateOperation(report(2, 51), row).etaMs).toBe(49_000);
  });
});

it.each([
  { name: "never while it makes progress", megabytesAt: (minute: number) => minute / 2, fails: false },
  { name: "not because of one restart", megabytesAt: (minute: number) => minute % 70, fails: false },
  { name: "if it stalls", megabytesAt: (minute: number) => Math.min(minute, 60), fails: true },
  { name: "if it keeps restarting", megabytesAt: (minute: number) => minute % 5, fails: true },
])("a copy times out $name (R107)", ({ megabytesAt, fails }) => {
  const report = copying();
  const minutes = Array.from({ length: 120 }, (_, minute) => minute);
  expect(minutes.some((minute) => checkOperations(report(minute * 60, megabytesAt(minute))).length > 0)).toBe(
    fails,
  );
});
