/** Queues on a healthy cluster, which the tests share. `queue-faults.test.ts` adds faults. */
import { afterAll, afterEach, describe, expect, it } from "vitest";
import * as z from "zod";
import { bytes, type Job, json, type Value } from "#client";
import { ClientProcess } from "./client-process.ts";
import { startTestCluster } from "./mod.ts";
import { empty, fail, forever, numbers, QueueFixture } from "./queue-fixture.ts";

const cluster = await startTestCluster({ nodes: 1, shards: 4, startTime: new Date("2026-01-01") });
const { kv, spawn, killAll, until, take, addAll } = new QueueFixture(cluster);
const slow = { tags: ["slow"] };

afterEach(killAll);
afterAll(() => cluster[Symbol.asyncDispose]());

describe("adding", () => {
  it("keeps the order and the type of values, and starts a delayed job when it is due", async () => {
    const queue = kv.queue("order");
    const values: Value[] = ["text", { a: 1 }, Uint8Array.of(255, 0), null];
    await queue.add("later", { delay: 400 });
    for (const value of values) await queue.add(value, { delay: 0 });
    await addAll("order", 30);
    expect(await queue.counts()).toEqual({ ...empty, waiting: 34, delayed: 1 });
    expect(await take(queue, 35)).toEqual([...values, ...numbers(30), "later"]);
    expect(await queue.counts()).toEqual(empty);
  });

  it("drops a duplicate id until its TTL ends, also in a transaction and among other partitions", async () => {
    const queue = kv.queue("ids");
    expect(await queue.add(1, { id: "a/{b}", idTtl: "1s" })).toEqual({ id: "a/{b}", added: true });
    await take(queue, 1, (job) => expect(job.id).toBe("a/{b}"));
    expect((await kv.queue("ids", undefined, { partitions: 3 }).add(2, { id: "a/{b}" })).added).toBe(false);
    await kv.transaction((tx) => {
      for (const id of ["a/{b}", "c", "c"]) tx.queue("ids").add(id, { id });
      tx.put("ids-written", 1);
    });
    expect([await queue.counts(), (await kv.get("ids-written"))?.value]).toEqual([
      { ...empty, waiting: 1 },
      1,
    ]);
    await cluster.advance("1s");
    expect((await queue.add(3, { id: "a/{b}" })).added).toBe(true);
  });

  it("adds nothing from a transaction that fails or whose job is invalid, and rejects a late add", async () => {
    const adding = (add: (queue: { add(value: number): void }) => unknown) =>
      kv.transaction((tx) => {
        tx.put("never", 1);
        add(tx.queue("none", json(z.number().positive())));
      });
    await expect(adding((queue) => [queue.add(1), fail()])).rejects.toThrow("no");
    await expect(adding((queue) => [queue.add(-1), queue.add(1)])).rejects.toThrow("does not match");
    const ended = await kv.transaction((tx) => tx.queue("none"));
    expect(() => ended.add(2)).toThrow("has ended");
    expect([await kv.get("never"), await kv.queue("none").counts()]).toEqual([null, empty]);
    await expect(kv.queue("none").add("x".repeat(2 ** 20 + 1))).rejects.toThrow("larger than 1 MiB");
    await expect(kv.queue("none").add(1, { delay: "100000d" })).rejects.toThrow("at most 3650d");
    await expect(kv.queue("none").add(1, { dealy: 5 } as never)).rejects.toThrow("options.dealy is unknown");
  });

  it("keeps apart queues whose names have slashes and braces, and stays within its prefix", async () => {
    const names = ["a", "a/0}/waiting", "{a}", "a%2F0"];
    const queues = names.map((name) => kv.queue(name, undefined, { prefix: "app/" }));
    for (const [i, queue] of queues.entries()) await queue.add(i);
    for (const [i, queue] of queues.entries()) expect(await take(queue, 1)).toEqual([i]);
    expect(await kv.count({ prefix: "app/queues/" })).toBe(names.length);
    expect(await kv.count({ prefix: "queues/{a" })).toBe(0);
  });

  it("follows the servers' clock, whatever the client's says", async () => {
    await spawn({ skewMs: 3_600_000 }).kv.queue("clocks").add("soon", { delay: 100 });
    await spawn({ skewMs: -3_600_000 }).kv.queue("clocks").add("later", { delay: "10m" });
    const worker = spawn({ skewMs: 3_600_000 });
    const values: Value[] = [];
    void worker.kv.queue("clocks").work((job) => values.push(job.value));
    await cluster.advance("1500ms");
    expect(values).toEqual(["soon"]);
    // A worker that trusted its own clock would poll for the later job without a pause.
    expect(worker.requests.length).toBeLessThan(40);
  });
});

