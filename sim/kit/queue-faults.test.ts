// @module-tag slow
/**
 * A model test of queues. Producers and workers with wrong clocks die and pause while nodes and the network
 * fail. Jobs are also cancelled, ranked, scheduled, postponed and paused, and odd seeds limit their rate.
 * `SEEDS=200` runs more seeds.
 */
import { expect, it } from "vitest";
import * as z from "zod";
import { counter, type Job, json, KvorumError, type Queue } from "#client";
import { type Random, seededRandom } from "#runtime";
import { ClientProcess, type ProcessOptions } from "./client-process.ts";
import { startTestCluster, type TestCluster, type TestNode } from "./mod.ts";
import { QueueHistory } from "./queue-history.ts";

/**
 * What a handler does with the job.
 * - `plain` returns, and `poison` kills its worker. All others call `complete`.
 * - `flaky` throws in its first run, and `late` throws after it has completed.
 * - `pausing` pauses its worker once, between the reads and the commit of `complete`.
 * - `postponing` postpones its first run, and `cancelled` races with a transaction that cancels it.
 */
const kinds = [
  "plain",
  "complete",
  "unawaited",
  "twice",
  "flaky",
  "late",
  "pausing",
  "postponing",
  "cancelled",
  "poison",
] as const;
const Task = z.object({ kind: z.enum(kinds) });
type Task = z.infer<typeof Task>;

const attempts = 3;
const workers = 3;
const ttlMs = 3_000;
const stepMs = 500;
const rate = { jobs: 4, per: 1_000 };
const priorities = [3, 0, -1];

interface Plan {
  readonly seed: number;
  readonly faults: number;
  readonly rewrite?: ProcessOptions["rewrite"];
}

const isLimited = ({ seed }: Plan): boolean => seed % 2 === 1;

class Model {
  readonly tasks: (Task & { readonly id: string })[] = [];
  /** The ids of the jobs that were added together, by falling priority. */
  readonly ranked: string[][] = [];
  /** The runs of each job since it was added or retried. */
  readonly runs = new Map<string, number>();
  /** Pauses the next worker that adds a scheduled job, so that another can add that period's job first. */
  delaysNextTick = false;
  readonly #cluster: TestCluster;
  readonly #plan: Plan;
  readonly #random: Random;
  readonly #workers: ClientProcess[] = [];
  /** The steps until each paused process resumes. */
  readonly #paused = new Map<ClientProcess, number>();
  readonly #hasPaused = new Set<string>();
  readonly #hasPostponed = new Set<string>();
  readonly #errors: unknown[] = [];

  constructor(cluster: TestCluster, plan: Plan) {
    this.#cluster = cluster;
    this.#plan = plan;
    this.#random = seededRandom(plan.seed);
  }

  /** Replaces the dead workers, and lets time pass. */
  async step(): Promise<void> {
    for (let i = 0; i < workers; i++) if (!this.#workers[i]?.isAlive) this.#workers[i] = this.#startWorker();
    await this.#cluster.advance(stepMs);
    for (const [process, left] of this.#paused) {
      this.#paused.set(process, left - 1);
      if (left > 0) continue;
      this.#paused.delete(process);
      process.resume();
    }
    expect(this.#errors).toEqual([]);
  }

  get isAnyPaused(): boolean {
    return this.#paused.size > 0;
  }

  async produce(kind: Task["kind"]): Promise<void> {
    const id = this.#newTask(kind);
    const delay = this.#random.below(3) === 0 ? 700 : 0;
    const options = { id, attempts, delay, priority: this.#random.below(3) - 1 };
    await this.#insist(id, 1 + this.#random.below(2), (queue, { kv }) =>
      this.#random.below(2) === 0
        ? queue.add({ kind }, options)
        : kv.transaction((tx) => queue.in(tx).add({ kind }, options)),
    );
    if (kind === "cancelled") await this.#cancel(id);
  }

  /** Adds one job of each priority, the lowest first. */
  async produceRanked(): Promise<void> {
    const jobs = priorities.map((priority) => ({ id: this.#newTask("complete"), attempts, priority }));
    this.ranked.push(jobs.map(({ id }) => id));
    await this.#insist("complete-", 1, (queue, { kv }) =>
      kv.transaction((tx) => {
        for (const options of jobs.toReversed()) queue.in(tx).add({ kind: "complete" }, options);
      }),
    );
  }

  /** The first run of each of its jobs fails. */
  declareSchedule(): Promise<void> {
    return this.#insist("templates/", 1, (queue) =>
      queue.schedule("tick", { kind: "flaky" }, { every: "2s", attempts }),
    );
  }

  async pauseQueue(): Promise<void> {
    await this.#insist("paused", 1, (queue) => queue.pause());
    await this.#startProcess().sleep(this.#random.below(1_000));
    await this.#insist("paused", 1, (queue) => queue.resume());
  }

  /** Half of the transactions wait before they commit, so that a worker may claim the job first. */
  #cancel(id: string): Promise<void> {
    return this.#insist(id, 1, (queue, process) =>
      process.kv.transaction(async (tx) => {
        if (!(await queue.in(tx).cancel(id))) return;
        tx.increment(`done/${id}`);
        await process.sleep(this.#random.below(2) * 900);
      }),
    );
  }

  #newTask(kind: Task["kind"]): string {
    const id = `${kind}-${this.tasks.length}`;
    this.tasks.push({ id, kind });
    return id;
  }

  /**
   * After an error, whose outcome may be unknown, another process makes the call again.
   * @param marker - some processes lose the responses to the transactions that contain this
   */
  async #insist(
    marker: string,
    partitions: number,
    call: (queue: Queue<Task>, process: ClientProcess) => Promise<unknown>,
  ): Promise<void> {
    for (;;) {
      const process = this.#startProcess();
      const isDeaf = this.#random.below(4) === 0;
      process.losesResponse = ({ body }) => isDeaf && body.includes(marker);
      try {
        await call(process.kv.queue("q", json(Task), { partitions }), process);
        return;
      } catch (error) {
        // A wrong clock makes a client's first write fail with `bad_parameter`, if an attempt was in doubt.
        if (!KvorumError.is(error) || !(error.retryable || error.outcome === "unknown")) throw error;
      }
    }
  }

