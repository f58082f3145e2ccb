import { setTimeout as delay } from "node:timers/promises";
import type { Kvorum as Client } from "#client";
import { until } from "#test/support";
import type { Kvorum } from "../../servers/kvorum.ts";
import { urlOf } from "../../servers/served.ts";

export const moveNodes = 4;
const polling = { everyMs: 250, limitMs: 600_000 };
/** Garbage below this size may never be worth a compaction. */
const garbageBytesLeftMax = 2 ** 20;

interface Move {
  readonly shard: number;
  readonly from: string;
  readonly to: string;
  /** The compactions of the node `from` before the move. */
  readonly compactions: number;
}

/** Moves a follower of the default keyspace's one shard, and watches that as any build allows. */
export class Mover {
  readonly #kvorum: Kvorum;
  readonly #client: Client;
  readonly #names = Array.from({ length: moveNodes }, (_, at) => `n${at + 1}`);
  #last: Move | undefined;

  constructor(kvorum: Kvorum, client: Client) {
    this.#kvorum = kvorum;
    this.#client = client;
  }

  /** Polls as the other phases do, so that the cost of polling is subtracted with the rest. */
  async idle(ms: number): Promise<void> {
    for (const endMs = performance.now() + ms; performance.now() < endMs;) {
      await this.#metrics("n1");
      await delay(polling.everyMs);
    }
  }

  async plan(): Promise<Move> {
    const { id, leader, replicas } = await this.#shard();
    const holders = replicas.map(({ node }) => node);
    const from = holders.find((node) => node !== leader);
    const to = this.#names.find((node) => !holders.includes(node));
    if (from === undefined || to === undefined) throw new Error(`no replica of ${holders} can move`);
    const compactions = (await this.#metrics(from))("kvorum_storage_compactions_total");
    this.#last = { shard: id, from, to, compactions };
    return this.#last;
  }

  /** Resolves when the old replica has left its group. */
  async copy({ shard, from, to }: Move): Promise<void> {
    await this.#client.admin.moveReplica(shard, { from, to });
    const hasLeft = async (): Promise<boolean> =>
      (await this.#shard()).replicas.every(({ node }) => node !== from);
    await until(`${from} has left`, hasLeft, polling);
  }

  /** Resolves when the old replica's rows are deleted and compacted, and no further ones follow. */
  async untilReclaimed({ from, compactions }: Move): Promise<void> {
    let calmPolls = 0;
    const isReclaimed = async (): Promise<boolean> => {
      const metric = await this.#metrics(from);
      const hasCompacted = metric("kvorum_storage_compactions_total") > compactions;
      const isCalm = hasCompacted && metric("kvorum_storage_reclaimable_bytes") < garbageBytesLeftMax;
      calmPolls = isCalm ? calmPolls + 1 : 0;
      return calmPolls === 4;
    };
    await until(`${from} has freed the space`, isReclaimed, polling);
  }

  /** The size of all snapshots so far. */
  async sentBytes(): Promise<number> {
    const pages = await Promise.all(this.#names.map((name) => this.#metrics(name)));
    return pages.reduce((sum, metric) => sum + metric("kvorum_raft_snapshot_bytes_sent_total"), 0);
  }

  /** Counts the keys of the newest replica, by making it the leader. */
  async countOnNewReplica(): Promise<number> {
    if (this.#last === undefined) throw new Error("no replica has moved");
    const { shard, to } = this.#last;
    await this.#client.admin.transferLeader(shard, { to });
    await until(`${to} leads`, async () => (await this.#shard()).leader === to, polling);
    return this.#client.count({}, { consistency: "leader" });
  }

  async #shard(): Promise<Awaited<ReturnType<Client["admin"]["listShards"]>>[number]> {
    const [shard] = await this.#client.admin.listShards({ keyspace: "default" });
    if (shard === undefined) throw new Error("the default keyspace has no shard");
    return shard;
  }

  /** @returns a function that gives the value of a metric without labels */
  async #metrics(node: string): Promise<(name: string) => number> {
    const host = this.#kvorum.hosts[this.#names.indexOf(node)];
    if (host === undefined) throw new Error(`the cluster has no node ${node}`);
    const page = await (await fetch(`${urlOf(host)}/metrics`)).text();
    return (name) => Number(new RegExp(`^${name} (\\S+)$`, "m").exec(page)?.[1]);
  }
}
