import { expect, it, vi } from "vitest";
import { OverlayBatch } from "#storage";
import { newTask } from "../checkers/jobs.ts";
import { MachineFixture } from "../testing/machine-fixture.ts";
import type { Command } from "./commands.ts";
import type { Task } from "./records.ts";
import { loadState } from "./tables.ts";

it("R13: an entry writes a job's row once, however many of its tasks it finishes", () => {
  const fixture = new MachineFixture({ partition: "range", shards: 1, replicas: 3 });
  const move: Task = { ...newTask, action: "move", shard: 1, from: 1, to: 2, bytes: 0, reason: "r" };
  const tasks = Array(20).fill(move);
  fixture.one({ name: "job.begin", job: { kind: "rebalance", reason: "r", shards: [], total: 20, tasks } });
  const put = vi.spyOn(OverlayBatch.prototype, "put");
  fixture.entry(
    tasks.map((_, task): Command => ({ name: "job.task", id: 1, task, state: "done", detail: "" })),
  );
  const rows = put.mock.calls.length;
  put.mockRestore();
  expect(rows, "the clock and the job").toBe(2);
  expect(
    loadState(fixture.engine)
      .jobs.get(1)
      ?.tasks.map(({ state }) => state),
  ).toEqual(Array(20).fill("done"));
});