describe("failures", () => {
  it("are retried with a growing backoff, set aside, listed, retried and removed", async () => {
    const queue = kv.queue("failing");
    await queue.add("x", { attempts: 3, id: "x/1" });
    const seen: [number, number][] = [];
    const onError = (_: unknown, job?: Job<Value>) => seen.push([job?.attempt ?? 0, job?.attempts ?? 0]);
    await take(queue, 1, fail, { onError, backoff: 200 });
    expect(await queue.counts()).toEqual({ ...empty, delayed: 1 });
    await take(queue, 1, fail, { onError, backoff: 400 });
    await cluster.advance(350);
    expect(await queue.counts()).toEqual({ ...empty, delayed: 1 });
    await take(queue, 1, fail, { onError });
    expect(seen.join(" ")).toBe("1,3 2,3 3,3");
    const failed = { id: "x/1", value: "x", attempts: 3, error: "Error: no", failedAt: expect.any(Date) };
    const stack = expect.stringMatching(/^Error: no\n +at fail /);
    expect(await queue.failed().toArray()).toEqual([{ ...failed, stack }]);
    expect([
      await queue.retry("x"),
      ...(await Promise.all([queue.retry("x/1"), queue.retry("x/1")])).sort(),
    ]).toEqual([false, false, true]);
    await take(queue, 3, fail);
    expect([await queue.remove("x/1"), await queue.remove("x/1")]).toEqual([true, false]);
    expect(await kv.count({ prefix: "queues/{failing/0}/errors/" })).toBe(0);
    expect(await queue.counts()).toEqual(empty);
  });

  it("of the codec leave a job for a worker that can read it, as long as attempts remain", async () => {
    const newer = kv.queue("invalid");
    await newer.add("next release");
    await newer.add("never valid", { attempts: 1 });
    await kv.put("queues/{invalid/0}/waiting/x", 7);
    const worker = spawn();
    const older = worker.kv.queue("invalid", json(z.number()));
    // The last job has a malformed key, which does not block the queue.
    expect(await take(older, 1, undefined, { onError: undefined, backoff: 500 })).toEqual([7]);
    const error = expect.stringContaining("not valid JSON");
    expect(await older.failed().toArray()).toMatchObject([{ value: undefined, attempts: 1, error }]);
    expect(worker.warnings).toEqual([error, error]);
    expect(await take(newer, 1, (job) => expect(job.attempt).toBe(2))).toEqual(["next release"]);
    expect(await newer.counts()).toEqual({ ...empty, failed: 1 });
  });

  it("of a stored job that is invalid JSON do not block the queue (R132)", async () => {
    await cluster.fetch(
      `${cluster.nodes[0]?.url}/v1/kv/${encodeURIComponent("queues/{copied/0}/waiting/x")}`,
      {
        method: "PUT",
        headers: { "content-type": "application/json", "kvorum-copy": "1" },
        body: "{",
      },
    );
    await kv.put("queues/{copied/0}/waiting/y", 7);
    expect(await take(spawn().kv.queue("copied"), 1, undefined, { onError: undefined })).toEqual([7]);
  });

  it("that retries cannot fix end the worker", async () => {
    await expect(kv.keyspace("absent").queue("q").work(fail)).rejects.toMatchObject({
      code: "no_such_keyspace",
    });
  });
});

