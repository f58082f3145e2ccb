/** What each operation of `npm run bench -- --only operations` costs, one call at a time. @module */
import * as client from "#client";
import { type GroupId, placementMethods, ratesMethod, routesMethod, tokenMethods } from "#proto";
import { seededRandom } from "#runtime";
import { type Fixture, preload } from "../scenarios/operations/fixture.ts";
import { operations } from "../scenarios/operations/operations.ts";
import { rowNames } from "../scenarios/operations/rows.ts";
import { fullKvorum } from "../scenarios/operations/stores.ts";
import type { Layout } from "../servers/kvorum.ts";
import { type Member, PathCluster } from "./cluster.ts";
import { Served } from "./served.ts";

export const costNames = ["entries", "packets", "calls", "seeks", "virtualMs"] as const;
type CostName = (typeof costNames)[number];

/** Per call. An entry counts once, and not for each replica. */
export type Costs = Readonly<Record<CostName, number>>;

const shardsOf: Readonly<Record<Layout, number>> = { range: 1, hash: 16 };
const warmUpCalls = 4;
const countedCalls = 6;
/** The wait before and after the measured part of a call, in which the work behind a response ends. */
const gapMs = 20;
/** Each row starts at a multiple of this, so that a change of one row hardly moves the others. */
const alignMs = 100;
/** The wait before a row, in which routers send the deferred cleanup of earlier transactions. */
const cleanupMs = 2_000;

/** The requests that nodes send whether or not they have clients. */
const periodicMethods: ReadonlySet<number> = new Set([
  ...Object.values(placementMethods),
  ...Object.values(tokenMethods),
  ratesMethod,
  routesMethod,
]);

/** @returns the costs by the operation's name and the layout */
export async function measureOperationCosts(): Promise<ReadonlyMap<string, Costs>> {
  return new Map([...(await measureLayout("range")), ...(await measureLayout("hash"))]);
}

async function measureLayout(layout: Layout): Promise<ReadonlyMap<string, Costs>> {
  const cluster = new PathCluster({ partition: layout, shards: shardsOf[layout], syncMs: 0.3 });
  const served = new Served(cluster);
  await served.open();
  const store = fullKvorum(client, served.kv);
  const fixture: Fixture = { storeAt: () => store, prefixes: 100, watches: 10, value: Buffer.alloc(128) };
  await served.settle(preload(fixture));
  const meter = new Meter(cluster);
  const costs = new Map<string, Costs>();
  let nextId = 0;
  for (const name of rowNames) {
    const operation = await served.settle(operations[name](fixture));
    const random = seededRandom(`path/${name}`);
    const call = async (): Promise<void> => {
      const timed = <T>(work: () => Promise<T>): Promise<T> => meter.measure(work);
      await served.settle(operation.call({ store, draw: random.below(2 ** 30), id: nextId++, timed }));
    };
    cluster.runFor(cleanupMs + alignMs - (cluster.nowMs % alignMs));
    for (let i = 0; i < warmUpCalls; i++) await call();
    meter.take();
    for (let i = 0; i < countedCalls; i++) await call();
    costs.set(`${name}, ${layout}`, meter.take());
    await served.settle(operation.end?.());
  }
  cluster.close();
  return costs;
}

class Meter {
  readonly #cluster: PathCluster;
  #calls = 0;
  #measured: Costs[] = [];

  constructor(cluster: PathCluster) {
    this.#cluster = cluster;
    for (const { node } of cluster.members) {
      const { rpc } = node;
      const [send, call] = [rpc.send.bind(rpc), rpc.call.bind(rpc)];
      rpc.send = (to, method, ...rest) => send(to, this.#count(method), ...rest);
      rpc.call = (to, method, ...rest) => call(to, this.#count(method), ...rest);
    }
  }

  #count(method: number): number {
    if (!periodicMethods.has(method)) this.#calls += 1;
    return method;
  }

  async measure<T>(work: () => Promise<T>): Promise<T> {
    this.#cluster.runFor(gapMs);
    const before = this.#totals();
    const result = await work();
    const virtualMs = this.#cluster.nowMs;
    this.#cluster.runFor(gapMs);
    const after = { ...this.#totals(), virtualMs };
    this.#measured.push(costsOf((name) => after[name] - before[name]));
    return result;
  }

  /** @returns the means since the last `take` */
  take(): Costs {
    const measured = this.#measured;
    this.#measured = [];
    return costsOf((name) => measured.reduce((sum, costs) => sum + costs[name], 0) / measured.length);
  }

  #totals(): Costs {
    const { members, network, nowMs } = this.#cluster;
    return {
      entries: entriesOf(members),
      packets: network.counts.packets,
      calls: this.#calls,
      seeks: members.reduce((sum, { base }) => sum + base.seeks, 0),
      virtualMs: nowMs,
    };
  }
}

/** The sum of the groups' last indexes. A follower may lag, because its leader defers entries (ADR 62). */
function entriesOf(members: readonly Member[]): number {
  const lastIndexes = new Map<GroupId, number>();
  for (const { host } of members.map(({ node }) => node)) {
    for (const group of host.groups())
      lastIndexes.set(group, Math.max(lastIndexes.get(group) ?? 0, host.view(group)?.lastIndex ?? 0));
  }
  return [...lastIndexes.values()].reduce((sum, index) => sum + index, 0);
}

function costsOf(costOf: (name: CostName) => number): Costs {
  return Object.fromEntries(costNames.map((name) => [name, costOf(name)])) as Record<CostName, number>;
}
