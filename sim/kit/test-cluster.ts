import { type Duration, Kvorum, type KvorumOptions } from "#client";
import { checkHistory } from "../checker/invariants/linearizable-history.ts";
import { checkTransactions } from "../checker/invariants/serializable-history.ts";
import { unexpectedException } from "../checker/violation.ts";
import { clientOptions } from "./clients.ts";
import { msOf } from "./duration.ts";
import { fetchFrom } from "./fetch.ts";
import type { Simulation } from "./form-cluster.ts";
import type { BodyStream } from "./http-server.ts";
import { PausedTime } from "./paused-time.ts";
import { type Fetch, realWorld } from "./real-world.ts";
import { SimTestNode } from "./test-node.ts";
import { RealTimeDriver, type TimeDriver, VirtualTimeDriver } from "./time-driver.ts";
import type { TestCluster, TestNode } from "./types.ts";
import { UserHistory } from "./user-history.ts";
import { Workers } from "./workers.ts";

/** The polling interval of `leaderOf`, in virtual ms. */
const pollMs = 5;
const leaderTimeoutMs = 60_000;
/** A long `advance` pauses nodes and clients, and simulates only this much after each pause. */
const simulatedMs = 5_000;
/** A pause ends this long before a job is due, so that its worker has learned the time by then. */
const leadMs = 2_000;
/** While workers run, a long `advance` waits for their handlers after each step of this length. */
const stepMs = 100;
/** Covers floating-point rounding. */
const toleranceMs = 1e-3;
/**
 * While a user's watch is open, paused nodes must resume periodically, because changes are kept for an hour.
 */
const pauseMsMax = 20 * 60_000;
/** The tolerance for rounding: the nodes' clocks agree, but times are reported in whole ms. */
const roundingMs = 5;
/** How long `advance` waits for expired keys to be deleted and due jobs to start, and how often it checks. */
const expiryMsMax = 1_000;
const expiryPollMs = 25;
const eventsShown = 40;

export class Cluster implements TestCluster {
  readonly seed: number;
  readonly nodes: readonly SimTestNode[];
  readonly fetch: Fetch;
  readonly #simulation: Simulation;
  readonly #history: UserHistory;
  readonly #time: TimeDriver;
  readonly #pausedTime: PausedTime;
  readonly #workers: Workers;
  readonly #userStreams = new Set<BodyStream>();
  #clients = 0;

