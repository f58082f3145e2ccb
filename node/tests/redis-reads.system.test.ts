// @module-tag slow
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import type { TxnOp } from "#proto";
import { TenantCluster } from "../testing/tenants.ts";
import { bytes, of } from "../testing/txn-cluster.ts";

const cluster = new TenantCluster();
const { router } = cluster.front;
const put = (key: string): TxnOp => ({ kind: "put", key: bytes(key), value: bytes("1"), contentType: "" });

beforeAll(() => cluster.open());
afterAll(() => cluster.close());

/** Runs the reads of a command one at a time, each after the transaction that `before` returns. */
async function withWrites(command: string, before: (key: string) => readonly TxnOp[]): Promise<string[]> {
  const read = router.read.bind(router);
  const queue: (() => void)[] = [];
  const spy = vi.spyOn(router, "read").mockImplementation((intent, done) => {
    // A standby reads its position within each read.
    if (intent.keyspace === "_system") return read(intent, done);
    const start = (): void =>
      cluster.begin(of(...before(`${Buffer.from(intent.key)}`)), {}, () =>
        read(intent, (outcome) => {
          queue.shift();
          queue[0]?.();
          done(outcome);
        }),
      );
    if (queue.push(start) === 1) start();
  });
  return await cluster.redis(command).finally(() => spy.mockRestore());
}

it("R88: MGET does not report two keys as absent if one of them has existed at every instant", async () => {
  const moveFrom = (key: string): TxnOp[] => [
    { kind: "delete", key: bytes(key) },
    put(key === "a" ? "z" : "a"),
  ];
  expect(await withWrites("MGET a z", moveFrom)).toEqual(["*2", "$1", "1", "$-1"]);
});

it("MGET needs no transaction for absent keys in idle shards, or for one absent key in a busy shard", async () => {
  const { stats } = router;
  cluster.execute(of(put("b")));
  const { writes } = stats;
  expect(await cluster.redis("MGET b c y")).toEqual(["*3", "$1", "1", "$-1", "$-1"]);
  expect(stats.writes).toBe(writes);
  expect(await withWrites("MGET b c", () => [put("d")])).toEqual(["*2", "$1", "1", "$-1"]);
  expect(stats.writes).toBe(writes + 4);
});

it("a MULTI that only reads does not create the keyspace of its database", async () => {
  const replies = await cluster.redis("SELECT 4", "MULTI", "GET a", "EXISTS a b", "EXEC", "SELECT 0");
  expect(replies.slice(4, -1)).toEqual(["*2", "$-1", ":0"]);
  expect(cluster.front.routes.keyspace("redis-4")).toBeUndefined();
});

it("R74: WATCH creates no keyspace, and EXEC notices what has changed since it was missing", async () => {
  const exec = async (...commands: string[]) => (await cluster.redis("MULTI", ...commands, "EXEC")).at(-1);
  await cluster.redis("SELECT 5", "WATCH a z");
  expect(await exec("GET a")).toBe("$-1");
  expect(cluster.front.routes.keyspace("redis-5")).toBeUndefined();
  await cluster.redis("WATCH a z");
  expect(await exec("INCR a")).toBe(":1");
  await cluster.redis("SELECT 6", "WATCH a", "SET a 1", "DEL a");
  expect(await exec("INCR a")).toBe("*-1");
  await cluster.redis("SELECT 0");
});

it("R82: a standby serves an MGET that takes the log", async () => {
  expect((await cluster.send("PUT /v1/admin/standby", {}, "admin")).status).toBe(200);
  // A mark advances the shard's clock, and a standby accepts it.
  const marks = (key: string): TxnOp[] => [{ kind: "mark", key: bytes(key) }];
  const validation = vi
    .spyOn(router.transactions.reads, "confirm")
    .mockImplementation((_first, _read, done) => done(false));
  const { crossShardTxns } = router.stats;
  expect(await withWrites("MGET b c y", marks)).toEqual(["*3", "$1", "1", "$-1", "$-1"]);
  expect(router.stats.crossShardTxns).toBe(crossShardTxns + 1);
  validation.mockRestore();
});
