// @module-tag slow
/** What depends on the servers' time: delays, schedules and rates. */
import { Cron } from "croner";
import { afterAll, afterEach, describe, expect, it } from "vitest";
import type { CronFunction, Job, Value } from "#client";
import type { ClientProcess } from "./client-process.ts";
import { startTestCluster } from "./mod.ts";
import { empty, fail, numbers, QueueFixture } from "./queue-fixture.ts";
import { asRival } from "./rival.ts";
import type { Cluster } from "./test-cluster.ts";

const cluster = await startTestCluster({ nodes: 1, shards: 2, startTime: new Date("2026-01-01") });
const { kv, spawn, killAll, until, take, addAll } = new QueueFixture(cluster);
const serverMs = (cluster as Cluster).clientSeams().seams?.wallMs as () => number;
const cron: CronFunction = (expression, after, timezone) => new Cron(expression, { timezone }).nextRun(after);
const hourMs = 3_600_000;

afterEach(killAll);
afterAll(() => cluster[Symbol.asyncDispose]());

/** Both clocks of the process stand still. */
async function suspend(process: ClientProcess, ms: number): Promise<void> {
  process.pause();
  await cluster.advance(ms);
  process.skewMs -= ms;
  process.resume();
}

describe("R97: a due time", () => {
  const disturbances: Record<string, (process: ClientProcess) => unknown> = {
    "steps forward": (process) => (process.skewMs += hourMs),
    "steps back": (process) => (process.skewMs -= hourMs),
    "steps back by less than a second": (process) => (process.skewMs -= 700),
    "is suspended": (process) => suspend(process, 700),
  };

  it.each(Object.entries(disturbances))("holds if the producer's clock %s", async (name, disturb) => {
    const producer = spawn({ skewMs: 400 });
    const queue = producer.kv.queue(`producer ${name}`);
    await queue.add("first");
    const adds = [
      (id: string) => queue.add(1, { id, delay: "1m" }),
      (id: string) => producer.kv.transaction((tx) => queue.in(tx).add(1, { id, delay: "1m" })),
    ];
    for (const [i, add] of adds.entries()) {
      await disturb(producer);
      const beforeMs = Math.floor(serverMs());
      await add(`${i}`);
      const afterMs = Math.ceil(serverMs());
      const job = await queue.get(`${i}`);
      const addedMs = Number(job?.state === "delayed" && job.dueAt) - 60_000;
      expect(addedMs).toBeGreaterThanOrEqual(beforeMs);
      expect(addedMs).toBeLessThanOrEqual(afterMs);
    }
  });

  /** @returns how long after its due time the job has started */
  async function lateness(name: string, worker: ClientProcess, disturb?: () => unknown): Promise<number> {
    const queue = kv.queue(name);
    let startedMs: number | undefined;
    void worker.kv.queue(name).work(() => (startedMs = serverMs()), { ttl: "3s" });
    const job = await queue.get((await queue.add(1, { delay: 2_500 })).id);
    await cluster.advance(100);
    await disturb?.();
    await until(() => startedMs, 100);
    return Number(startedMs) - Number(job?.state === "delayed" && job.dueAt);
  }

  it.each(Object.entries(disturbances))("holds if the worker's clock %s", async (name, disturb) => {
    const worker = spawn({ skewMs: 400 });
    const lateMs = await lateness(`worker ${name}`, worker, () => disturb(worker));
    expect(lateMs).toBeGreaterThanOrEqual(0);
    expect(lateMs).toBeLessThan(100);
  });

  it.each([0.8, 1.5])("holds if the worker's clock runs at %d times the speed", async (clockRate) => {
    const lateMs = await lateness(`drift ${clockRate}`, spawn({ clockRate }));
    expect(lateMs).toBeGreaterThanOrEqual(0);
    expect(lateMs).toBeLessThan(300);
  });

  it("holds for a postponement by a worker that was suspended in the handler", async () => {
    const worker = spawn();
    const { id } = await kv.queue("suspended").add(1);
    let returnedMs = 0;
    await take(worker.kv.queue("suspended"), 1, async (job) => {
      await suspend(worker, 700);
      returnedMs = Math.floor(serverMs());
      job.postpone("1m");
    });
    const job = await kv.queue("suspended").get(id);
    expect(Number(job?.state === "delayed" && job.dueAt)).toBeGreaterThanOrEqual(returnedMs + 60_000);
  });

  it("takes one reading for all jobs of a transaction, which may read the queue and conflict", async () => {
    const producer = spawn();
    let runs = 0;
    await producer.kv.transaction(async (tx) => {
      await tx.scan({ prefix: "queues/{readings/0}/c" });
      await tx.get("cause");
      if (++runs === 1) await asRival(kv).put("cause", 1);
      for (let i = 0; i < 20; i++) tx.queue("readings").add(i, { delay: "1h" });
    });
    expect([runs, producer.requests.filter(({ body }) => body.includes("}/clock")).length]).toEqual([2, 2]);
  });
});

