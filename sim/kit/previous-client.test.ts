/**
 * The recorded client of the last release works beside this one, on one queue and one collection, while
 * processes of both die. `RELEASE_SEEDS=50` runs more seeds.
 */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { Cron } from "croner";
import { expect, it } from "vitest";
import * as z from "zod";
import * as current from "#client";
import { type Random, seededRandom } from "#runtime";
import { ClientProcess } from "./client-process.ts";
import { startTestCluster, type TestCluster } from "./mod.ts";

const recorded = readFileSync(new URL("../../test/releases/bcf4b11e/client.mjs.gz", import.meta.url));
const moduleUrl = `data:text/javascript;base64,${gunzipSync(recorded).toString("base64")}`;
/** It has the present types, because every release's API is a subset of the next one's. */
const previous: typeof current = await import(/* @vite-ignore */ moduleUrl);
const releases = { old: previous, new: current };
type Release = keyof typeof releases;

/** What the first run of a job does. Every later one completes it, as does a handler that lacks the call. */
const kinds = ["plain", "throws", "kills", "postpones", "fails", "hangs"] as const;
const Task = z.object({ kind: z.enum(kinds), by: z.enum(["old", "new"]) });
type Task = z.infer<typeof Task>;
const Post = z.object({ slug: z.string(), tags: z.array(z.string()) });
type Post = z.infer<typeof Post>;

const stepMs = 250;
const stepsMin = 60;
const stepsMax = 400;
const tags = ["a", "b", "c", "d"];

/** A run goes on until each of these has happened, so that it cannot pass without them. */
const required = [
  "old ran a job of new",
  "new ran a job of old",
  "old ran a priority",
  "old ran a scheduled job",
  "old ran a job after new postpones",
  "old ran a job after old kills",
  "old ran a job after new kills",
  "new ran a job after old kills",
  "new hangs",
  "cancelled a job of old",
  "cancelled a job of new",
  "old retried a failed job",
  "old put ok",
  "old put conflict",
  "old delete ok beside tags",
  "new put ok beside tags",
  "new put duplicate",
];

/** Makes the producers store a trace context in their jobs. */
const tracer: NonNullable<current.KvorumOptions["tracer"]> = {
  span: (_traced, work) => work({ traceparent: `00-${"1".repeat(32)}-${"2".repeat(16)}-01`, note() {} }),
  untraced: (work) => work(),
};

const cron: current.CronFunction = (expression, after, timezone) =>
  new Cron(expression, { timezone }).nextRun(after);

function queueOf(release: Release, kv: current.Kvorum): current.Queue<Task> {
  return kv.queue("q", releases[release].json(Task), { partitions: 2, ...(release === "new" && { cron }) });
}

function postsOf(kv: current.Kvorum) {
  const slug = { by: (post: Post) => post.slug, unique: true } as const;
  const tag = { each: (post: Post) => post.tags };
  return kv.collection("posts", { codec: current.json(Post), indexes: { slug, tag } });
}

/** @param hasTag - it has an index with the name of the multi-valued one, which must not pass for that */
function oldPostsOf(kv: current.Kvorum, hasTag: boolean) {
  const slug = { by: (post: Post) => post.slug, unique: true } as const;
  const tag = { by: (post: Post) => post.tags[0] };
  return kv.collection("posts", { codec: previous.json(Post), indexes: hasTag ? { slug, tag } : { slug } });
}

class Deployment {
  readonly seen = new Set<string>();
  readonly added = new Map<string, Task & { readonly priority: number }>();
  readonly cancelled = new Set<string>();
  /** The ids of the scheduled jobs that have started. */
  readonly scheduled = new Set<string>();
  readonly clients: Readonly<Record<Release, current.Kvorum>>;
  hasTags = false;
  readonly #cluster: TestCluster;
  readonly #random: Random;
  readonly #workers: ClientProcess[] = [];
  /** What the first run of each job did, and in which release. */
  readonly #firstRuns = new Map<string, string>();
  readonly #errors: unknown[] = [];

