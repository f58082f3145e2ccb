import type { KvCommand, NodeId, ShardDescriptor, WriteResponse } from "#proto";
import { invariant, type Random } from "#runtime";
import { type ShardCluster, type TestRoutes, testKeyspace } from "./cluster.ts";

interface Pending {
  readonly sequence: number;
  readonly value: string;
  deadlineMicros: number;
  /** Counts the sends. A newer send voids the timer of an older one. */
  tries: number;
}

/**
 * The only writer of its keys. Each put is conditional on the last acknowledged revision, so a lost write, a
 * write applied twice or a lost session record shows as a failed condition.
 */
export class Writer {
  readonly session: string;
  readonly keys: readonly Uint8Array[];
  readonly #cluster: ShardCluster;
  readonly #routes: TestRoutes;
  readonly #random: Random;
  /** The last acknowledged write of each key. */
  readonly acknowledged: { revision: number; value: string }[];
  /** All acknowledged values of each key. */
  readonly values: string[][];
  acked = 0;
  deadlines = 0;
  mismatches = 0;
  stopped = false;
  #sequence = 0;
  #at = 0;
  #clockMicros = 0;
  #pending: Pending | undefined;

  constructor(cluster: ShardCluster, routes: TestRoutes, index: number, keys: readonly Uint8Array[]) {
    this.#cluster = cluster;
    this.#routes = routes;
    this.#random = cluster.random.fork(`writer${index}`);
    this.session = index.toString(16).padStart(16, "0");
    this.keys = keys;
    this.acknowledged = keys.map(() => ({ revision: 0, value: "" }));
    this.values = keys.map(() => []);
  }

  get idle(): boolean {
    return this.#pending === undefined;
  }

  start(): void {
    this.#next();
  }

  #next(): void {
    if (this.stopped) return;
    this.#sequence += 1;
    this.#at = this.#random.below(this.keys.length);
    this.#pending = { sequence: this.#sequence, value: `v${this.#sequence}`, deadlineMicros: 0, tries: 0 };
    this.#renew(this.#pending);
    this.#send(this.#pending);
  }

  #renew(pending: Pending): void {
    const aliveMicros = 50_000 + this.#random.below(3_000_000);
    pending.deadlineMicros = Math.max(this.#clockMicros, this.#cluster.clock.wallMicros()) + aliveMicros;
  }

  #send(pending: Pending): void {
    const key = this.keys[this.#at] ?? new Uint8Array(0);
    const shard = this.#routes.lookup(key);
    pending.tries += 1;
    const mine = pending.tries;
    if (shard === undefined || pending.tries % 20 === 0)
      this.#routes.learn(this.#cluster.descriptors().values());
    const node = shard && this.#target(shard);
    // Some responses are lost; others arrive after the next attempt.
    const lost = this.#random.chance(0.1);
    if (shard !== undefined && node !== undefined) {
      const { deadlineMicros } = pending;
      this.#cluster.write(node, shard.id, this.#command(pending, shard, key), (answer) => {
        if (this.#pending !== pending || lost) return;
        this.#onResponse(pending, mine, deadlineMicros, answer);
      });
      if (this.#pending !== pending) return;
    }
    this.#again(pending, mine, 60 + this.#random.below(300));
  }

  #command(pending: Pending, shard: ShardDescriptor, key: Uint8Array): KvCommand {
    const { sequence, deadlineMicros, value } = pending;
    const { revision } = this.acknowledged[this.#at] ?? { revision: 0 };
    return {
      attempt: { session: this.session, sequence, lowestUnanswered: sequence, deadlineMicros },
      version: shard.epoch.version,
      keyspace: testKeyspace,
      key,
      operation: {
        kind: "put",
        value: Buffer.from(value),
        contentType: "",
        condition: revision === 0 ? { noneMatch: "any" } : { match: [revision] },
      },
    };
  }

  #target(shard: ShardDescriptor): NodeId | undefined {
    const leader = this.#cluster.leaderOf(shard.id);
    if (leader !== undefined && this.#random.chance(0.9)) return leader;
    return shard.replicas[this.#random.below(Math.max(1, shard.replicas.length))]?.nodeId;
  }

  #again(pending: Pending, mine: number, ms: number): void {
    this.#cluster.clock.after(ms, () => {
      if (this.#pending === pending && pending.tries === mine) this.#send(pending);
    });
  }

  #onResponse(pending: Pending, mine: number, deadlineMicros: number, response: WriteResponse): void {
    const { result, clockMicros } = response;
    this.#clockMicros = Math.max(this.#clockMicros, clockMicros);
    switch (result.kind) {
      case "put":
        this.acknowledged[this.#at] = { revision: result.revision, value: pending.value };
        this.values[this.#at]?.push(pending.value);
        this.acked += 1;
        this.#pending = undefined;
        this.#cluster.clock.after(this.#random.below(80), () => this.#next());
        return;
      case "deadline":
        if (deadlineMicros !== pending.deadlineMicros) return;
        this.deadlines += 1;
        this.#renew(pending);
        break;
      case "epoch_mismatch":
        this.mismatches += 1;
        this.#routes.learn(result.current);
        break;
      case "rejected":
        invariant(
          false,
          `writer ${this.session} ${pending.value} of key ${this.keys[this.#at]?.toString()}: told ${JSON.stringify(this.acknowledged[this.#at])}, there is ${result.revision}`,
        );
        break;
      default:
        break;
    }
    if (pending.tries === mine) this.#again(pending, mine, 5 + this.#random.below(20));
  }
}
