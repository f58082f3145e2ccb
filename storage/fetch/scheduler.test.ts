import { expect, it } from "vitest";
import { InvariantError, seededRandom, silentLogger, VirtualClock } from "#runtime";
import type { DiskRead, DiskReader, JobDone } from "../contract/disk-reader.ts";
import { type Fetch, missed, noFetches } from "../contract/fetch.ts";
import { fetchLimits } from "../limits/fetch.ts";
import { HeldRows } from "./held-rows.ts";
import { FetchScheduler, type Wait } from "./scheduler.ts";

const threads = 3;
const found = { rows: [Buffer.alloc(100)], finished: true };

/** A scheduler whose jobs end when the test decides. The key of a read is its queue and a number. */
function fixture(jobReads: number, heldBytesMax: number = fetchLimits.heldBytesMax) {
  const clock = new VirtualClock();
  const jobs: { readonly reads: readonly DiskRead[]; readonly done: JobDone }[] = [];
  const reader: DiskReader = {
    peek: () => missed,
    peekRange: () => missed,
    jobSize: () => (jobs.length < threads ? jobReads : 0),
    start: (reads, done) => void jobs.push({ reads, done }),
  };
  const held = new HeldRows<Fetch>();
  const limits = { ...fetchLimits, heldBytesMax };
  const scheduler = new FetchScheduler({ reader, clock, logger: silentLogger, limits }, held);
  let keys = 0;
  const waitOf = (queue: string, count: number, given: Partial<Wait> = {}): Wait => ({
    rowFetch: { ...noFetches.begin() },
    queue,
    reads: Array.from({ length: count }, () => ({ family: "data", key: `${queue}${keys++}` })),
    deadlineMs: Number.POSITIVE_INFINITY,
    done: () => {},
    queued: undefined,
    inFlight: 0,
    isExhausted: false,
    ...given,
  });
  return { clock, jobs, held, scheduler, waitOf };
}

it("R101: the queues get one read each in turn", () => {
  const { clock, jobs, scheduler, waitOf } = fixture(10);
  for (const wait of [waitOf("a", 2), waitOf("a", 2), waitOf("b", 1), waitOf("c", 2)]) scheduler.add(wait);
  clock.advance(1);
  const keys = jobs.flatMap(({ reads }) => reads.map((read) => ("key" in read ? read.key : "")));
  expect(keys).toEqual(["a1", "b4", "c6", "a0", "c5", "a3", "a2"]);
});

it("asserts that a fetch has one wait, that a read ends once, and that its count of reads is right", () => {
  const { clock, jobs, scheduler, waitOf } = fixture(1);
  const wait = waitOf("a", 1);
  scheduler.add(wait);
  expect(() => scheduler.add(waitOf("a", 1, { rowFetch: wait.rowFetch }))).toThrow(InvariantError);
  clock.advance(1);
  wait.inFlight = 0;
  expect(() => jobs[0]?.done([found])).toThrow(InvariantError);
  const changed = waitOf("a", 2);
  scheduler.add(changed);
  changed.reads.pop();
  expect(() => scheduler.release(changed.rowFetch)).toThrow(InvariantError);
});

it.each([1, 2, 3, 4, 5])(
  "R101: each wait ends once, whatever is cut, fails or is released, seed %i",
  (seed) => {
    const random = seededRandom(seed);
    const { clock, jobs, held, scheduler, waitOf } = fixture(1 + random.below(6), 3_000);
    const open = new Set<Wait>();
    const ends = { complete: 0, late: 0, exhausted: 0 };
    const begin = (given: Partial<Wait> = {}): void => {
      const done = (): void => {
        expect([open.delete(wait), wait.inFlight]).toEqual([true, 0]);
        const lacksRows = keys.some((key) => held.get(wait.rowFetch, "data", key) === missed);
        const end = wait.isExhausted ? "exhausted" : lacksRows ? "late" : "complete";
        ends[end] += 1;
        if (end === "late") expect(wait.deadlineMs).toBeLessThanOrEqual(clock.nowMs());
        if (end === "complete" && random.chance(0.3)) begin({ rowFetch: wait.rowFetch });
        else scheduler.release(wait.rowFetch);
      };
      const deadlineMs = clock.nowMs() + random.below(200);
      const wait = waitOf(`${random.below(4)} `, 1 + random.below(8), { deadlineMs, done, ...given });
      const keys = wait.reads.map((read) => Buffer.from("key" in read ? read.key : ""));
      open.add(wait);
      scheduler.add(wait);
    };
    const endJob = (): void => {
      for (const { reads, done } of jobs.splice(random.below(Math.max(1, jobs.length)), 1)) {
        const count = random.chance(0.3) ? 1 + random.below(reads.length) : reads.length;
        done(random.chance(0.03) ? new Error("input/output error") : Array(count).fill(found));
      }
    };
    for (let step = 0; step < 600; step++) {
      if (random.chance(0.4)) begin();
      if (random.chance(0.7)) endJob();
      const released = random.chance(0.05) ? [...open][random.below(open.size + 1)] : undefined;
      if (released !== undefined && open.delete(released)) scheduler.release(released.rowFetch);
      clock.advance(random.below(3));
    }
    for (clock.advance(1); jobs.length > 0; clock.advance(1)) endJob();
    expect([open.size, held.bytes, held.oldestHolder, clock.pending]).toEqual([0, 0, undefined, 0]);
    expect(Math.min(...Object.values(ends))).toBeGreaterThan(0);
  },
);
