// @module-tag slow
import { describe, expect, it } from "vitest";
import { emptyTxn } from "#proto";
import type { RangeDeleteOutcome, ScanIntent, ScanOutcome, TxnOutcome } from "#router/routing";
import { TestCluster } from "../testing/cluster.ts";

const none: Uint8Array = new Uint8Array(0);
const all: Omit<ScanIntent, "keyspace"> = {
  range: { start: none, end: none },
  reverse: false,
  keysOnly: false,
  limit: 40,
  maxBytes: 2 ** 22,
  consistency: "linearizable",
  timeoutMs: 5_000,
};

class Cluster extends TestCluster {
  #turn = 0;

  /** Through each node in turn. */
  scan(intent: Partial<ScanIntent>): Exclude<ScanOutcome, { kind: "failed" }> {
    const nodes = [...this.nodes.values()];
    const node = nodes[this.#turn++ % nodes.length] ?? this.any;
    const request = { keyspace: "default", ...all, ...intent };
    const outcome = this.wait<ScanOutcome>("a page", (done) => node.router.scan(request, done));
    if (outcome.kind !== "scanned") throw new Error(JSON.stringify(outcome));
    return outcome;
  }

  putAll(keyspace: string, keys: readonly string[], kind: "put" | "delete" = "put"): void {
    const ops = keys.map((key) => ({
      ...(kind === "put" ? { kind, value: Buffer.from(`of ${key}`), contentType: "text/plain" } : { kind }),
      key: Buffer.from(key),
    }));
    for (let at = 0; at < ops.length; at += 500) {
      const intent = { keyspace, txn: { ...emptyTxn, then: ops.slice(at, at + 500) }, timeoutMs: 10_000 };
      const outcome = this.wait<TxnOutcome>("the writes", (done) => this.any.router.execute(intent, done));
      expect(outcome.kind).toBe("applied");
    }
  }

  shardsOf(keyspace: string): readonly number[] {
    const shards = [...(this.model?.shards.values() ?? [])];
    return shards.filter((shard) => shard.keyspace?.name === keyspace).map(({ descriptor }) => descriptor.id);
  }
}

/** Stable keys exist throughout; keys between them are created and deleted. */
const steady = Array.from({ length: 400 }, (_, i) => `k${String(i).padStart(4, "0")}`);
const fleeting = steady.map((key) => `${key}+`);

describe("a long scan", () => {
  const names = ["n1", "n2", "n3"];

  it.each([
    { partition: "hash", reverse: false },
    { partition: "hash", reverse: true },
    { partition: "range", reverse: false },
    { partition: "range", reverse: true },
  ])(
    "finds each key once, in order, over a split and a lost leader: $partition, reverse $reverse",
    ({ partition, reverse }) => {
      const c = new Cluster(names, { shards: 2, replicas: 3, partition: "hash" });
      const keyspace = "scanned";
      const made = c.admin("keyspaces.create", { name: keyspace, partition, shards: 2 });
      expect(made).toMatchObject({ kind: "ok" });
      c.putAll(keyspace, steady);
      const before = c.shardsOf(keyspace).length;
      const found: string[] = [];
      const range: { start: Uint8Array; end: Uint8Array } = { start: none, end: none };
      for (let page = 0; ; page++) {
        c.putAll(keyspace, fleeting.slice(20 * page, 20 * page + 20), page % 3 === 2 ? "delete" : "put");
        if (page === 2) {
          for (const id of c.shardsOf(keyspace)) c.admin("shards.split", { id });
          c.until("a split", () => c.shardsOf(keyspace).length > before);
        }
        if (page === 5) {
          const led = [...c.nodes].find(([, { shards }]) =>
            shards.ledShards().some((id) => c.shardsOf(keyspace).includes(id)),
          );
          c.crash(led?.[0] ?? "n1");
        }
        const { items, rest } = c.scan({ keyspace, range: { ...range }, reverse });
        expect(items.length).toBeLessThanOrEqual(40);
        for (const { key, stored } of items) {
          found.push(Buffer.from(key).toString());
          expect(Buffer.from(stored.value).toString()).toBe(`of ${found.at(-1)}`);
        }
        if (rest === undefined) break;
        range[reverse ? "end" : "start"] = rest;
      }
      expect(c.nodes.size).toBe(2);
      const sorted = [...new Set(found)].sort();
      expect(found).toEqual(reverse ? sorted.reverse() : sorted);
      expect(found.filter((key) => !key.endsWith("+"))).toEqual(reverse ? [...steady].reverse() : steady);
    },
  );

  it("supports any page size, and prefixes", () => {
    const c = new Cluster(["n1"], { shards: 4, replicas: 1, partition: "hash" });
    const many = Array.from({ length: 12_000 }, (_, i) => `m${String(i).padStart(5, "0")}`);
    c.putAll("default", many);
    const first = c.scan({ limit: 10_000, keysOnly: true });
    expect(first.items.map(({ key }) => Buffer.from(key).toString())).toEqual(many.slice(0, 10_000));
    expect(first.items[0]?.stored).toMatchObject({ contentType: "text/plain", value: none });
    const second = c.scan({ limit: 2_000, range: { start: first.rest ?? none, end: none } });
    expect([second.items.length, second.rest]).toEqual([2_000, undefined]);
    const range = { start: Buffer.from("m0001"), end: Buffer.from("m0002") };
    const { items, shards } = c.scan({ range, limit: 10 });
    expect([items.length, new Set(shards)]).toEqual([10, new Set(c.shardsOf("default"))]);
    expect(c.scan({ range: { start: range.end, end: range.start } })).toMatchObject({
      items: [],
      shards: [],
    });
  });

  it("covers more slots than one page may visit (R13)", () => {
    const c = new Cluster(["n1"], { shards: 1, replicas: 1, partition: "hash" });
    const made = c.admin("keyspaces.create", { name: "wide", partition: "hash", shards: 2, slots: 65_536 });
    expect(made).toMatchObject({ kind: "ok" });
    c.putAll("wide", steady);
    for (const reverse of [false, true]) {
      const { items, rest } = c.scan({ keyspace: "wide", limit: 30, reverse });
      const found = items.map(({ key }) => Buffer.from(key).toString());
      expect(found).toEqual((reverse ? [...steady].reverse() : steady).slice(0, 30));
      expect(rest).toBeDefined();
    }
  });

  it("deletes a range, across a split and a lost leader", () => {
    const c = new Cluster(names, { shards: 3, replicas: 3, partition: "hash" });
    const doomed = Array.from({ length: 5_000 }, (_, i) => `d${String(i).padStart(4, "0")}`);
    c.putAll("default", [...doomed, ...steady]);
    const before = c.shardsOf("default").length;
    for (const id of c.shardsOf("default")) c.admin("shards.split", { id });
    const range = { start: Buffer.from("d"), end: Buffer.from("e") };
    let deleted = 0;
    let rest: Uint8Array | undefined = range.start;
    while (rest !== undefined) {
      let outcome: RangeDeleteOutcome | undefined;
      const intent = { keyspace: "default", range: { ...range, start: rest }, timeoutMs: 4_000 };
      c.any.router.deleteRange(intent, (response) => {
        outcome = response;
      });
      if (deleted === 0) {
        c.clock.advance(3);
        c.crash("n3");
      }
      c.until("some are gone", () => outcome !== undefined);
      if (outcome?.kind !== "range_deleted") throw new Error(JSON.stringify(outcome));
      deleted += outcome.deleted;
      rest = outcome.rest;
    }
    expect(deleted).toBe(doomed.length);
    const left = c.scan({ limit: 1_000 }).items.map(({ key }) => Buffer.from(key).toString());
    expect(left).toEqual(steady);
    c.until("the splits", () => c.shardsOf("default").length > before);
  });
});
