import { describe, expect, it } from "vitest";
import { InvariantError, seededRandom, VirtualClock } from "#runtime";
import { type AdmissionQueue, type Hold, WriteAdmission } from "./admission.ts";

const mebibyte = 2 ** 20;

interface Write {
  readonly group: number;
  readonly bytes: number;
}

/** The queue of large writes. One node limits shards 1 and 2. Admitted writes stay in flight. */
class Fixture {
  readonly clock = new VirtualClock();
  readonly admission: WriteAdmission;
  readonly queue: AdmissionQueue;
  /** Undefined while that node has no debt. */
  bytesPerS: number | undefined;
  readonly started: Write[] = [];
  readonly rejected: (Write & { readonly hold: Hold })[] = [];
  readonly waiting = new Map<Write, Hold>();
  /** The function that releases each write in flight, oldest first. */
  readonly releases: (() => void)[] = [];

  constructor(maxBytes = 64 * mebibyte, bytesPerS?: number) {
    this.bytesPerS = bytesPerS;
    const writeLimit = (group: number) =>
      group < 3 && this.bytesPerS !== undefined ? { node: 1, bytesPerS: this.bytesPerS } : undefined;
    this.admission = new WriteAdmission({
      clock: this.clock,
      host: { writeLimit },
      maxBytes: () => maxBytes,
    });
    this.queue = this.admission.queueOf(mebibyte);
  }

  get startedGroups(): number[] {
    return this.started.map(({ group }) => group);
  }

  write(group: number, bytes: number, timeoutMs = 5_000): Write {
    const write = { group, bytes };
    const hold = this.queue.holdOf(group, bytes);
    if (hold === undefined) {
      this.#propose(write);
      return write;
    }
    const start = (): void => {
      this.waiting.delete(write);
      this.#propose(write);
    };
    const timeOut = (): void => {
      this.waiting.delete(write);
      this.rejected.push({ ...write, hold });
    };
    if (this.queue.wait({ ...write, hold, start, timeOut }, timeoutMs)) this.waiting.set(write, hold);
    else timeOut();
    return write;
  }

  release(count: number = this.releases.length): void {
    for (const release of this.releases.splice(0, count)) release();
  }

  /** Admits as many 1 MiB writes as possible, and completes them after a delay. @returns their number */
  fill(tookMs: number): number {
    while (this.queue.hasRoom) this.write(3, mebibyte);
    this.clock.advance(tookMs);
    this.release();
    return this.started.splice(0).length;
  }

  /** Lowers the window to 4 MiB, and occupies it with four writes. */
  congest(): this {
    for (let i = 0; i < 8; i++) this.fill(3_000);
    for (let i = 0; i < 4; i++) this.write(3, mebibyte);
    this.started.length = 0;
    return this;
  }

  #propose(write: Write): void {
    const proposedAtMs = this.queue.occupy(write.bytes);
    this.started.push(write);
    this.releases.push(() => this.queue.release(write.bytes, proposedAtMs));
  }
}

describe("R42: the proposal window", () => {
  it("shrinks when writes are slow, and grows when they are fast again", () => {
    const f = new Fixture();
    expect(f.fill(3_000)).toBe(48);
    expect(f.fill(3_000)).toBe(23);
    for (let i = 0; i < 5; i++) f.fill(3_000);
    expect(f.fill(10)).toBe(4);
    let most = 0;
    for (let i = 0; i < 60; i++) most = f.fill(10);
    expect(most).toBe(48);
  });

  it.each([3, 4])("lets no later write of shard %i overtake a large one", (group) => {
    const f = new Fixture().congest();
    const largest = f.write(3, 8 * mebibyte);
    const later = f.write(group, mebibyte);
    f.release(1);
    expect([f.started, f.queue.hasRoom]).toEqual([[largest], false]);
    f.release(3);
    expect(f.started).toEqual([largest]);
    f.release(1);
    expect(f.started).toEqual([largest, later]);
  });

  it("admits the shards in turn", () => {
    const f = new Fixture().congest();
    for (const group of [3, 3, 3, 4, 4]) f.write(group, mebibyte);
    f.release();
    expect(f.startedGroups.slice(0, 4)).toEqual([3, 4, 3, 4]);
  });

  it("has a bounded queue, in which a write times out before its caller does (R24, R41)", () => {
    const f = new Fixture().congest();
    for (let i = 0; i < 7; i++) f.write(3, 8 * mebibyte, 700);
    f.clock.advance(699);
    expect(f.rejected).toHaveLength(1);
    f.clock.advance(1);
    expect(f.rejected.map(({ hold }) => hold)).toEqual(Array(7).fill("proposed_writes"));
    expect([f.started, f.clock.pending]).toEqual([[], 0]);
  });

  it("is separate for small and large writes, and always admits a single write", () => {
    const { admission } = new Fixture(mebibyte);
    const [small, large] = [admission.queueOf(100), admission.queueOf(8 * mebibyte)];
    large.occupy(8 * mebibyte);
    expect([large.hasRoom, small.hasRoom]).toEqual([false, true]);
    for (let i = 0; i < 5; i++) small.occupy(60_000);
    large.release(8 * mebibyte, undefined);
    expect([large.hasRoom, small.hasRoom]).toEqual([true, false]);
  });

  it("does not overflow the stack if many queued writes fail at once", () => {
    const f = new Fixture().congest();
    let failed = 0;
    const fail = (): void => {
      f.queue.release(1, f.queue.occupy(1));
      failed += 1;
    };
    const write = { group: 3, bytes: 1, hold: "proposed_writes", start: fail, timeOut: fail } as const;
    for (let i = 0; i < 20_000; i++) f.queue.wait(write, 1_000);
    expect(failed).toBe(0);
    f.release();
    expect(failed).toBe(20_000);
  });

  it("asserts that a write is released once", () => {
    const { queue } = new Fixture();
    queue.release(100, queue.occupy(100));
    expect(() => queue.release(100, undefined)).toThrow(InvariantError);
  });
});

