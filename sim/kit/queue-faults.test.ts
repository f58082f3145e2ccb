/**
 * A model test of queues. Producers and workers with wrong clocks die and pause while nodes and the network
 * fail. `QUEUE_SEEDS=200` runs more seeds.
 */
import { expect, it } from "vitest";
import * as z from "zod";
import { counter, type Job, json, KvorumError } from "#client";
import { type Random, seededRandom } from "#runtime";
import { ClientProcess, type ProcessOptions } from "./client-process.ts";
import { startTestCluster, type TestCluster, type TestNode } from "./mod.ts";

/**
 * What a handler does with the job.
 * - `plain` returns, and `poison` kills its worker. All others call `complete`.
 * - `flaky` throws in its first run, and `late` throws after it has completed.
 * - `pausing` pauses its worker once, between the reads and the commit of `complete`.
 */
const kinds = ["plain", "complete", "unawaited", "twice", "flaky", "late", "pausing", "poison"] as const;
const Task = z.object({ id: z.string(), kind: z.enum(kinds) });
type Task = z.infer<typeof Task>;

const attempts = 3;
const workers = 3;
const ttlMs = 3_000;
const stepMs = 500;

interface Plan {
  readonly seed: number;
  readonly faults: number;
  readonly rewrite?: ProcessOptions["rewrite"];
}

class Model {
  readonly tasks: Task[] = [];
  /** The runs of each job since it was added or retried. */
  readonly runs = new Map<string, number>();
  readonly #cluster: TestCluster;
  readonly #plan: Plan;
  readonly #random: Random;
  readonly #workers: ClientProcess[] = [];
  /** The steps until each paused process resumes. */
  readonly #paused = new Map<ClientProcess, number>();
  readonly #hasPaused = new Set<string>();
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

  /** Adds a job. After an error, whose outcome may be unknown, another process adds it with the same id. */
  async produce(kind: Task["kind"]): Promise<void> {
    const task = { id: `${kind}-${this.tasks.length}`, kind };
    this.tasks.push(task);
    const options = { id: task.id, attempts, delay: this.#random.below(3) === 0 ? 700 : 0 };
    for (;;) {
      const process = this.#startProcess();
      const isDeaf = this.#random.below(4) === 0;
      process.losesResponse = ({ body }) => isDeaf && body.includes(task.id);
      const queueOptions = { partitions: 1 + this.#random.below(2) };
      try {
        if (this.#random.below(2) === 0)
          await process.kv.queue("q", json(Task), queueOptions).add(task, options);
        else await process.kv.transaction((tx) => tx.queue("q", json(Task), queueOptions).add(task, options));
        return;
      } catch (error) {
        if (!KvorumError.is(error) || !error.retryable) throw error;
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
    const { rewrite } = this.#plan;
    return new ClientProcess(this.#cluster, { skewMs, timeout: "2s", ...(rewrite && { rewrite }) });
  }

  #startWorker(): ClientProcess {
    const process = this.#startProcess();
    const options = { concurrency: 1 + this.#random.below(3), ttl: ttlMs, backoff: 200 };
    const working = process.kv.queue("q", json(Task)).work((job) => this.#handle(process, job), options);
    working.catch((error: unknown) => this.#errors.push(error));
    return process;
  }

  #pause(process: ClientProcess, steps: number): void {
    process.pause();
    this.#paused.set(process, steps);
  }

  async #handle(process: ClientProcess, job: Job<Task>): Promise<void> {
    const { id, kind } = job.value;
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
  await using cluster = await startTestCluster({ seed: plan.seed, shards: 2 });
  const model = new Model(cluster, plan);
  const kv = cluster.client({ timeout: "30s" });
  const queue = kv.queue("q", json(Task));
  try {
    const adds = [model.produce("poison")];
    for (let i = 0; i < plan.faults; i++) {
      adds.push(...kinds.slice(0, -1).map((kind) => model.produce(kind)));
      await model.fault((plan.seed + i) % 5);
    }
    await Promise.all(adds);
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
  const done = await kv.at("done/", counter).scan({}).toArray();
  const completing = model.tasks.filter(({ kind }) => kind !== "plain" && kind !== "poison");
  expect(
    Object.fromEntries(done.map(({ key, value }) => [key, value])),
    "each complete applies once",
  ).toEqual(Object.fromEntries(completing.map(({ id }) => [id, 1])));
  expect(model.tasks.filter(({ id, kind }) => kind === "plain" && !model.runs.has(id))).toEqual([]);
  expect(await queue.failed().toArray()).toMatchObject([{ id: "poison-0", attempts }]);
  expect(await queue.counts()).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 1 });
  await cluster.check();
}

/** The bug of a `complete` that commits whether or not the job is still at its key. */
function withoutFence(body: string): string {
  const transaction = JSON.parse(body) as { if: { key?: string; revision?: number }[] };
  const kept = transaction.if.filter(({ key, revision }) => !(revision && key?.includes("}/active/")));
  return JSON.stringify({ ...transaction, if: kept });
}

const title = "R92: no job is lost and each complete applies once, under faults: seed %i";
const seeds = Array.from({ length: Number(process.env["QUEUE_SEEDS"] ?? 5) }, (_, i) => 3 + i);

it.each([1, 2])(title, (seed) => run({ seed, faults: 1 }));

it.each(seeds)(title, { tags: ["slow"] }, (seed) => run({ seed, faults: 5 }));

it("R92: the model finds a complete without its fence", { tags: ["slow"] }, async () => {
  await expect(run({ seed: 1, faults: 3, rewrite: withoutFence })).rejects.toThrow(
    "each complete applies once",
  );
});
