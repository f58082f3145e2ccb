import { type Duration, Kvorum, type KvorumOptions } from "#client";
import { checkHistory } from "../checker/invariants/linearizable-history.ts";
import { Violation } from "../checker/violation.ts";
import { clientOptions } from "./clients.ts";
import { msOf } from "./duration.ts";
import { fetchFrom } from "./fetch.ts";
import type { Ground } from "./form-cluster.ts";
import { Nights } from "./paused-time.ts";
import { type Fetch, outside } from "./real-world.ts";
import { Machine } from "./test-node.ts";
import { type Pace, RealPace, VirtualPace } from "./time-driver.ts";
import type { TestCluster, TestNode } from "./types.ts";
import { UserHistory } from "./user-history.ts";

/** Who waits for something looks for it so often, ms of the cluster's time. */
const lookEveryMs = 5;
const patienceMs = 60_000;
/** The end of a long advance is lived through; machines and clients sleep through what comes before, ms. */
const awakeMs = 5_000;
/** While somebody watches, they wake up now and then: changes are kept for an hour. */
const nightMsMax = 20 * 60_000;
/** Clocks are alike, but told in whole ms. */
const roundingMs = 5;
/** Until what is past its TTL has gone, ms: at most, and between two looks. */
const expiryMsMax = 1_000;
const expiryLookMs = 25;
const eventsShown = 40;

export class Cluster implements TestCluster {
  readonly seed: number;
  readonly nodes: readonly Machine[];
  readonly fetch: Fetch;
  readonly #ground: Ground;
  readonly #history: UserHistory;
  readonly #pace: Pace;
  readonly #nights: Nights;
  #clients = 0;

  constructor(seed: number, ground: Ground, isReal: boolean) {
    const { clock, cluster, random, monitor } = ground;
    this.seed = seed;
    this.#ground = ground;
    this.#history = new UserHistory(() => clock.nowMs());
    const onError = (error: unknown): void => monitor.report(unexpected(error));
    const pace = isReal
      ? new RealPace({ clock, outside, onError })
      : new VirtualPace({ clock, outside, onError });
    this.#pace = pace;
    this.#nights = new Nights(clock);
    const shared = { pace, history: this.#history, clock };
    this.nodes = cluster.nodes.map(
      (node) => new Machine({ ...shared, node, random: random.fork(`front ${node.name}`) }),
    );
    this.fetch = fetchFrom({ machines: this.nodes, pace, wallMs: () => clock.wallMicros() / 1_000 });
  }

  client(options: Omit<KvorumOptions, "fetch" | "seams"> = {}): Kvorum {
    const { clock, random } = this.#ground;
    this.#clients += 1;
    const world = {
      ...{ clock, nights: this.#nights, random: random.fork(`client ${this.#clients}`) },
      ...{ pace: this.#pace, fetch: this.fetch },
    };
    return new Kvorum({ urls: this.nodes.map(({ url }) => url), ...options, ...clientOptions(world) });
  }

  async leaderOf(key: string | Uint8Array): Promise<TestNode> {
    const { cluster } = this.#ground;
    const bytes = Buffer.from(key).toString("latin1");
    for (let ms = 0; ms < patienceMs; ms += lookEveryMs) {
      const shard = cluster.shardOf(bytes);
      const leader = shard === undefined ? undefined : cluster.leaderOf(shard);
      const node = this.nodes.find(({ name }) => name === leader?.name);
      if (node !== undefined) return node;
      await this.#pace.pass(lookEveryMs);
    }
    throw new Error(`the shard of ${JSON.stringify(key)} has no leader: ${cluster.describeReadiness()}`);
  }

  partition(...sides: readonly (readonly TestNode[])[]): () => void {
    const sideOf = (name: string): number =>
      sides.findIndex((side) => side.some((node) => node.name === name));
    const applies = (from: string, to: string): boolean => sideOf(from) !== sideOf(to);
    return this.#ground.cluster.links.add({ applies, link: { cut: true } });
  }

  network({ drop = 0, delay }: { readonly drop?: number; readonly delay?: Duration }): () => void {
    const delayMs = delay === undefined ? undefined : msOf(delay);
    const slow = delayMs === undefined ? {} : { delayMsMin: delayMs, delayMsMax: delayMs };
    return this.#ground.cluster.links.add({
      applies: (from, to) => from !== to,
      link: { loss: drop, ...slow },
    });
  }

  async advance(duration: Duration): Promise<void> {
    const { nodes } = this.#ground.cluster;
    let leftMs = msOf(duration);
    while (leftMs > 2 * awakeMs) {
      const nightMs = Math.min(leftMs - awakeMs, this.#pace.isListenedTo ? nightMsMax : leftMs);
      await this.#sleep(nightMs);
      await this.#pace.advance(awakeMs);
      leftMs -= nightMs + awakeMs;
    }
    if (leftMs > 0) await this.#pace.advance(leftMs);
    const isExpiring = (): boolean => nodes.some((node) => node.hasOverdueKeys);
    for (let late = 0; late < expiryMsMax && isExpiring(); late += expiryLookMs) {
      await this.#pace.advance(expiryLookMs);
    }
  }

  async #sleep(ms: number): Promise<void> {
    const sleepers = this.#ground.cluster.nodes.filter((node) => node.isUp && !node.paused);
    for (const node of sleepers) node.pause();
    this.#nights.begin();
    await this.#pace.advance(ms);
    this.#nights.end();
    for (const node of sleepers) node.resume();
  }

  check(): Promise<void> {
    const { cluster, clock, monitor, trace } = this.#ground;
    const movedMs = this.nodes.reduce((sum, node) => sum + node.movedMs, 0);
    const clocks = { zeroMs: clock.wallMicros() / 1_000 - clock.nowMs(), offMsMax: roundingMs + movedMs };
    try {
      if (monitor.violation !== undefined) throw monitor.violation;
      cluster.checkTiling();
      cluster.compareStates();
      checkHistory(this.#history.joined(), { clocks });
      return Promise.resolve();
    } catch (error) {
      const { message } = error instanceof Error ? error : new Error(String(error));
      const events = trace.timeline().slice(-eventsShown);
      const again = `It comes again with startTestCluster({ seed: ${this.seed} }), or KVORUM_TEST_SEED=${this.seed}.`;
      const story = ["What happened before, in ms of the cluster's time:", ...events].join("\n  ");
      return Promise.reject(new Error(`${message}\n${again}\n${story}`, { cause: error }));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const node of this.nodes) await node.kill();
    this.#pace.stop();
  }
}

function unexpected(error: unknown): Violation {
  const what = error instanceof Error ? (error.stack ?? error.message) : String(error);
  return new Violation("no unexpected exception", what);
}
