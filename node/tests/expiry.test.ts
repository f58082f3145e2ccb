// @module-tag slow
import { expect, it } from "vitest";
import { emptyTxn, type TxnOp } from "#proto";
import type { TxnOutcome } from "#router/routing";
import { TestCluster } from "../testing/cluster.ts";

const keyOf = (n: number): string => `key-${String(n).padStart(5, "0")}`;
/** How long after the end of its TTL a key must be gone. The clocks in these tests agree. */
const latestMs = 1_000;

class Cluster extends TestCluster {
  execute(...ops: readonly TxnOp[]): TxnOutcome {
    const intent = { keyspace: "default", txn: { ...emptyTxn, then: ops }, timeoutMs: 5_000 };
    return this.wait("the transaction", (done) => this.any.router.execute(intent, done));
  }

  putFor(ttlMs: number, ...keys: readonly string[]): void {
    const value = Buffer.from("v");
    const ops = keys.map((key) => ({
      kind: "put" as const,
      key: Buffer.from(key),
      value,
      contentType: "",
      lifetime: { kind: "for", ms: ttlMs } as const,
    }));
    expect(this.execute(...ops)).toMatchObject({ kind: "applied" });
  }

  /** How many of the keys exist. */
  left(count: number): number {
    let left = 0;
    for (let n = 0; n < count; n++) if (this.get(keyOf(n)).kind === "found") left += 1;
    return left;
  }

  leaderOf(shard: number): string {
    const leads = ([, { shards }]: (typeof entries)[number]): boolean => shards.ledShards().includes(shard);
    const entries = [...this.nodes];
    this.until("a leader", () => [...this.nodes].some(leads));
    return [...this.nodes].find(leads)?.[0] ?? "";
  }

  end(operation: string, parameters: Record<string, unknown>): void {
    const { body } = this.admin(operation, parameters);
    const { operation: id } = body as { operation: string };
    const stateOf = (): string =>
      (this.admin("operations.get", { id }).body as { state: string } | undefined)?.state ?? "running";
    this.until(operation, () => stateOf() !== "running");
    expect(stateOf()).toBe("done");
  }
}

const names = ["n1", "n2", "n3"];
const shape = { shards: 1, replicas: 3, partition: "range" } as const;

it("R26: keys expire on time in a quiesced shard whose leader dies when they are due", () => {
  const c = new Cluster(names, shape);
  for (let n = 0; n < 20; n++) c.putFor(10_000, keyOf(n));
  const startMs = c.clock.nowMs();
  c.clock.advance(5_000);
  expect(c.node(c.leaderOf(1)).host.view(1)?.quiesced).toBe(true);
  expect(c.left(20)).toBe(20);
  c.clock.advance(startMs + 9_900 - c.clock.nowMs());
  c.crash(c.leaderOf(1));
  c.leaderOf(1);
  c.clock.advance(latestMs);
  expect(c.left(20)).toBe(0);
});

it("R26: TTLs follow their keys through splits, moves and merges", () => {
  const c = new Cluster([...names, "n4"], shape);
  const startMs = c.clock.nowMs();
  for (let n = 0; n < 40; n++) c.putFor(60_000 - (c.clock.nowMs() - startMs), keyOf(n));
  c.end("shards.split", { id: 1, at: keyOf(20) });
  c.until("whole", () => c.isHealthy);
  const [gone = ""] = names.filter((name) => name !== c.leaderOf(1));
  c.end("nodes.decommission", { name: gone });
  c.until("whole", () => c.isHealthy);
  const shards = [...(c.model?.shards.keys() ?? [])].sort((a, b) => a - b);
  expect(shards).toHaveLength(2);
  c.end("shards.merge", { id: shards[1], with: shards[0] });
  expect(c.clock.nowMs() - startMs).toBeLessThan(59_000);
  expect(c.left(40)).toBe(40);
  c.clock.advance(startMs + 60_000 + latestMs - c.clock.nowMs());
  expect(c.left(40)).toBe(0);
});

it("R25: a leader whose clock jumps ahead expires no key early", () => {
  const c = new Cluster();
  let ahead: string | undefined;
  for (const name of names) {
    const clock = c.skewedClock(() => (name === ahead ? 3_600_000_000 : 0));
    c.start(name, { clock, ...(name === "n1" ? { bootstrap: shape } : {}) });
  }
  c.until("ready", () => c.nodes.size === 3 && c.isHealthy);
  c.putFor(60_000, keyOf(0));
  const leader = c.leaderOf(1);
  ahead = leader;
  c.until("another leader", () => c.leaderOf(1) !== leader);
  c.clock.advance(20_000);
  expect(c.left(1)).toBe(1);
  c.clock.advance(45_000);
  expect(c.left(1)).toBe(0);
});