describe("R97: a schedule", () => {
  it("adds one job for each period, however many processes declare it and whatever its runs do", async () => {
    const jobs: Job<Value>[] = [];
    const queues = [-hourMs, 0, hourMs].map((skewMs) => spawn({ skewMs }).kv.queue("every"));
    const declare = () =>
      queues.map((one) => one.schedule("tick", "x", { every: "1s", attempts: 1, priority: 2 }));
    await Promise.all(declare());
    for (const queue of queues) void queue.work((job) => jobs.push(job) && fail(), { onError() {} });
    await until(() => jobs.length === 2, 100);
    await Promise.all(declare());
    await until(() => jobs.length === 4, 100);
    const times = jobs.map(({ id }) => Date.parse(id.replace("tick@", "")));
    expect(times.map((time) => time - (times[0] ?? 0))).toEqual([0, 1_000, 2_000, 3_000]);
    expect([(times[0] ?? 1) % 1_000, jobs[0]]).toMatchObject([0, { value: "x", attempts: 1, priority: 2 }]);
    const queue = kv.queue("every");
    expect([await queue.unschedule("tick"), await queue.unschedule("tick")]).toEqual([true, false]);
    await cluster.advance(1_500);
    expect([await queue.counts(), await queue.schedules().toArray()]).toEqual([{ ...empty, failed: 4 }, []]);
    expect(await queue.retry(jobs[0]?.id ?? "")).toBe(true);
  });

  it("adds one job with its latest value for all missed periods, and none while paused", async () => {
    const queue = kv.queue("missed");
    await queue.schedule("tick", "old", { every: "1s" });
    await cluster.advance(1_100);
    await queue.schedule("tick", "new", { every: "1s" });
    await queue.pause();
    const values: Value[] = [];
    void spawn()
      .kv.queue("missed")
      .work((job) => values.push(job.value));
    await cluster.advance(2_100 - (serverMs() % 1_000));
    expect(await queue.counts()).toEqual(empty);
    await queue.resume();
    await cluster.advance(400);
    expect(values).toEqual(["new"]);
  });

  it("follows a cron expression, in the workers that have the function", async () => {
    const queue = kv.queue("cron", undefined, { cron });
    await queue.schedule("even", 1, { cron: "*/2 * * * * *" });
    await queue.schedule("morning", 2, { cron: "0 9 * * *", timezone: "Asia/Kolkata" });
    const unable = spawn();
    void unable.kv.queue("cron").work(fail);
    await until(() => unable.warnings.length > 0, 100);
    expect(unable.warnings).toEqual([expect.stringContaining("open the queue with the option cron")]);
    unable.kill();
    const seconds: number[] = [];
    await take(queue, 2, ({ id }) => seconds.push(new Date(id.replace("even@", "")).getSeconds() % 2));
    const [, morning] = await queue.schedules().toArray();
    expect([seconds, morning?.nextAt?.toISOString().slice(11)]).toEqual([[0, 0], "03:30:00.000Z"]);
    expect(morning).toMatchObject({ name: "morning", value: 2, cron: "0 9 * * *", timezone: "Asia/Kolkata" });
  });

  it("continues after its cron function has failed", async () => {
    const hoursLater = [0.0001, -1, 1];
    const queue = kv.queue("failing cron", undefined, {
      cron: (_, after) => new Date(Number(after) + (hoursLater.shift() ?? 1) * hourMs),
    });
    await queue.schedule("tick", 1, { cron: "any" });
    const stop = new AbortController();
    const events: unknown[] = [];
    const onError = (error: unknown): void => void events.push(`${error}`);
    const working = queue.work((job) => events.push(job.value), { signal: stop.signal, onError });
    await cluster.advance("65s");
    stop.abort();
    await working;
    expect(events).toEqual([expect.stringMatching(/a later Date than 2.*Z, or null, not 2.*Z$/), 1]);
  });

  it("is rejected if its timing is unusable or the queue has too many", async () => {
    const queue = kv.queue("rejected", undefined, { cron });
    const declare = (options: object, own = queue) => own.schedule("s", 1, options as never);
    await expect(declare({})).rejects.toThrow("needs either every or cron");
    await expect(declare({ every: 10 })).rejects.toThrow("at least 1s");
    await expect(declare({ every: "1d", timezone: "UTC" })).rejects.toThrow("timezone needs cron");
    await expect(declare({ cron: "61 * * * *" })).rejects.toThrow("CronPattern");
    await expect(declare({ cron: "* * * * *" }, kv.queue("rejected"))).rejects.toThrow("the option cron");
    const stuck = kv.queue("rejected", undefined, { cron: (_, after) => after });
    await expect(declare({ cron: "x" }, stuck)).rejects.toThrow("must return a later Date");
    await kv.at("queues/{rejected/0}/schedules/").putMany(numbers(1_000).map((i) => [`${i}`, ""]));
    await expect(declare({ every: "1d" })).rejects.toThrow("1000 schedules, the limit");
    await queue.schedule("7", 1, { every: "1d" });
  });
});

describe("R97: a rate", () => {
  it("holds in every window over all workers and partitions, and is used up", async () => {
    await addAll("rate", 20, 2);
    const starts: number[] = [];
    const workers = [{ skewMs: hourMs }, { skewMs: -hourMs }, { clockRate: 1.5 }].map(spawn);
    for (const worker of workers)
      void worker.kv
        .queue("rate")
        .work(() => starts.push(serverMs()), { concurrency: 3, rate: { jobs: 5, per: 600 } });
    await until(() => starts.length === 20, 100);
    const gaps = starts.slice(5).map((startMs, i) => startMs - (starts[i] ?? 0));
    // A job starts when the response to its claim arrives.
    expect(Math.min(...gaps)).toBeGreaterThan(600 - 20);
    expect(Math.max(...gaps)).toBeLessThan(600 + 150);
  });

  it("that is used up leaves a worker silent", async () => {
    const worker = spawn();
    await addAll("silent", 3);
    void worker.kv.queue("silent").work(() => {}, { rate: { jobs: 2, per: "1h" } });
    await cluster.advance(300);
    worker.requests.length = 0;
    await addAll("silent", 3);
    await cluster.advance(500);
    expect([worker.requests, await kv.queue("silent").counts()]).toEqual([[], { ...empty, waiting: 4 }]);
    await expect(kv.queue("silent").work(fail, { rate: { jobs: 1 } as never })).rejects.toThrow(
      "both jobs and per",
    );
  });
});