  constructor(seed: number, simulation: Simulation, isReal: boolean) {
    const { clock, cluster, random, monitor } = simulation;
    this.seed = seed;
    this.#simulation = simulation;
    this.#history = new UserHistory(() => clock.nowMs());
    const onError = (error: unknown): void => monitor.report(unexpectedException(error));
    const time = isReal
      ? new RealTimeDriver({ clock, realWorld, onError })
      : new VirtualTimeDriver({ clock, realWorld, onError });
    this.#time = time;
    this.#pausedTime = new PausedTime(clock);
    this.#workers = new Workers(clock, time, realWorld);
    const shared = { time, history: this.#history, clock };
    this.nodes = cluster.nodes.map(
      (node) => new SimTestNode({ ...shared, node, random: random.fork(`front ${node.name}`) }),
    );
    this.fetch = fetchFrom({
      machines: this.nodes,
      time,
      userStreams: this.#userStreams,
      wallMs: () => clock.wallMicros() / 1_000,
    });
  }

  client(options: Omit<KvorumOptions, "fetch" | "seams"> = {}): Kvorum {
    const allNodes = "url" in options ? {} : { urls: this.nodes.map(({ url }) => url) };
    return new Kvorum({ ...allNodes, ...options, ...this.clientSeams() });
  }

  /** The network, clock and randomness of a new client. */
  clientSeams(): KvorumOptions {
    const { clock, random } = this.#simulation;
    this.#clients += 1;
    const world = {
      clock,
      pausedTime: this.#pausedTime,
      random: random.fork(`client ${this.#clients}`),
      time: this.#time,
      workers: this.#workers,
      fetch: this.fetch,
    };
    return clientOptions(world);
  }

  async leaderOf(key: string | Uint8Array): Promise<TestNode> {
    const { cluster } = this.#simulation;
    const bytes = Buffer.from(key).toString("latin1");
    for (let ms = 0; ms < leaderTimeoutMs; ms += pollMs) {
      const shard = cluster.shardOf(bytes);
      const leader = shard === undefined ? undefined : cluster.leaderOf(shard);
      const node = this.nodes.find(({ name }) => name === leader?.name);
      if (node !== undefined) return node;
      await this.#time.pass(pollMs);
    }
    throw new Error(`the shard of ${JSON.stringify(key)} has no leader: ${cluster.describeReadiness()}`);
  }

  partition(...sides: readonly (readonly TestNode[])[]): () => void {
    const sideOf = (name: string): number =>
      sides.findIndex((side) => side.some((node) => node.name === name));
    const applies = (from: string, to: string): boolean => sideOf(from) !== sideOf(to);
    return this.#simulation.cluster.links.add({ applies, link: { cut: true } });
  }

  network({ drop = 0, delay }: { readonly drop?: number; readonly delay?: Duration }): () => void {
    const delayMs = delay === undefined ? undefined : msOf(delay);
    const slow = delayMs === undefined ? {} : { delayMsMin: delayMs, delayMsMax: delayMs };
    return this.#simulation.cluster.links.add({
      applies: (from, to) => from !== to,
      link: { loss: drop, ...slow },
    });
  }

  async advance(duration: Duration): Promise<void> {
    const { clock, cluster } = this.#simulation;
    const ms = msOf(duration);
    if (ms > 2 * simulatedMs) await this.#advanceFar(clock.nowMs() + ms);
    else if (ms > 0) await this.#time.advance(ms);
    const isPending = (): boolean =>
      this.#workers.isWaking || cluster.nodes.some((node) => node.hasOverdueKeys);
    for (let late = 0; late < expiryMsMax && isPending(); late += expiryPollMs) {
      await this.#time.advance(expiryPollMs);
    }
  }

  /** Skips the periods in which no job is due. */
  async #advanceFar(endMs: number): Promise<void> {
    const { clock } = this.#simulation;
    const workers = this.#workers;
    // The test may just have added a job.
    workers.noteActivity();
    while (endMs - clock.nowMs() > 2 * simulatedMs) {
      const limitMs = this.#userStreams.size > 0 ? clock.nowMs() + pauseMsMax : endMs;
      const resumeMs = (): number => Math.min(limitMs, endMs - simulatedMs, workers.nextDueMs - leadMs);
      if (resumeMs() - clock.nowMs() < simulatedMs) {
        await this.#simulate(stepMs);
        continue;
      }
      await workers.keep(Math.ceil(resumeMs() - clock.nowMs()));
      await this.#skip(resumeMs() - clock.nowMs());
      const skippedToMs = clock.nowMs();
      await workers.keep(0);
      await this.#simulate(skippedToMs + simulatedMs - clock.nowMs());
    }
    await this.#simulate(endMs - clock.nowMs());
  }

  async #simulate(ms: number): Promise<void> {
    const { clock } = this.#simulation;
    const endMs = clock.nowMs() + ms;
    while (endMs - clock.nowMs() > toleranceMs) {
      const leftMs = endMs - clock.nowMs();
      await this.#time.advance(this.#workers.isAnyRunning ? Math.min(stepMs, leftMs) : leftMs);
      await this.#workers.handlersReturned();
    }
  }

  async #skip(ms: number): Promise<void> {
    if (ms <= 0) return;
    const paused = this.#simulation.cluster.nodes.filter((node) => node.isUp && !node.paused);
    for (const node of paused) node.pause();
    this.#pausedTime.begin();
    await this.#time.advance(ms);
    this.#pausedTime.end();
    for (const node of paused) node.resume();
  }

  check(): Promise<void> {
    const { cluster, clock, monitor, trace } = this.#simulation;
    const movedMs = this.nodes.reduce((sum, node) => sum + node.movedMs, 0);
    const clocks = { zeroMs: clock.wallMicros() / 1_000 - clock.nowMs(), offMsMax: roundingMs + movedMs };
    try {
      if (monitor.violation !== undefined) throw monitor.violation;
      cluster.checkTiling();
      cluster.compareStates();
      checkHistory(this.#history.byKey(), { clocks });
      for (const group of this.#history.byTransaction()) checkTransactions(group);
      return Promise.resolve();
    } catch (error) {
      const { message } = error instanceof Error ? error : new Error(String(error));
      const events = trace.timeline().slice(-eventsShown);
      const replay = `To reproduce, use startTestCluster({ seed: ${this.seed} }) or KVORUM_TEST_SEED=${this.seed}.`;
      const timeline = ["Preceding events (ms of cluster time):", ...events].join("\n  ");
      return Promise.reject(new Error(`${message}\n${replay}\n${timeline}`, { cause: error }));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.nodes) await node.kill();
    this.#time.stop();
  }
}