describe("R92: complete", () => {
  it("applies once if it is called twice, is not awaited, or is followed by an exception", async () => {
    const queue = kv.queue("once");
    await addAll("once", 3);
    const results: string[] = [];
    await take(queue, 3, async (job) => {
      const complete = () => job.complete((tx) => tx.increment(`once/${job.value}`));
      if (job.value === 0) void complete();
      if (job.value === 1)
        results.push(...(await Promise.allSettled([complete(), complete()])).map((r) => r.status));
      if (job.value === 2) await complete().then(fail);
    });
    expect(results.sort()).toEqual(["fulfilled", "rejected"]);
    expect((await kv.scan({ prefix: "once/" }).toArray()).map(({ value }) => value)).toEqual(["1", "1", "1"]);
    expect(await queue.counts()).toEqual(empty);
  });

  it("fails the attempt if its callback throws unobserved, and is rejected after the handler", async () => {
    const queue = kv.queue("unobserved");
    await queue.add(1, { attempts: 1 });
    let ended: Job<Value> | undefined;
    await take(queue, 1, (job) => {
      ended = job;
      void job.complete(fail);
    });
    await expect(ended?.complete()).rejects.toMatchObject({ code: "conflict" });
    expect(await queue.counts()).toEqual({ ...empty, failed: 1 });
  });

  it("is not repeated after a commit whose outcome is unknown", async () => {
    const worker = spawn();
    worker.losesResponse = ({ body }) => body.includes("increment");
    const queue = worker.kv.queue("unknown");
    await queue.add(1);
    const errors: unknown[] = [];
    const handler = (job: Job<Value>) => job.complete((tx) => tx.increment("unknown"), { timeout: 200 });
    await take(queue, 1, handler, { onError: (error) => errors.push(error) });
    expect(errors).toMatchObject([{ outcome: "unknown" }]);
    expect([await queue.counts(), (await kv.get("unknown"))?.value]).toEqual([empty, "1"]);
  });

  it("is rejected for a paused worker that has lost its job, whose signal then aborts", async () => {
    const paused = spawn();
    await kv.queue("paused").add(1);
    let [job, error]: [Job<Value> | undefined, unknown] = [undefined, undefined];
    const handler = async (own: Job<Value>): Promise<void> => {
      job = own;
      error = await own.complete((tx) => [tx.increment("paused"), paused.pause()]).catch((thrown) => thrown);
      await forever();
    };
    void paused.kv.queue("paused").work(handler, { ttl: "3s" });
    await until(() => job);
    await take(kv.queue("paused"), 1, (own) => own.complete((tx) => tx.increment("paused", own.attempt)));
    paused.resume();
    await until(() => error && job?.signal.aborted);
    expect([error, (await kv.get("paused"))?.value]).toMatchObject([{ code: "conflict" }, "2"]);
  });
});

