/** Redis commands with more keys or bytes than a transaction (R133). */
import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from "vitest";
import type { TxnOp } from "#proto";
import type { Failure } from "#router/routing";
import { TenantCluster } from "../testing/tenants.ts";
import { bytes, of } from "../testing/txn-cluster.ts";

const cluster = new TenantCluster();
const { router } = cluster.front;
const slow = { tags: ["slow"] };
const down: Failure = {
  kind: "failed",
  code: "unavailable",
  detail: "down",
  outcome: "not_applied",
  attempts: 1,
};
/** Keys before `m` are in the first shard, so these alternate between two shards. */
const keysOf = (name: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${i % 2 === 0 ? "a" : "z"}${name}${i}`);
const puts = (keys: readonly string[], value: string): TxnOp[] =>
  keys.map((key) => ({ kind: "put", key: bytes(key), value: bytes(value), contentType: "" }));

function store(keys: readonly string[], value = "1"): void {
  for (let at = 0; at < keys.length; at += 500) cluster.execute(of(...puts(keys.slice(at, at + 500), value)));
}

/** Encodes a command as client libraries do. `TenantCluster.redis` appends the last line end. */
function command(...args: readonly string[]): string {
  return [`*${args.length}`, ...args.flatMap((argument) => [`$${argument.length}`, argument])].join("\r\n");
}

/** Sends a command on a connection of its own, and returns its reply. */
async function sendAlone(text: string): Promise<string> {
  const socket = connect(cluster.redisPort, "127.0.0.1");
  onTestFinished(() => void socket.destroy());
  socket.end(`AUTH secret\r\n${text}\r\n`);
  return (await socket.toArray()).join("").slice("+OK\r\n".length).trimEnd();
}

/** Gives both keys a new value before each read of either, so that no two rounds of reads agree. */
function writeBeforeReads(keys: readonly string[]): void {
  const read = router.read.bind(router);
  let version = 0;
  vi.spyOn(router, "read").mockImplementation((intent, done) => {
    if (!keys.includes(`${Buffer.from(intent.key)}`)) return read(intent, done);
    version += 1;
    cluster.begin(of(...puts(keys, `v${version}`)), {}, () => read(intent, done));
  });
}

beforeAll(() => cluster.open());
afterEach(() => vi.restoreAllMocks());
afterAll(() => cluster.close());

it("R133: commands on 1,001 keys count rightly, and keep their place in a pipeline", async () => {
  const keys = keysOf("order", 1_001);
  const [first = "", second = ""] = keys;
  store(keys.slice(1, 11));
  const replies = await cluster.redis(
    `SET ${first} 1`,
    command("EXISTS", ...keys, second),
    command("DEL", ...keys, second),
    `SET ${second} 2`,
    command("UNLINK", ...keys),
  );
  expect(replies).toEqual(["+OK", ":12", ":11", "+OK", ":1"]);
});

it.each([
  { size: "keys", count: 1_001, valueBytes: 1 },
  { size: "bytes", count: 6, valueBytes: 900_000 },
])("R133: an MGET with more $size than a transaction reads one instant beside writes", slow, async (size) => {
  const keys = keysOf(size.size, size.count);
  const value = "x".repeat(size.valueBytes);
  for (const key of keys.slice(0, 6)) store([key], value);
  store(["apair", "zpair"], "v0");
  writeBeforeReads(["apair", "zpair"]);
  const lines = await cluster.redis(command("MGET", "apair", ...keys, "zpair"));
  expect(lines[0]).toBe(`*${size.count + 2}`);
  expect(lines.filter((line) => line === value)).toHaveLength(6);
  expect(lines.at(-1)).toBe(lines[2]);
});

it("EXISTS is not limited by the size of the values, and MGET names its limit", slow, async () => {
  store(["big"], "x".repeat(1_000_000));
  const keys = Array<string>(70).fill("big");
  expect(await cluster.redis(command("EXISTS", ...keys), command("MGET", ...keys))).toEqual([
    ":70",
    expect.stringMatching(/^-ERR the values exceed 67108864 bytes.*divide/),
  ]);
});

it("a large read of a database without a keyspace finds nothing", async () => {
  const exists = command("EXISTS", ...keysOf("none", 1_001));
  expect(await cluster.redis("SELECT 3", exists, "SELECT 0")).toEqual(["+OK", ":0", "+OK"]);
});

it("R41: more large reads than max_open_snapshots all end, and leave no snapshot open", slow, async () => {
  expect(cluster.admin("config.set", { changes: { max_open_snapshots: 2 } }).kind).toBe("ok");
  store(["many"]);
  const opens = vi.spyOn(router.snapshots, "open");
  const closes = vi.spyOn(router.snapshots, "close");
  const exists = command("EXISTS", ...Array<string>(1_001).fill("many"));
  const replies = await cluster.settled(Promise.all(Array.from({ length: 80 }, () => sendAlone(exists))));
  expect(new Set(replies)).toEqual(new Set([":1001"]));
  expect(closes).toHaveBeenCalledTimes(opens.mock.calls.length);
});

it("a read that outlasts the TTL of its snapshot ends", slow, async () => {
  store(["late"]);
  const read = router.read.bind(router);
  vi.spyOn(router, "read").mockImplementationOnce((intent, done) => {
    cluster.clock.after(45_000, () => read(intent, done));
  });
  expect(await cluster.redis(command("EXISTS", ...Array<string>(1_001).fill("late")))).toEqual([":1001"]);
});

it("R41: a client that disconnects within a large command lets the next one start", async () => {
  const socket = connect(cluster.redisPort, "127.0.0.1");
  socket.write("AUTH secret\r\n*100001\r\n$3\r\nDEL\r\n$1\r\na\r\n");
  await cluster.settled(once(socket, "data"));
  const next = sendAlone(command("DEL", ...Array<string>(1_001).fill("absent")));
  socket.destroy();
  expect(await cluster.settled(next)).toBe(":0");
});

it("a DEL may be longer than any other command", slow, async () => {
  const keys = Array<string>(1_400).fill("k".repeat(4_000));
  expect(await cluster.redis(command("DEL", ...keys), command("MSET", ...keys))).toEqual([
    ":0",
    expect.stringMatching(/^-ERR the command is too long: divide/),
  ]);
});

it("R133: a DEL of 1,000 keys is one transaction, unless their stored values exceed it", slow, async () => {
  const keys = keysOf("fit", 1_000);
  store(keys.slice(0, 10));
  const execute = vi.spyOn(router, "execute");
  expect(await cluster.redis(command("DEL", ...keys))).toEqual([":10"]);
  expect(execute).toHaveBeenCalledTimes(1);
  store(keys.slice(0, 10));
  execute.mockImplementationOnce((_, done) => done({ ...down, code: "request_too_large" }));
  expect(await cluster.redis(command("DEL", ...keys), `EXISTS ${keys[9]}`)).toEqual([":10", ":0"]);
});

it("R24: a DEL that fails after a page says that keys were deleted, and no later write passes it", async () => {
  const keys = keysOf("part", 1_001);
  const execute = router.execute.bind(router);
  vi.spyOn(router, "execute")
    .mockImplementationOnce(execute)
    .mockImplementationOnce((_, done) => done(down));
  const failed = cluster.redis(`DEL ${keys.join(" ")}`, "SET after 1");
  expect(await failed).toEqual([
    expect.stringMatching(/^-TRYAGAIN outcome unknown: some keys were deleted .*: down$/),
    expect.stringMatching(/^-CLUSTERDOWN an earlier write/),
  ]);
});

it("R82: a standby serves a large read", slow, async () => {
  store(["kept"]);
  expect((await cluster.send("PUT /v1/admin/standby", {}, "admin")).status).toBe(200);
  expect(await cluster.redis(command("EXISTS", ...keysOf("standby", 1_000), "kept"))).toEqual([":1"]);
});
