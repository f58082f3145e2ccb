// @module-tag slow
import { expect, it } from "vitest";
import { emptyTxn, type Txn, type TxnOpResult } from "#proto";
import type { TxnOutcome } from "#router/routing";
import { type Random, seededRandom } from "#runtime";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3", "n4"];
const counters = Array.from({ length: 7 }, (_, i) => `counter-${i}`);
const countsEach = 5;

/**
 * Increments under one idempotency key after another, and repeats each through any node, before and after its
 * result.
 */
class Client {
  readonly #cluster: TestCluster;
  readonly #random: Random;
  readonly #txn: Txn;
  readonly #results = new Map<string, readonly TxnOpResult[]>();
  replayed = 0;

  constructor(cluster: TestCluster, random: Random, counter: string) {
    this.#cluster = cluster;
    this.#random = random;
    const ops = [{ kind: "increment", key: Buffer.from(counter), by: 1 }] as const;
    this.#txn = { ...emptyTxn, then: ops };
    this.#next();
  }

  get done(): number {
    return this.#results.size;
  }

  #next(): void {
    if (this.done < countsEach) this.#send(this.#random.hex(16));
  }

  #send(id: string): void {
    const { clock, nodes } = this.#cluster;
    const through = [...nodes.values()][this.#random.below(nodes.size)];
    const request = { keyspace: "default", txn: this.#txn, id, timeoutMs: 1_000 };
    through?.router.execute(request, (outcome) => this.#receive(id, outcome));
    // Some requests have short timeouts, and the node may be dead.
    clock.after(20 + this.#random.below(1_500), () => {
      if (!this.#results.has(id)) this.#send(id);
    });
  }

  #receive(id: string, outcome: TxnOutcome): void {
    if (outcome.kind !== "applied") return;
    if (outcome.replayed) this.replayed += 1;
    const results = structuredClone(outcome.results);
    expect(this.#results.get(id) ?? results).toEqual(results);
    const isNew = !this.#results.has(id);
    this.#results.set(id, results);
    if (this.#random.chance(0.3)) this.#send(id);
    if (isNew) this.#cluster.clock.after(this.#random.below(200), () => this.#next());
  }
}

/** Transfers the leadership of every shard. */
function moveLeaders({ nodes }: TestCluster, random: Random): void {
  for (const { host, shards } of nodes.values()) {
    for (const shard of shards.ledShards()) {
      const others = shards.machineOf(shard)?.descriptor?.replicas.map((r) => r.replicaId) ?? [];
      const to = others[random.below(others.length)];
      if (to !== undefined) host.transferLeader(shard, to);
    }
  }
}

it("R22: 200 clients count exactly, with one result per idempotency key, while leaders move and a node dies", () => {
  const c = new TestCluster(names, { shards: 4, replicas: 3, partition: "hash" });
  const random = seededRandom(3);
  const clients = Array.from({ length: 200 }, (_, i) => {
    return new Client(c, random.fork(`client ${i}`), counters[i % counters.length] ?? "");
  });
  for (let round = 0; round < 8; round++) {
    c.clock.advance(250);
    if (round === 2) c.crash("n2");
    if (round === 6) c.start("n2");
    moveLeaders(c, random);
  }
  c.until("all have counted", () => clients.every(({ done }) => done === countsEach));
  const counted = counters.map((counter) => {
    const outcome = c.get(counter);
    return outcome.kind === "found" ? Number(Buffer.from(outcome.stored.value).toString()) : 0;
  });
  const requested = counters.map(
    (_, i) => countsEach * clients.filter((__, n) => n % counters.length === i).length,
  );
  expect(counted).toEqual(requested);
  expect(clients.reduce((sum, { replayed }) => sum + replayed, 0)).toBeGreaterThan(200);
});