describe("workers", () => {
  it("run at most `concurrency` jobs, and finish those when they stop", async () => {
    const queue = kv.queue("stop", undefined, { partitions: 2 });
    await addAll("stop", 8, 2);
    const stop = new AbortController();
    const running: (() => void)[] = [];
    const signals: AbortSignal[] = [];
    const handler = ({ signal }: Job<Value>) =>
      new Promise<void>((end) => running.push(end) && signals.push(signal));
    let hasStopped = false;
    void queue.work(handler, { concurrency: 3, signal: stop.signal }).then(() => (hasStopped = true));
    await until(() => running.length === 3);
    stop.abort();
    await cluster.advance(300);
    expect([hasStopped, await queue.counts()]).toEqual([false, { ...empty, waiting: 5, active: 3 }]);
    for (const end of running) end();
    await until(() => hasStopped);
    expect([signals.map(({ aborted }) => aborted), await queue.counts()]).toEqual([
      [false, false, false],
      { ...empty, waiting: 5 },
    ]);
    expect(await kv.count({ prefix: "queues/{stop/0}/workers/" })).toBe(0);
  });

  it("give back, in order, the jobs that they have claimed ahead of a slow one", {
    tags: ["slow"],
  }, async () => {
    await addAll("ahead", 12);
    const queue = kv.queue("ahead");
    void spawn()
      .kv.queue("ahead")
      .work((job) => job.value === 4 && forever());
    await cluster.advance(150);
    expect((await queue.counts()).active).toBeGreaterThan(1);
    await cluster.advance(300);
    expect(await queue.counts()).toEqual({ ...empty, waiting: 7, active: 1 });
    expect(await take(queue, 7, (job) => expect(job.attempt).toBe(1))).toEqual(numbers(12).slice(5));
  });

  it("serve the partitions that other processes use, also from after their start", {
    tags: ["slow"],
  }, async () => {
    const queue = kv.queue("spread");
    const taking = take(queue, 20);
    await cluster.advance(100);
    await addAll("spread", 20, 3);
    expect((await taking).sort()).toEqual(numbers(20).sort());
    await addAll("spread", 20, 3);
    expect(await queue.counts()).toEqual({ ...empty, waiting: 20 });
    expect(await kv.count({ prefix: "queues/{spread/0}/waiting/" })).toBeLessThan(20);
  });

  it("send only renewals while they are idle", async () => {
    const worker = spawn();
    const values: Value[] = [];
    void worker.kv.queue("idle").work((job) => values.push(job.value), { ttl: "3s" });
    await cluster.advance(200);
    worker.requests.length = 0;
    await cluster.advance("2500ms");
    expect(worker.requests.map(({ what }) => what.replace(/\w+$/, ""))).toEqual(
      Array(2).fill("POST /v1/kv/queues/{idle/0}/workers/"),
    );
    await kv.queue("idle").add(1);
    await cluster.advance(50);
    expect(values).toEqual([1]);
  });

  it("share commits, and neither conflict over a backlog nor all claim a lone job", slow, async () => {
    await addAll("rivals", 900);
    const workers = numbers(8).map(() => spawn());
    const values: Value[] = [];
    for (const worker of workers)
      void worker.kv.queue("rivals").work((job) => values.push(job.value), { concurrency: 4 });
    const sent = (what: string) =>
      workers.flatMap(({ requests }) => requests).filter((one) => one.what.endsWith(what));
    const reset = () => workers.map(({ requests }) => requests.splice(0));
    await addAll("rivals", 900);
    await until(() => values.length >= 1_800);
    await cluster.advance(500);
    expect(values.length).toBe(1_800);
    expect(sent("/txn").filter(({ body, succeeded }) => body.includes("active/") && !succeeded)).toEqual([]);
    expect(sent("/txn").length).toBeLessThan(1_800 / 8);
    reset();
    for (let i = 0; i < 10; i++)
      await kv
        .queue("rivals")
        .add(i)
        .then(() => cluster.advance(200));
    expect(sent("/txn").length).toBe(2 * 10);
    expect(sent("/scan").length).toBeLessThan(3 * 2 * 10);
  });

  it("move jobs of the largest size, name and id, and fail many at once", slow, async () => {
    const long = "語".repeat(128);
    const queue = kv.queue(long, bytes, { prefix: long });
    for (let i = 0; i < 5; i++) await queue.add(new Uint8Array(2 ** 20).fill(255), { attempts: 1 });
    await kv.transaction((tx) => {
      for (let i = 100; i < 400; i++)
        tx.queue(long, bytes, { prefix: long }).add(Uint8Array.of(1), { attempts: 1, id: i + long.slice(3) });
    });
    await take(queue, 305, () => Promise.reject(new Error("\0".repeat(5_000))), {
      concurrency: 400,
      onError() {},
    });
    expect(await queue.counts()).toEqual({ ...empty, failed: 305 });
    expect(await queue.retry(100 + long.slice(3))).toBe(true);
    expect((await queue.failed().toArray()).length).toBe(304);
  });

  it("run a job whose delay the test cluster has skipped", slow, async () => {
    const values: Value[] = [];
    await kv.queue("skipped").add(1, { delay: "5m" });
    void spawn()
      .kv.queue("skipped")
      .work((job) => values.push(job.value));
    await cluster.advance(100);
    await cluster.advance("5m");
    expect(values).toEqual([1]);
  });

  it("serve the other partitions while the shard of one is down", slow, async () => {
    await using own = await startTestCluster({ nodes: 3, shards: 1 });
    await own.client().admin.createKeyspace({ name: "single", shards: 6, replicas: 1 });
    await own.advance("5s");
    const client = own.client({ keyspace: "single" });
    const queue = client.queue("q", undefined, { partitions: 8 });
    await client.transaction((tx) =>
      numbers(80).map((i) => tx.queue("q", undefined, { partitions: 8 }).add(i)),
    );
    const worker = new ClientProcess(own, { keyspace: "single" });
    const values = new Set<Value>();
    const handler = (job: Job<Value>) => worker.sleep(200).then(() => values.add(job.value));
    void worker.kv.queue("q").work(handler, { concurrency: 4, ttl: "3s", backoff: 20 });
    await own.advance(500);
    await own.nodes[1]?.kill();
    const before = values.size;
    await own.advance("8s");
    expect(values.size).toBeGreaterThan(before + 20);
    expect(values.size).toBeLessThan(80);
    await own.nodes[1]?.start();
    for (let i = 0; i < 4; i++) await own.advance("5s");
    expect([values.size, await queue.counts()]).toEqual([80, empty]);
    worker.kill();
  });

  it("work in a range keyspace", async () => {
    await kv.admin.createKeyspace({ name: "ranged", partition: "range", shards: 1 });
    await until(() =>
      kv
        .keyspace("ranged")
        .get("x")
        .then(
          () => true,
          () => false,
        ),
    );
    await kv.transaction((tx) =>
      tx.keyspace("ranged").queue("q", undefined, { partitions: 2 }).add(1, { id: "a" }),
    );
    expect(await take(kv.keyspace("ranged").queue("q"), 1)).toEqual([1]);
    expect(await kv.queue("q").counts()).toEqual(empty);
  });
});

