/** The commands of one Redis connection take effect in their order (R133). */
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import type { TxnOp } from "#proto";
import { TenantCluster } from "../testing/tenants.ts";
import { bytes, of } from "../testing/txn-cluster.ts";

// Keys before `m` are in the first shard.
const cluster = new TenantCluster();
const { router } = cluster.front;
const put = (key: string, value = bytes("1")): TxnOp => ({
  kind: "put",
  key: bytes(key),
  value,
  contentType: "",
});
const numbered = (count: number, text: (i: number) => string): string[] =>
  Array.from({ length: count }, (_, i) => text(i));

beforeAll(async () => {
  await cluster.open();
  // The read window starts at one get.
  await cluster.redis("GET a", "GET b");
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => cluster.close());

it("R133: writes wait for those of another shard, and consecutive ones of one shard share a request", async () => {
  const execute = router.execute.bind(router);
  const events: string[] = [];
  vi.spyOn(router, "execute").mockImplementation((intent, done) => {
    events.push(intent.txn.then.map(({ key }) => Buffer.from(key)).join());
    execute(intent, (outcome) => {
      events.push("done");
      done(outcome);
    });
  });
  await cluster.redis("SET a 1", "SET b 1", "GET a", "INCR c", "SET ready 1", "MSET d 1 e 1", "DEL z");
  expect(events).toEqual(["a,b,a,c", "done", "ready", "done", "d,e", "done", "z", "done"]);
});

it.each([
  { shards: "one shard", flag: "flag", part: "apart" },
  { shards: "two shards", flag: "zflag", part: "bpart" },
])("R133: a get does not read an older state than the get before it, in $shards", async ({ flag, part }) => {
  const read = router.read.bind(router);
  vi.spyOn(router, "read").mockImplementationOnce((intent, done) => {
    cluster.clock.after(50, () =>
      cluster.begin(of(put(part)), {}, () => cluster.begin(of(put(flag)), {}, () => read(intent, done))),
    );
  });
  expect(await cluster.redis(`GET ${flag}`, `GET ${part}`)).toEqual(["$1", "1", "$1", "1"]);
});

it("R133: a batch is divided if a split has separated its keys", async () => {
  vi.spyOn(router, "shardOf").mockReturnValue(1);
  const replies = await cluster.redis("INCR f", "INCR y", "INCR f", "GET y", "INCR y");
  expect(replies).toEqual([":1", ":1", ":2", "$1", "1", ":2"]);
});

it("R133: gets among writes keep their place if their values exceed one response", {
  tags: ["slow"],
}, async () => {
  cluster.execute(of(put("large", Buffer.alloc(900_000, "x"))));
  await cluster.redis(...numbered(16, (i) => `GET absent${i}`));
  const replies = await cluster.redis("SET a 2", ...numbered(6, () => "STRLEN large"), "SET large 1");
  expect(replies).toEqual(["+OK", ...numbered(6, () => ":900000"), "+OK"]);
});

it("an MSET with more keys than a transaction is rejected whole", async () => {
  const keys = numbered(1_200, (i) => `k${i}`);
  const rejected = expect.stringMatching(/^-ERR MSET is atomic.* 1000 keys.*divide it/);
  expect(await cluster.redis(`MSET ${keys.join(" 1 ")} 1`, "EXISTS k0")).toEqual([rejected, ":0"]);
});
