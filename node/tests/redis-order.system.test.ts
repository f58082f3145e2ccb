/** The commands of one Redis connection take effect in their order (R133). */
import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest";
import { type CommitStep, extents, type TxnOp, txnOpsMax } from "#proto";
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

/** Commands whose keys alternate between the shards. */
const alternating = (count: number, command: (key: string) => string, name: string): string[] =>
  numbered(count, (i) => command(`${"az"[i % 2]}${name}${i}`));

/** Records the router's commit steps, apart from the forgets that it sends in the background. */
function recordSteps(): CommitStep[] {
  const { sender } = router.transactions;
  const send = sender.send.bind(sender);
  const steps: CommitStep[] = [];
  vi.spyOn(sender, "send").mockImplementation((target, step, ...rest) => {
    if (step.kind !== "forget") steps.push(step);
    send(target, step, ...rest);
  });
  return steps;
}

beforeAll(async () => {
  await cluster.open();
  // The read window starts at one get.
  await cluster.redis(...numbered(8, () => "GET a"));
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

it("R133: commands that alternate between shards take three rounds, and each has its own reply", async () => {
  await cluster.redis("SET text x");
  const steps = recordSteps();
  const { reads, writes } = router.stats;
  const replies = await cluster.redis(
    "GET an0",
    "GET zn1",
    "INCR text",
    ...alternating(40, (key) => `INCR ${key}`, "n"),
    "SET absent 1 XX",
    "GET zn1",
    "SET attl 1 EX 100",
    "TTL attl",
  );
  const notANumber = "-ERR value is not an integer or out of range";
  const counts = numbered(40, () => ":1");
  expect(replies).toEqual(["$-1", "$-1", notANumber, ...counts, "$-1", "$1", "1", "+OK", ":100"]);
  expect(router.stats).toMatchObject({ reads, writes: writes + 1 });
  // An undo may revert each write alone.
  const alone = { provenance: { extent: extents.oneKey } };
  expect(steps).toMatchObject([
    { kind: "prepare", ...alone },
    { kind: "decide", ...alone },
    { kind: "finish" },
  ]);
});

it("R133: gets that alternate between shards take two rounds of reads, and no log entry", async () => {
  const steps = recordSteps();
  const confirm = vi.spyOn(router.transactions.reads, "confirm");
  const { reads } = router.stats;
  const replies = await cluster.redis(...alternating(32, (key) => `EXISTS ${key}`, "n"));
  expect(replies).toEqual(numbered(32, () => ":1"));
  expect([steps, confirm.mock.calls.length, router.stats.reads]).toEqual([[], 1, reads]);
});

it("R77: each write of one key in a pipeline over several shards has a commit of its own", async () => {
  const steps = recordSteps();
  const increments = alternating(4, (key) => `INCR ${key}`, "twice");
  const replies = await cluster.redis(...increments, ...increments);
  expect(replies).toEqual([...numbered(4, () => ":1"), ...numbered(4, () => ":2")]);
  expect(steps.filter(({ kind }) => kind === "decide")).toHaveLength(2);
});

it("R133: a batch shares its first round with the last one of the batch before it", async () => {
  const { sender } = router.transactions;
  const send = sender.send.bind(sender);
  const events: string[] = [];
  vi.spyOn(sender, "send").mockImplementation((target, step, timeoutMs, done) => {
    if (step.kind === "forget") return send(target, step, timeoutMs, done);
    events.push(step.kind);
    send(target, step, timeoutMs, (result) => {
      events.push("done");
      done(result);
    });
  });
  await cluster.redis(...alternating(txnOpsMax + 4, (key) => `INCR ${key}`, "o"));
  expect(events.join(" ")).toBe("prepare done decide done finish prepare done done decide done finish done");
});

it("a busy process runs a transaction only if that saves log commands", async () => {
  const held: (() => void)[] = [];
  const execute = router.execute.bind(router);
  const allHeld = Promise.withResolvers<void>();
  const spy = vi.spyOn(router, "execute").mockImplementation((intent, done) => {
    if (held.push(() => execute(intent, done)) === 16) allHeld.resolve();
  });
  const others = Array.from({ length: 16 }, () => connect(cluster.redisPort, "127.0.0.1"));
  for (const socket of others) socket.resume().end("AUTH secret\r\nSET busy 1\r\n");
  const closed = others.map((socket) => once(socket, "close"));
  await cluster.settled(allHeld.promise);
  spy.mockRestore();
  const { crossShardTxns } = router.stats;
  await cluster.redis(...alternating(5, (key) => `INCR ${key}`, "busy"));
  expect(router.stats.crossShardTxns).toBe(crossShardTxns);
  await cluster.redis(...alternating(6, (key) => `INCR ${key}`, "busy"));
  expect(router.stats.crossShardTxns).toBe(crossShardTxns + 1);
  for (const release of held) release();
  await cluster.settled(Promise.all(closed));
});

it("R133: commands that keep meeting locks go shard by shard after three tries", async () => {
  const { sender } = router.transactions;
  const { txnConflicts } = router.stats;
  vi.spyOn(sender, "send").mockImplementation((_target, _step, _timeoutMs, done) =>
    done({ kind: "responded", response: { kind: "locked" }, clockMicros: 0, attempts: 1 }),
  );
  expect(await cluster.redis(...alternating(6, (key) => `INCR ${key}`, "hot"))).toEqual(
    numbered(6, () => ":1"),
  );
  expect(router.stats.txnConflicts).toBe(txnConflicts + 3);
});

it.each([
  { lost: "prepare", replies: [":1", ":1", ":1", ":1"] },
  { lost: "decide", replies: ["-TRYAGAIN", "-TRYAGAIN", "-TRYAGAIN", "-TRYAGAIN"] },
  { lost: "finish", replies: [":1", "-TRYAGAIN", ":1", "-TRYAGAIN"] },
])("R24: pipelined writes apply once if the response to a $lost is lost", async ({ lost, replies }) => {
  const { sender } = router.transactions;
  const send = sender.send.bind(sender);
  const timeout = { kind: "failed", code: "timeout", detail: "", outcome: "unknown", attempts: 1 } as const;
  const spy = vi
    .spyOn(sender, "send")
    .mockImplementation((target, step, timeoutMs, done) =>
      send(target, step, timeoutMs, step.kind === lost ? () => done(timeout) : done),
    );
  const lines = await cluster.redis(...alternating(4, (key) => `INCR ${key}`, lost));
  expect(lines.map((line) => line.split(" ")[0])).toEqual(replies);
  spy.mockRestore();
  expect(cluster.values(...alternating(4, (key) => key, lost))).toEqual(["1", "1", "1", "1"]);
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

it("R133: commands over several shards succeed although their values exceed a transaction", {
  tags: ["slow"],
}, async () => {
  const keys = alternating(6, (key) => key, "large");
  for (const key of keys) cluster.execute(of(put(key, Buffer.alloc(900_000, "x"))));
  await cluster.redis(...numbered(16, () => "GET absent"));
  const replies = await cluster.redis("INCR zonce", ...keys.map((key) => `STRLEN ${key}`));
  expect(replies).toEqual([":1", ...numbered(6, () => ":900000")]);
});

it("an MSET with more keys than a transaction is rejected whole", async () => {
  const keys = numbered(1_200, (i) => `k${i}`);
  const rejected = expect.stringMatching(/^-ERR MSET is atomic.* 1000 keys.*divide it/);
  expect(await cluster.redis(`MSET ${keys.join(" 1 ")} 1`, "EXISTS k0")).toEqual([rejected, ":0"]);
});