it("a plain job takes one put to add, and one claim and one deletion to run", async () => {
  const process = spawn();
  const queue = process.kv.queue("plain");
  await queue.add(0);
  await take(queue, 1);
  const sent = () => process.requests.splice(0).map(({ what }) => what.replace(/(?<=}\/\w+\/).*/, ""));
  sent();
  await queue.add(1);
  expect(sent()).toEqual(["PUT /v1/kv/queues/{plain/0}/waiting/"]);
  void queue.work(() => {});
  await cluster.advance(200);
  sent();
  await kv.queue("plain").add(2);
  await cluster.advance(200);
  expect(sent()).toEqual(["GET /v1/scan", "GET /v1/scan", "POST /v1/txn", "POST /v1/txn"]);
});

it("the stored keys and values are those of docs/internals/queue-format.md", async () => {
  const worker = spawn();
  const queue = worker.kv.queue("a/b", undefined, { prefix: "golden/" });
  await queue.add("bad", { id: "x/y", attempts: 1 });
  await queue.add("far", { id: "far" });
  await queue.add({ n: 1 });
  const handler = (job: Job<Value>): unknown => {
    if (job.value === "bad") throw Object.assign(new Error("no"), { stack: "at here" });
    return job.value === "far" ? job.postpone("2h") : forever();
  };
  void queue.work(handler, { rate: { jobs: 10, per: "1d" } });
  await until(async () => (await queue.counts()).active === 1 && (await queue.counts()).delayed === 1);
  await queue.add(Uint8Array.of(7), { delay: "3h", attempts: 3 });
  for (const priority of [0, 5, -5]) await queue.add("next", { priority });
  await queue.schedule("daily", "digest", { every: "1d" });
  await queue.pause();
  const stored = await kv.at("golden/queues/{a%2Fb/0}/", bytes).scan({}).toArray();
  const lines = stored.map(({ key, value, contentType, expires }) =>
    [key, contentType, Buffer.from(value).toString(), ...(expires ? ["expires"] : [])]
      .join(" ")
      .replace(/[\da-f]{16}00[\da-f]{14}/, "NONCE")
      .replace(/(?<=^(active|workers)\/)[\da-f]{16}/, "WORKER")
      .replace(/\d{16}/, "TIME")
      .replace(/"earlier":\[(\[\d,\d{13}\],?)+\]/, '"earlier":CLAIMS')
      .replace(/\d{13}/, "MS")
      .replace("text/plain; charset=utf-8", "text"),
  );
  expect(lines).toEqual([
    'active/WORKER/TIME/NONCE/0/10/ application/json {"n":1}',
    "delayed/TIME/NONCE/0/10/far text far",
    "delayed/TIME/NONCE/0/3/ application/octet-stream \u0007",
    "errors/x%2Fy/TIME/NONCE/1/1/x/y text Error: no\n--- stack ---\nat here",
    "failed/x%2Fy/TIME/NONCE/1/1/x/y text bad",
    "ids/far text NONCE expires",
    "ids/x/y text NONCE expires",
    "partitions/1 text ",
    "paused text ",
    "postponed/far/TIME text  expires",
    'rate/86400000 application/json {"earlier":CLAIMS,"last":1} expires',
    'schedules/daily application/json {"everyMs":86400000,"priority":0,"attempts":10,"nextMs":MS}',
    "templates/daily text digest",
    "waiting/-9999994.TIME/NONCEp5/0/10/ text next",
    "waiting/TIME/NONCE/0/10/ text next",
    "waiting/~0000005.TIME/NONCEp-5/0/10/ text next",
    "workers/WORKER text  expires",
  ]);
});