  constructor(cluster: TestCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
    this.clients = { old: this.#start("old").kv, new: this.#start("new").kv };
  }

  /** Replaces the dead workers, and lets time pass. */
  async step(): Promise<void> {
    for (const [i, release] of (["old", "new", "old", "new"] as const).entries())
      if (!this.#workers[i]?.isAlive) this.#workers[i] = this.#startWorker(release);
    await this.#cluster.advance(stepMs);
    expect(this.#errors).toEqual([]);
  }

  killWorker(): void {
    this.#workers[this.#random.below(this.#workers.length)]?.kill();
  }

  async produce(): Promise<void> {
    const random = this.#random;
    const by = this.#anyRelease();
    const task = { kind: kinds[random.below(kinds.length)] ?? "plain", by };
    const priority = by === "new" ? random.below(3) - 1 : 0;
    const options = {
      attempts: 50,
      ...(random.chance(0.5) && { id: `job-${this.added.size}` }),
      ...(random.chance(0.4) && { delay: 700 }),
      ...(by === "new" && { priority }),
    };
    const { id } = await queueOf(by, this.clients[by]).add(task, options);
    this.added.set(id, { ...task, priority });
    if (!random.chance(0.2)) return;
    if (!(await queueOf("new", this.clients.new).cancel(id))) return;
    this.cancelled.add(id);
    this.seen.add(`cancelled a job of ${by}`);
  }

  async retryFailed(): Promise<void> {
    const release = this.#anyRelease();
    const queue = queueOf(release, this.clients[release]);
    for (const { id, error } of await queue.failed().toArray()) {
      expect([id, error]).toEqual([id, expect.stringContaining("Error: invalid")]);
      expect(await queue.retry(id)).toBe(true);
      this.seen.add(`${release} retried a failed job`);
    }
  }

  /** Writes a post from a new process, which may die during the write. */
  async write(): Promise<void> {
    const random = this.#random;
    const release = this.#anyRelease();
    const process = this.#start(release);
    const posts =
      release === "new" ? postsOf(process.kv) : oldPostsOf(process.kv, this.hasTags && random.chance(0.5));
    const key = `p${random.below(8)}`;
    const post = { slug: `s${random.below(12)}`, tags: tags.filter(() => random.chance(0.5)) };
    const what = random.chance(0.25) ? "delete" : "put";
    const suffix = this.hasTags ? " beside tags" : "";
    const note = (error: unknown): void => {
      if (!releases[release].KvorumError.is(error, "conflict", "duplicate")) this.#errors.push(error);
      else this.seen.add(`${release} ${what} ${error.code}`);
    };
    const written = what === "put" ? posts.put(key, post) : posts.delete(key);
    const noted = written.then(() => this.seen.add(`${release} ${what} ok${suffix}`), note);
    if (random.chance(0.8)) return void (await noted);
    await this.#cluster.advance(1 + random.below(15));
    process.kill();
  }

  #anyRelease(): Release {
    return this.#random.chance(0.5) ? "old" : "new";
  }

  #start(release: Release): ClientProcess {
    const options = { Client: releases[release].Kvorum, timeout: "30s" } as const;
    return new ClientProcess(this.#cluster, release === "new" ? { ...options, tracer } : options);
  }

  #startWorker(release: Release): ClientProcess {
    const process = this.#start(release);
    const limits = release === "new" && ({ timeout: "1s", rate: { jobs: 20, per: "1s" } } as const);
    const options = { concurrency: 2, ttl: "3s", backoff: 20, onError() {}, ...limits } as const;
    queueOf(release, process.kv)
      .work((job) => this.#handle(release, process, job), options)
      .catch((error: unknown) => this.#errors.push(error));
    return process;
  }

  async #handle(release: Release, process: ClientProcess, job: current.Job<Task>): Promise<void> {
    const { id, value } = job;
    const firstRun = this.#firstRuns.get(id);
    if (firstRun === undefined) {
      this.#firstRuns.set(id, `${release} ${value.kind}`);
      this.seen.add(`${release} ${value.kind}`);
      if (value.kind === "throws") throw new Error("try again");
      if (value.kind === "kills") process.kill();
      if (release === "new" && value.kind === "postpones") return job.postpone(300);
      if (release === "new" && value.kind === "fails") return job.fail(new Error("invalid"));
      if (release === "new" && value.kind === "hangs") await process.sleep(1_500);
    }
    if (id.includes("@")) this.scheduled.add(id);
    await job.complete((tx) => tx.increment(`done/${id}`));
    this.seen.add(`${release} ran ${id.includes("@") ? "a scheduled job" : `a job of ${value.by}`}`);
    if (firstRun !== undefined) this.seen.add(`${release} ran a job after ${firstRun}`);
    if (this.added.get(id)?.priority) this.seen.add(`${release} ran a priority`);
  }
}

/** Compares each index with the records, by its reads and by the stored entries. */
async function checkPosts({ clients, hasTags }: Deployment): Promise<void> {
  const posts = postsOf(clients.new);
  await using snapshot = await clients.new.snapshot();
  const records = await snapshot.at("posts!records/", current.json(Post)).scan({}).toArray();
  const entries = await snapshot.at("posts!index/", current.text).scan({}).toArray();
  const expected = records.flatMap(({ key, value }) =>
    [value.slug, ...(hasTags ? value.tags : [])].map((indexed) => `${current.tuple(indexed)} ${key}`),
  );
  const stored = entries.map(({ key, value }) => `${/\/(.*?!)/.exec(key)?.[1]} ${value}`);
  expect(stored.sort()).toEqual(expected.sort());
  expect(new Set(records.map(({ value }) => value.slug)).size).toBe(records.length);
  if (hasTags) expect(await posts.checkIndexes()).toEqual([]);
}

async function run(seed: number): Promise<void> {
  await using cluster = await startTestCluster({ seed, shards: 2, startTime: new Date("2026-01-01") });
  const random = seededRandom(seed);
  const deployment = new Deployment(cluster, random);
  const { clients, seen } = deployment;
  const queue = queueOf("new", clients.new);
  const posts = postsOf(clients.new);
  await oldPostsOf(clients.old, false).put("p0", { slug: "s0", tags });
  const tick = { kind: "plain", by: "new" } as const;
  await queue.schedule("every", tick, { every: "2s", priority: 1, attempts: 50 });
  await queue.schedule("cron", tick, { cron: "*/3 * * * * *", attempts: 50 });

  const switchTags = async (): Promise<void> => {
    await (deployment.hasTags ? posts.dropIndex("tag") : posts.buildIndex("tag"));
    deployment.hasTags = !deployment.hasTags;
  };
  const missing = (): string[] => required.filter((event) => !seen.has(event));
  for (let step = 1; step <= stepsMax && (step <= stepsMin || missing().length > 0); step++) {
    const isSwitching = step % 15 === 0;
    await Promise.all([
      deployment.step(),
      deployment.produce(),
      deployment.write(),
      deployment.write(),
      isSwitching && switchTags(),
    ]);
    if (isSwitching) await checkPosts(deployment);
    if (step % 10 === 0) await deployment.retryFailed();
    if (step % 25 === 0) deployment.killWorker();
    if (step % 40 === 20) await queue.pause();
    if (step % 40 === 26) await queue.resume();
  }
  expect(missing()).toEqual([]);

  await Promise.all([queue.resume(), queue.unschedule("every"), queue.unschedule("cron")]);
  const jobKeys = async (): Promise<string[]> => {
    await using snapshot = await clients.new.snapshot();
    const entries = await snapshot.scan({ prefix: "queues/" }, { keysOnly: true }).toArray();
    return entries
      .map(({ key }) => key)
      .filter((key) => /}\/(waiting|delayed|active|failed|errors)\//.test(key));
  };
  for (let step = 0; step < stepsMax && (await jobKeys()).length > 0; step++) {
    await deployment.retryFailed();
    await deployment.step();
  }
  expect(await jobKeys()).toEqual([]);
  const ids = [...deployment.added.keys(), ...deployment.scheduled].filter(
    (id) => !deployment.cancelled.has(id),
  );
  const done = await clients.new.at("done/", current.counter).scan({}).toArray();
  expect(Object.fromEntries(done.map(({ key, value }) => [key, value]))).toEqual(
    Object.fromEntries(ids.map((id) => [id, 1])),
  );

  if (!deployment.hasTags) await switchTags();
  await checkPosts(deployment);
  const records = await posts.scan({}).toArray();
  for (const tag of tags) {
    const tagged = await posts
      .index("tag")
      .scan({ start: tag, end: `${tag}~` })
      .toArray();
    const expected = records.filter(({ value }) => value.tags.includes(tag));
    expect(tagged.map(({ key }) => key)).toEqual(expected.map(({ key }) => key));
  }
  await cluster.check();
}

const seeds = Array.from({ length: Number(process.env["RELEASE_SEEDS"] ?? 1) }, (_, i) => i + 1);

it.each(seeds)(
  "R91, R92: beside the last release, every job completes once and indexes agree with records: seed %i",
  { tags: ["slow"] },
  run,
);
