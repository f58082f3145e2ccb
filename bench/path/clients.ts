import { type ClientWrite, emptyTxn, encodeKey, type GroupId } from "#proto";
import { executeOps } from "#router/routing";
import { invariant, type Random } from "#runtime";
import type { Member, PathCluster } from "./cluster.ts";

/**
 * `put-keyed` has a new idempotency key, and `put-session` a sequence number of one session that all clients
 * share. `txn` is a put under a condition on its key. `transfer` is the commit of a transfer: two such puts
 * in one transaction, whose keys no other one in flight has. `get-leader` reads under the leader's lease.
 */
export type Operation =
  "put" | "put-keyed" | "put-session" | "txn" | "transfer" | "get" | "get-leader" | "stale";
export const operations: readonly Operation[] = [
  "put",
  "get",
  "get-leader",
  "stale",
  "put-keyed",
  "put-session",
  "txn",
  "transfer",
];

/**
 * `leader`: each request goes to the node that leads its key. `copyset`: the same, but only for the keys of
 * the first node's copyset, so that the other nodes are idle. `any`: each client stays with one node.
 */
export type Routing = "leader" | "copyset" | "any";
export const routings: readonly Routing[] = ["leader", "copyset", "any"];

/** A request of an open loop. */
export interface Scheduled {
  readonly dueMs: number;
  readonly operation: Operation;
  readonly key: number;
  readonly to: "leader" | "follower";
}

const consistencies = { get: "linearizable", "get-leader": "leader", stale: "stale" } as const;

export function isRead(operation: Operation): operation is keyof typeof consistencies {
  return operation in consistencies;
}

const valueBytes = 128;
/**
 * The request timeout in disk syncs, each counted as at least 1 ms. It is many times a request's latency, yet
 * short enough that deduplication records, which live until their deadline (R23), soon reach a steady state.
 */
const timeoutSyncs = 20;

/**
 * The time from a response to the client's next request, which models HTTP, sockets and the client. With this
 * value a turn carries about as many commands as on a real node: 4 to 5 with 64 clients.
 */
const clientMs = 0.5;

/** Clients that call the nodes' routers, each with one request in flight. */
export class Clients {
  readonly #cluster: PathCluster;
  readonly #timeoutMs: number;
  readonly #random: Random;
  readonly #keys: readonly Uint8Array[];
  /** The leader of each key. Leaders do not change during a measurement. */
  #leaders: readonly Member[] | undefined;
  #copysetKeys: readonly number[] | undefined;
  readonly #values: readonly Uint8Array[];
  readonly #unanswered = new Set<number>();
  #sequence = 0;
  #lowest = 1;
  #accountsUsed = 0;
  #lastSentMs = 0;

