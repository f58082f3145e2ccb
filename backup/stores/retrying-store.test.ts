import { setImmediate as flush } from "node:timers/promises";
import { expect, it } from "vitest";
import { seededRandom, VirtualClock } from "#runtime";
import { checkArchive } from "../archive/check.ts";
import { openArchive } from "../archive/reader.ts";
import { sleep } from "../base/environment.ts";
import { type Store, StoreError } from "../base/store.ts";
import { ArchiveFixture, MemoryStore } from "../testing/archive-fixture.ts";
import { BusyError, RetryingStore } from "./retrying-store.ts";

const busy = new BusyError("busy");
const unreachable = new StoreError("unreachable", true);

class Fixture {
  readonly clock = new VirtualClock();
  readonly memory = new MemoryStore();
  readonly store: Store;
  readonly logged: string[] = [];
  readonly requestsMs: number[] = [];
  failure: () => Error | undefined = () => undefined;
  /** A failed request takes effect all the same. */
  losesResponses = false;
  stop: () => void = () => {};

  constructor(retryMs = 600_000) {
    const { clock, memory } = this;
    const call = async <T>(run: () => Promise<T>): Promise<T> => {
      this.requestsMs.push(clock.nowMs());
      const failure = this.failure();
      if (failure === undefined) return run();
      if (this.losesResponses) await run();
      throw failure;
    };
    const faulty: Store = {
      location: "memory",
      read: (name) => call(() => memory.read(name)),
      list: (folder) => call(() => memory.list(folder)),
      create: (name, bytes) => call(() => memory.create(name, bytes)),
      remove: (name) => call(() => memory.remove(name)),
    };
    this.store = new RetryingStore(faulty, {
      ...{ clock, retryMs, random: seededRandom(1) },
      sleep: (ms) => sleep(clock, ms),
      log: (text) => this.logged.push(text),
      onStop: (run) => {
        this.stop = run;
      },
    });
  }

  /** Runs the clock until no timer is left. */
  async settle<T>(task: Promise<T>): Promise<T> {
    task.catch(() => {});
    do await flush();
    while (this.clock.step());
    return task;
  }
}

it("outlasts five minutes of throttling, at few requests that are spread out, and says so", async () => {
  const fixture = new Fixture();
  const { clock, store, requestsMs, logged } = fixture;
  fixture.failure = () => (clock.nowMs() < 300_000 ? busy : undefined);
  await fixture.settle(Promise.all(Array.from({ length: 16 }, () => store.read("a"))));
  expect(requestsMs.length).toBeLessThan(16 * 30);
  expect(new Set(requestsMs.slice(-16)).size).toBe(16);
  expect(clock.nowMs()).toBeLessThan(320_000);
  expect(logged[0]).toBe("busy; retrying for up to 600 s");
  expect(logged.length).toBeGreaterThan(5);
  expect(logged.length).toBeLessThanOrEqual(10);
});

it("gives up after its time", async () => {
  const fixture = new Fixture();
  fixture.failure = () => busy;
  await expect(fixture.settle(fixture.store.list(""))).rejects.toBe(busy);
  expect(Math.floor(fixture.clock.nowMs() / 20_000)).toBe(600_000 / 20_000);
});

it.each<[string, number, Error, number]>([
  ["a store that has never responded", 600_000, unreachable, 3],
  ["a caller that retries by itself", 0, busy, 3],
  ["a denied access", 600_000, new StoreError("denied", false), 1],
])("fails at once and silently for %s", async (_, retryMs, failure, requests) => {
  const fixture = new Fixture(retryMs);
  fixture.failure = () => failure;
  await expect(fixture.settle(fixture.store.read("a"))).rejects.toBe(failure);
  expect([fixture.requestsMs.length, fixture.logged]).toEqual([requests, []]);
});

it("outlasts the outage of a store that has responded before", async () => {
  const fixture = new Fixture();
  await fixture.store.list("");
  fixture.failure = () => (fixture.clock.nowMs() < 60_000 ? unreachable : undefined);
  expect(await fixture.settle(fixture.store.list(""))).toEqual([]);
});

it("ends its pause at a stop", async () => {
  const fixture = new Fixture();
  fixture.failure = () => busy;
  fixture.clock.after(100_000, () => fixture.stop());
  const endMs = fixture.store.read("a").catch(() => fixture.clock.nowMs());
  expect(await fixture.settle<unknown>(endMs)).toBe(100_000);
});

it("lets a writer create an archive although the first response to every request is lost (R80)", async () => {
  const fixture = new Fixture();
  fixture.losesResponses = true;
  fixture.failure = () => (fixture.requestsMs.length % 2 === 1 ? busy : undefined);
  const write = async (): Promise<void> => {
    const archive = await ArchiveFixture.create(fixture.store);
    archive.keyspace("default");
    await archive.base("default", [{ key: "a", value: "0" }], 100);
    await archive.segment(200);
    await archive.segment(300);
  };
  await fixture.settle(write());
  expect(await checkArchive(await openArchive(fixture.memory))).toMatchObject({
    ranges: [{ fromMicros: 100, toMicros: 300 }],
    damaged: 0,
  });
});
