import { describe, expect, it } from "vitest";
import { InvariantError } from "./invariant.ts";
import { VirtualClock } from "./virtual-clock.ts";
import { type Job, type Permit, WorkQueue } from "./work-queue.ts";

/** A queue with a capacity of 10, whose jobs run until the test releases them. */
class Fixture {
  readonly clock = new VirtualClock();
  readonly queue = new WorkQueue(this.clock, 10);
  readonly permits = new Map<string, Permit>();
  readonly rejected: string[] = [];

  get started(): string[] {
    return [...this.permits.keys()];
  }

  submit(name: string, size: number, waitMsMax?: number): Job {
    const job: Job = {
      size: () => size,
      start: (permit) => this.permits.set(name, permit),
      reject: () => this.rejected.push(name),
      ...(waitMsMax !== undefined && { waitMsMax: () => waitMsMax }),
    };
    this.queue.submit(job);
    return job;
  }

  release(name: string): void {
    this.permits.get(name)?.release();
  }
}

describe("a work queue", () => {
  it("starts jobs in order, and one that exceeds its capacity alone", () => {
    const f = new Fixture();
    f.submit("first", 4);
    f.submit("oversized", 50);
    f.submit("last", 1);
    expect([f.started, f.queue.isOpenFor(1)]).toEqual([["first"], false]);
    f.release("first");
    expect(f.started).toEqual(["first", "oversized"]);
    f.release("oversized");
    expect([f.started.at(-1), f.queue.isOpenFor(9), f.queue.isOpenFor(10)]).toEqual(["last", true, false]);
  });

  it("rejects a job at its deadline, and starts those that it has held back", () => {
    const f = new Fixture();
    f.submit("first", 4, 100);
    f.submit("large", 8, 100);
    f.submit("small", 1, 200);
    f.clock.advance(99);
    expect(f.rejected).toEqual([]);
    f.clock.advance(1);
    expect([f.started, f.rejected, f.clock.pending]).toEqual([["first", "small"], ["large"], 0]);
  });

  it("neither starts nor rejects a withdrawn job, and can reject all others", () => {
    const f = new Fixture();
    f.submit("first", 10);
    f.queue.withdraw(f.submit("withdrawn", 1, 100));
    f.submit("last", 1, 100);
    f.queue.rejectWaiting();
    f.release("first");
    expect([f.started, f.rejected, f.clock.pending]).toEqual([["first"], ["last"], 0]);
  });

  it("starts an urgent job before the others that wait, which keep their deadlines", () => {
    const f = new Fixture();
    f.submit("first", 10);
    f.submit("ordinary", 10, 100);
    f.queue.submit({ isUrgent: true, size: () => 10, start: (permit) => f.permits.set("urgent", permit) });
    f.release("first");
    f.clock.advance(100);
    expect([f.started, f.rejected]).toEqual([["first", "urgent"], ["ordinary"]]);
  });

  it("asserts that a permit is released once", () => {
    const permit = new Fixture().queue.occupy(1);
    permit.release();
    expect(() => permit.release()).toThrow(InvariantError);
  });

  it("does not overflow the stack with jobs that end as they start", () => {
    const f = new Fixture();
    f.submit("first", 10);
    for (let i = 0; i < 50_000; i++) f.queue.submit({ size: () => 10, start: (permit) => permit.release() });
    f.release("first");
    expect(f.queue.isIdle).toBe(true);
  });
});