  constructor(cluster: PathCluster, keys: number, random: Random, timeoutMs?: number) {
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs ?? timeoutSyncs * Math.max(1, cluster.syncMs);
    this.#random = random;
    this.#keys = Array.from({ length: keys }, (_, at) => new Uint8Array(Buffer.from(`key-${at}`)));
    this.#values = Array.from({ length: 64 }, () =>
      Uint8Array.from({ length: valueBytes }, () => random.below(256)),
    );
  }

  /** Writes each key that `routing` uses once. */
  fill(routing: Routing = "any"): void {
    const keys = this.#keysOf(routing);
    let next = 0;
    // A client draws a key before it learns that no request is left.
    const draw = (): number => keys[next++ % keys.length] as number;
    const requests = keys.length + (routing === "any" ? 0 : 256);
    this.#finish(this.#start("put", 256, requests, draw, this.#leadersFor(routing)));
  }

  /** @returns the elapsed virtual time, ms */
  run(operation: Operation, clients: number, requests: number, routing: Routing): number {
    const startMs = this.#cluster.nowMs;
    this.#finish(this.start(operation, clients, requests, routing));
    return this.#cluster.nowMs - startMs;
  }

  /** Starts the clients. The caller runs the cluster. @returns whether all requests have completed */
  start(operation: Operation, clients: number, requests: number, routing: Routing): () => boolean {
    const keys = this.#keysOf(routing);
    const draw = (): number => keys[this.#random.below(keys.length)] as number;
    return this.#start(operation, clients, requests, draw, this.#leadersFor(routing));
  }

  #leadersFor(routing: Routing): readonly Member[] | undefined {
    if (routing === "any") return undefined;
    this.#leaders ??= this.#keys.map((key) => this.#leaderOf(key));
    return this.#leaders;
  }

  #keysOf(routing: Routing): readonly number[] {
    const all = [...this.#keys.keys()];
    if (routing !== "copyset") return all;
    const held = new Set(this.#cluster.members[0]?.node.host.groups());
    this.#copysetKeys ??= all.filter((at) => held.has(this.#shardOf(this.#keys[at] as Uint8Array)));
    return this.#copysetKeys;
  }

  /**
   * Sends each request when it is due, and runs the cluster for at least `durationMs`.
   * @returns the sum of the latencies in virtual time, ms
   */
  runScheduled(requests: readonly Scheduled[], durationMs: number): number {
    const cluster = this.#cluster;
    const startMs = cluster.nowMs;
    let [left, totalMs] = [requests.length, 0];
    for (const [at, { dueMs, operation, key, to }] of requests.entries()) {
      cluster.runFor(startMs + dueMs - cluster.nowMs);
      const leader = this.#leaderOf(this.#keys[key] as Uint8Array);
      const others = cluster.members.filter((member) => member !== leader);
      const member = to === "leader" ? leader : (others[at % others.length] as Member);
      member.loop.arrive(0, () => {
        const sentMs = member.loop.nowMs();
        this.#send(member, operation, key, () => {
          left -= 1;
          totalMs += member.loop.nowMs() - sentMs;
        });
      });
    }
    cluster.runFor(startMs + durationMs - cluster.nowMs);
    this.#finish(() => left === 0);
    return totalMs;
  }

  keyOfEachShard(): readonly number[] {
    return [...new Map(this.#keys.map((key, at) => [this.#shardOf(key), at])).values()];
  }

  #finish(isDone: () => boolean): void {
    // An invariant that fails inside a response's callback is only logged, and its request then never
    // completes.
    while (!isDone()) {
      this.#cluster.turn();
      invariant(this.#cluster.nowMs < this.#lastSentMs + 2 * this.#timeoutMs, "every request completes");
    }
  }

  #shardOf(key: Uint8Array): GroupId {
    const routes = this.#cluster.members[0]?.node.routes;
    const keyspace = routes?.keyspace("default");
    invariant(routes !== undefined && keyspace !== undefined, "the default keyspace is routed");
    const { partition, slots } = keyspace.descriptor;
    const shard = routes.lookup(keyspace, encodeKey(key, partition, slots))?.shard;
    invariant(shard !== undefined, "every key has a shard");
    return shard.id;
  }

  #leaderOf(key: Uint8Array): Member {
    const shard = this.#shardOf(key);
    const leader = this.#cluster.members.find(({ node }) => node.host.view(shard)?.role === "leader");
    invariant(leader !== undefined, "every key has a leader");
    return leader;
  }

  #start(
    operation: Operation,
    clients: number,
    requests: number,
    draw: () => number,
    leaders: readonly Member[] | undefined,
  ): () => boolean {
    const { members } = this.#cluster;
    this.#lastSentMs = this.#cluster.nowMs;
    let left = requests;
    let completed = 0;
    const next = (previous: Member, delayMs: number): void => {
      if (leaders === undefined) return previous.loop.arrive(delayMs, () => send(previous, draw));
      const at = draw();
      const leader = leaders[at] as Member;
      leader.loop.arrive(delayMs, () => send(leader, () => at));
    };
    const send = (member: Member, key: () => number): void => {
      if (left === 0) return;
      left -= 1;
      this.#send(member, operation, key(), () => {
        completed += 1;
        next(member, clientMs);
      });
    };
    for (let i = 0; i < clients; i++) next(members[i % members.length] as Member, 0);
    return () => completed >= requests;
  }

  #nextWrite({ loop }: Member): ClientWrite {
    const startedMs = Math.floor(loop.wallMicros() / 1_000);
    const sequence = ++this.#sequence;
    this.#unanswered.add(sequence);
    while (!this.#unanswered.has(this.#lowest)) this.#lowest += 1;
    return { session: "00000000000000c1", sequence, lowestUnanswered: this.#lowest, startedMs };
  }

  #send(member: Member, operation: Operation, at: number, done: () => void): void {
    this.#lastSentMs = this.#cluster.nowMs;
    const { router } = member.node;
    const target = { keyspace: "default", key: this.#keys[at] as Uint8Array, timeoutMs: this.#timeoutMs };
    if (operation === "txn" || operation === "transfer") {
      const { key: drawn, ...rest } = target;
      const account = (): Uint8Array => this.#keys[this.#accountsUsed++ % this.#keys.length] as Uint8Array;
      const keys = operation === "txn" ? [drawn] : [account(), account()];
      const value = this.#values[0] as Uint8Array;
      const txn = {
        ...emptyTxn,
        if: keys.map((key) => ({ kind: "exists", key, exists: true }) as const),
        then: keys.map((key) => ({ kind: "put", key, value, contentType: "" }) as const),
      };
      router.execute({ ...rest, txn }, ({ kind }) => {
        invariant(kind === "applied", `a transaction runs; got ${kind}`);
        done();
      });
      return;
    }
    if (!isRead(operation)) {
      const value = this.#values[at % this.#values.length] as Uint8Array;
      const ops = [{ kind: "put", key: target.key, value, contentType: "" }] as const;
      const id = operation === "put-keyed" ? this.#random.hex(18) : undefined;
      const client = operation === "put-session" ? this.#nextWrite(member) : undefined;
      executeOps(router, { ...target, ops, id, client }, ({ kind }) => {
        if (client !== undefined) this.#unanswered.delete(client.sequence);
        invariant(kind === "put", `a put succeeds; got ${kind}`);
        done();
      });
      return;
    }
    const consistency = consistencies[operation];
    router.read({ ...target, consistency }, ({ kind }) => {
      // A follower may not have applied the first write of a key yet.
      const isLagging = kind === "absent" && consistency === "stale";
      invariant(kind === "found" || isLagging, `a written key is found; got ${kind}`);
      done();
    });
  }
}
