import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { PacedWrites } from "./paced-writes.ts";

/** One node limits shards 1 and 2. Each write has 1,000 bytes. */
function fixture(bytesPerS: number) {
  const clock = new VirtualClock();
  const paced = new PacedWrites(clock, {
    writeLimit: (group) => (group < 3 ? { node: 1, bytesPerS } : undefined),
  });
  const started: number[] = [];
  const rejected: number[] = [];
  const write = (group: number): void => {
    const queued = { bytes: 1000, start: () => started.push(group), timeOut: () => rejected.push(group) };
    if (paced.tryPass(group, queued.bytes)) queued.start();
    else if (!paced.wait(group, queued, 80_000, 5000)) queued.timeOut();
  };
  return { clock, write, started, rejected };
}

it("R102: shards share a node's rate in turns, and a shard without debt does not wait", () => {
  const { clock, write, started } = fixture(10_000);
  for (const group of [1, 1, 1, 1, 1, 1, 2, 2, 3]) write(group);
  expect(started).toEqual([1, 3]);
  clock.advance(450);
  expect(started).toEqual([1, 3, 1, 2, 1, 2]);
});

it("R102: in a stall, one shard cannot fill the queue, and every write is rejected in time", () => {
  const { clock, write, started, rejected } = fixture(0);
  for (let i = 0; i < 12; i++) write(1);
  write(2);
  expect(rejected).toEqual([1, 1]);
  clock.advance(5100);
  expect([started.length, rejected.length, clock.pending]).toEqual([0, 13, 0]);
});