describe("R102: the rate of a node", () => {
  it("is shared by its shards in turn, and a shard without debt does not wait", () => {
    const f = new Fixture(80_000, 10_000);
    for (const group of [1, 1, 1, 1, 1, 1, 2, 2, 3]) f.write(group, 1_000);
    expect(f.startedGroups).toEqual([1, 3]);
    f.clock.advance(450);
    expect(f.startedGroups).toEqual([1, 3, 1, 2, 1, 2]);
  });

  it("lets no shard fill the queue in a stall, and every write is rejected in time", () => {
    const f = new Fixture(80_000, 0);
    for (let i = 0; i < 12; i++) f.write(1, 1_000);
    f.write(2, 1_000);
    expect(f.rejected).toEqual(Array(2).fill({ group: 1, bytes: 1_000, hold: "compaction_debt" }));
    f.clock.advance(5_100);
    expect([f.started.length, f.rejected.length, f.clock.pending]).toEqual([0, 13, 0]);
  });

  it("takes neither turns nor room from the shards that wait only for the window", () => {
    const f = new Fixture().congest();
    f.bytesPerS = 0;
    for (let i = 0; i < 8; i++) f.write(1, mebibyte);
    for (let i = 0; i < 44; i++) f.write(3, mebibyte);
    f.clock.advance(100);
    while (f.releases.length > 0) f.release();
    expect([f.rejected, f.startedGroups]).toEqual([[], Array(44).fill(3)]);
  });

  it("does not hold a write that waits only for the window behind its shard's earlier writes", () => {
    const f = new Fixture().congest();
    f.bytesPerS = 0;
    f.write(1, mebibyte);
    f.bytesPerS = undefined;
    const unlimited = f.write(1, mebibyte);
    f.bytesPerS = 0;
    f.clock.advance(100);
    f.release();
    expect(f.started).toEqual([unlimited]);
  });

  it("counts a write once, although it then waits for the window", () => {
    const f = new Fixture().congest();
    f.bytesPerS = 1;
    const write = f.write(1, mebibyte);
    f.release();
    expect(f.started).toEqual([write]);
  });
});

it.each([1, 2, 3, 4, 5])("R41, R102: random writes keep their order and all limits, seed %i", (seed) => {
  const random = seededRandom(seed);
  const [maxBytes, bytesMax, rateMax] = [40_000, 2_000, 50_000];
  const f = new Fixture(maxBytes, rateMax);
  const writes: Write[] = [];
  const holds = new Map<Write, Hold | undefined>();
  const sum = (some: readonly Write[]): number => some.reduce((total, { bytes }) => total + bytes, 0);
  const waitingFor = (hold: Hold): Write[] => [...f.waiting.keys()].filter((w) => f.waiting.get(w) === hold);
  for (let step = 0; step < 400; step++) {
    for (let i = random.below(5); i > 0; i--) {
      const write = f.write(1 + random.below(4), 1 + random.below(bytesMax), random.below(400));
      writes.push(write);
      holds.set(write, f.waiting.get(write));
    }
    // Phases of 50 steps alternate between slow and fast commits.
    f.release(random.below(step % 100 < 50 ? 2 : 8));
    if (random.chance(0.05)) f.bytesPerS = random.below(3) * (rateMax / 2);
    f.clock.advance(random.below(10));
    const inFlight = f.started.slice(f.started.length - f.releases.length);
    expect(sum(inFlight)).toBeLessThan(0.75 * maxBytes + bytesMax);
    expect(sum(waitingFor("proposed_writes"))).toBeLessThan(0.75 * maxBytes + bytesMax);
    expect(sum(waitingFor("compaction_debt"))).toBeLessThan(0.25 * maxBytes + bytesMax);
    const unlimitedWaits = [...f.waiting.keys()].some(({ group }) => group >= 3);
    expect(unlimitedWaits && f.queue.hasRoom).toBe(false);
  }
  const limitedBytes = sum(f.started.filter(({ group }) => group < 3));
  expect(limitedBytes).toBeLessThan((rateMax * f.clock.nowMs()) / 1_000 + bytesMax);
  f.clock.advance(1_000);
  expect([f.started.length + f.rejected.length, f.clock.pending]).toEqual([writes.length, 0]);
  expect(new Set(f.rejected.map(({ hold }) => hold)).size).toBe(2);
  for (const group of [1, 2, 3, 4])
    for (const isPaced of [false, true]) {
      const order = f.started
        .filter((write) => write.group === group && (holds.get(write) === "compaction_debt") === isPaced)
        .map((write) => writes.indexOf(write));
      expect(order).toEqual(order.toSorted((a, b) => a - b));
    }
});
