import { afterEach, expect, it, vi } from "vitest";
import { VirtualClock } from "#runtime";
import { Observer } from "../model/observer.ts";
import type { Command } from "../state/commands.ts";
import { PlacementHarness } from "../testing/harness.ts";
import { Leader } from "./leader.ts";
import { SlicedTask } from "./sliced-task.ts";

afterEach(() => void vi.restoreAllMocks());

it("yields to the event loop between the slices of a long plan (R13)", () => {
  const clock = new VirtualClock();
  let steps = 0;
  function* slowPlan(): Generator<undefined, readonly Command[]> {
    for (; steps < 10; steps++) yield;
    return [];
  }
  const planning = new SlicedTask({ nowMs: () => 7 * steps, after: (ms, run) => clock.after(ms, run) });
  const done = vi.fn();
  planning.run(slowPlan(), 0, done);
  expect([steps, planning.isRunning]).toEqual([2, true]);
  clock.advance(1);
  expect(done).toHaveBeenCalledExactlyOnceWith([], 10 * 7);
  expect(planning.isRunning).toBe(false);
});

it("drops a sliced plan when a command is proposed, and then plans again (R13)", () => {
  const h = new PlacementHarness();
  const starts = vi.spyOn(Leader.prototype, "start");
  h.bootstrap("n1");
  h.run(5_000);
  const leader = starts.mock.contexts.at(-1) as Leader;
  const { run } = SlicedTask.prototype;
  const done = vi.fn();
  const runs = vi.spyOn(SlicedTask.prototype, "run");
  // The first task of a pass publishes, and the second plans.
  runs.mockImplementationOnce(run).mockImplementationOnce(function (this: SlicedTask, steps) {
    run.call(this, steps, Number.NEGATIVE_INFINITY, done);
    leader.command({ name: "node.delete", id: 9, force: false, reason: "" }, () => {});
  });
  leader.changed();
  h.run(500);
  expect(done).not.toHaveBeenCalled();
  expect(runs.mock.calls.length).toBeGreaterThan(3);
});

it("a waiting request receives the model that a pass completes, before reports outdate it (R13)", () => {
  const h = new PlacementHarness();
  const starts = vi.spyOn(Leader.prototype, "start");
  h.bootstrap("n1");
  h.run(5_000);
  const leader = starts.mock.contexts.at(-1) as Leader;
  // Each model needs a second turn, and is outdated by the next poll.
  let lastMs = 0;
  vi.spyOn(Observer.prototype, "tryModel").mockImplementation(function (this: Observer) {
    const model = this.model();
    const isContinued = model.nowMs === lastMs;
    lastMs = model.nowMs;
    return isContinued ? model : undefined;
  });
  const done = vi.fn();
  leader.whenCurrent(done);
  h.run(40);
  expect(done.mock.calls[0]?.[0]).toBeDefined();
});