  /** Injects a fault into the cluster and one into a worker, and removes the first again. */
  async fault(kind: number): Promise<void> {
    const cluster = this.#cluster;
    const node = cluster.nodes[this.#random.below(cluster.nodes.length)] as TestNode;
    let heal: (() => unknown) | undefined;
    if (kind === 0) {
      await node.kill({ loseUnsynced: true });
      heal = () => node.start();
    } else if (kind === 1) heal = cluster.partition([node]);
    else if (kind === 2) await node.pause("1s");
    else if (kind === 3) heal = cluster.network({ drop: 0.1, delay: 5 });
    else heal = cluster.partition(...cluster.nodes.map((one) => [one]));
    await this.step();
    const victim = this.#workers[this.#random.below(workers)] as ClientProcess;
    for (const worker of this.#workers) worker.skewMs += 60_000 * (this.#random.below(3) - 1);
    const fate = this.#random.below(3);
    if (fate === 0) victim.kill();
    else if (fate === 1) this.#pause(victim, 1 + this.#random.below(12));
    else victim.losesResponse = ({ body }) => body !== "" && this.#random.below(4) === 0;
    for (let steps = kind === 4 ? 6 : 2; steps > 0; steps--) await this.step();
    await heal?.();
  }

  close(): void {
    for (const worker of this.#workers) worker.kill();
  }

  #startProcess(): ClientProcess {
    const skewMs = [0, 400, -3_600_000, 3_600_000][this.#random.below(4)] ?? 0;
    const clockRate = [1, 1, 0.9, 1.3][this.#random.below(4)] ?? 1;
    const { rewrite } = this.#plan;
    return new ClientProcess(this.#cluster, {
      skewMs,
      clockRate,
      timeout: "2s",
      ...(rewrite && { rewrite }),
    });
  }

  #startWorker(): ClientProcess {
    const process = this.#startProcess();
    process.beforeRequest = ({ body }) => {
      if (!this.delaysNextTick || !body.includes("}/schedules/")) return;
      this.delaysNextTick = false;
      this.#pause(process, 2);
    };
    const limit = isLimited(this.#plan) ? rate : undefined;
    const options = { concurrency: 1 + this.#random.below(3), ttl: ttlMs, backoff: 200, rate: limit };
    const working = process.kv.queue("q", json(Task)).work((job) => this.#handle(process, job), options);
    working.catch((error: unknown) => this.#errors.push(error));
    return process;
  }

  #pause(process: ClientProcess, steps: number): void {
    process.pause();
    this.#paused.set(process, steps);
  }

  async #handle(process: ClientProcess, job: Job<Task>): Promise<void> {
    const { id } = job;
    const { kind } = job.value;
    if (kind === "postponing" && !this.#hasPostponed.has(id)) {
      this.#hasPostponed.add(id);
      return job.postpone(300);
    }
    const runs = (this.runs.get(id) ?? 0) + 1;
    this.runs.set(id, runs);
    if (runs > attempts) this.#errors.push(`${id} has run ${runs} times`);
    if (kind === "poison") process.kill();
    await process.sleep(this.#random.below(2) * this.#random.below(400));
    if (kind === "plain") return;
    if (kind === "flaky" && runs === 1) throw new Error("flaky");
    const complete = (): Promise<void> =>
      job.complete((tx) => {
        tx.increment(`done/${id}`);
        if (kind !== "pausing" || this.#hasPaused.has(id)) return;
        this.#hasPaused.add(id);
        this.#pause(process, (2 * ttlMs) / stepMs);
      });
    if (kind === "unawaited") return void complete();
    await (kind === "twice" ? Promise.allSettled([complete(), complete()]) : complete());
    if (kind === "late") throw new Error("late");
  }
}

async function run(plan: Plan): Promise<void> {
  const startTime = new Date(Date.UTC(2026, 0, 1, 0, 0, plan.seed));
  await using cluster = await startTestCluster({ seed: plan.seed, shards: 2, startTime });
  const model = new Model(cluster, plan);
  const kv = cluster.client({ timeout: "30s" });
  const queue = kv.queue("q", json(Task));
  const history = await QueueHistory.record(kv);
  try {
    const adds = [model.produce("poison")];
    for (let i = 0; i < plan.faults; i++) {
      adds.push(...kinds.slice(0, -1).map((kind) => model.produce(kind)));
      adds.push(model.produceRanked(), model.declareSchedule(), model.declareSchedule());
      if (i % 2 === 0) adds.push(model.pauseQueue());
      await model.fault((plan.seed + i) % 5);
    }
    let isProduced = false;
    const produced = Promise.all(adds).finally(() => (isProduced = true));
    while (!isProduced) await model.step();
    await produced;
    const scheduled = history.scheduled().length;
    const isTickPending = (): boolean => model.delaysNextTick || model.isAnyPaused;
    model.delaysNextTick = true;
    for (let steps = 0; history.scheduled().length <= scheduled || isTickPending(); steps++) {
      expect(steps, "the schedule survives").toBeLessThan(60);
      await model.step();
    }
    await queue.unschedule("tick");
    // A job that has died with three workers is set aside, and runs again like an operator's retry.
    const isDrained = async (): Promise<boolean> => {
      for await (const { id } of queue.failed()) {
        if (id.startsWith("poison")) continue;
        model.runs.delete(id);
        await queue.retry(id);
      }
      const keys = await kv.transaction((tx) => tx.scan({ prefix: "queues/" }));
      const left = keys.filter(({ key }) => /}\/(waiting|delayed|active|failed)\/(?!poison)/.test(key));
      return left.length === 0 && !model.isAnyPaused;
    };
    for (let rounds = 0; !(await isDrained()); rounds++) {
      expect(rounds, "the queue drains").toBeLessThan(60);
      for (let i = 0; i < 4; i++) await model.step();
    }
    await model.step();
  } finally {
    model.close();
  }
  await kv.put("queues/end", "");
  while (!history.hasEnded) await cluster.advance(100);
  const ticks = history.scheduled();
  expect(ticks, "a period has one job").toEqual([...new Set(ticks)]);
  expect(history.claimedEarly(), "no job is early").toEqual([]);
  expect(history.claimedWhilePaused(), "the pause holds").toEqual([]);
  expect(
    model.ranked.flatMap((ids) => history.claimedOutOfOrder(ids)),
    "priorities hold",
  ).toEqual([]);
  if (isLimited(plan)) expect(history.mostClaimsWithin(rate.per), "the rate holds").toBe(rate.jobs);
  const done = await kv.at("done/", counter).scan({}).toArray();
  const completing = model.tasks.filter(({ kind }) => kind !== "plain" && kind !== "poison");
  expect(
    Object.fromEntries(done.map(({ key, value }) => [key, value])),
    "each job is completed or cancelled once",
  ).toEqual(Object.fromEntries([...completing.map(({ id }) => id), ...ticks].map((id) => [id, 1])));
  expect(model.tasks.filter(({ id, kind }) => kind === "plain" && !model.runs.has(id))).toEqual([]);
  expect(await queue.failed().toArray()).toMatchObject([{ id: "poison-0", attempts }]);
  expect(await queue.counts()).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 1 });
  await cluster.check();
}

/** The bug of transactions that commit whatever the revisions of these keys are. */
function ignoring(keys: RegExp): (body: string) => string {
  return (body) => {
    const transaction = JSON.parse(body) as { if: { key?: string; revision?: number }[] };
    const kept = transaction.if.filter(({ key = "", revision }) => revision === undefined || !keys.test(key));
    return JSON.stringify({ ...transaction, if: kept });
  };
}

const title = "R92, R97: no job is lost, repeated or started out of its time, under faults: seed %i";
const seeds = Array.from({ length: Number(process.env["SEEDS"] ?? 1) }, (_, i) => 2 + i);

// The first seed has a rate, and each later one has every kind of fault.
it.each([1])(title, (seed) => run({ seed, faults: 1 }));

it.each(seeds)(title, (seed) => run({ seed, faults: 5 }));

it.each([
  ["complete", /}\/active\//, "each job is completed or cancelled once"],
  ["schedule", /}\/schedules\//, "a period has one job"],
])("R92, R97: the model finds a %s without its condition", async (_, keys, violated) => {
  // Which seeds find the bug, and by which check, changes with every request that a worker makes.
  let failures = "";
  for (let seed = 2; seed <= 24 && !failures.includes(violated); seed += 2)
    await run({ seed, faults: 1, rewrite: ignoring(keys) }).catch((error) => (failures += `${error}\n`));
  expect(failures).toContain(violated);
});
