/** Races and failures, which need a scripted server. `test/migration/` copies from redis-server. @module */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { createInterface } from "node:readline";
import { expect, it, onTestFinished } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";
import { StoreFixture } from "../../testing/store-fixture.ts";

/** Replies by the command with its first argument, or by the command alone. */
type Script = Readonly<Record<string, string | ((port: number) => string)>>;

const bulk = (text: string): string => `$${text.length}\r\n${text}`;
const list = (...items: string[]): string => [`*${items.length}`, ...items].join("\r\n");
const page = (cursor: string, ...keys: string[]): string => list(bulk(cursor), list(...keys.map(bulk)));
const usual: Script = {
  auth: "+OK",
  info: bulk(""),
  scan: page("0", "a"),
  strlen: ":1",
  get: bulk("v"),
  pttl: ":-1",
};

const myself = (port: number): string => `id 127.0.0.1:${port}@1 myself,master - 0 0 1 connected 0-16383`;
const inCluster: Script = {
  info: bulk("cluster_enabled:1"),
  "cluster SLOTS": (port) => list(list(":0", ":16383", list(bulk("127.0.0.1"), `:${port}`, bulk("id")))),
  "cluster NODES": (port) => bulk(myself(port)),
};

async function copy(changes: Script, flags: readonly string[] = [], path = "") {
  const script = { ...usual, ...changes };
  const server = createServer((socket) => {
    const lines: string[] = [];
    const reader = createInterface(socket).on("error", () => {});
    reader.on("line", (line) => {
      lines.push(line);
      if (lines.length <= 2 * Number(lines[0]?.slice(1))) return;
      const [, , command = "", , argument] = lines.splice(0);
      const reply = script[`${command} ${argument}`] ?? script[command];
      if (reply === "hang up") socket.end();
      else socket.write(`${typeof reply === "function" ? reply(port) : reply}\r\n`);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const fixture = await CliFixture.open();
  onTestFinished(() => {
    fixture.close();
    server.close();
  });
  const store = new StoreFixture();
  fixture.respond = store.respond;
  const outcome = await fixture.kvorum([
    "import",
    `redis://:secret@127.0.0.1:${port}${path}`,
    "--json",
    ...flags,
  ]);
  return { ...outcome, keys: store.written };
}

it("counts the keys that expire or change their type during the copy", async () => {
  const { out, keys } = await copy(
    {
      "scan 0": page("7", "deleted", "expired", "expiring", "retyped"),
      "get deleted": "$-1",
      "pttl expired": ":-2",
      "pttl expiring": ":0",
      "get retyped": "-WRONGTYPE",
      "type retyped": "+list",
    },
    ["--skip", "list"],
  );
  expect(JSON.parse(out)).toEqual({ imported: 1, expired: 1, replaced: 0, left_out: { gone: 2, list: 1 } });
  expect(keys).toEqual(["a"]);
});

it("never requests a value that no cluster accepts", async () => {
  const { err } = await copy({ strlen: `:${2 ** 29}`, get: "hang up" });
  expect(err).toMatch(/too_large: 1, first "a".*--skip too_large/);
});

it("writes nothing until --skip names every kind of key that it cannot copy", async () => {
  const script = {
    scan: page("0", "a", "h", "z"),
    "strlen h": "-WRONGTYPE",
    "type h": "+hash",
    "strlen z": "-WRONGTYPE",
    "type z": "+zset",
  };
  const rejected = { code: 1, keys: [], err: expect.stringContaining("pass --skip hash,zset") };
  expect(await copy(script)).toMatchObject(rejected);
  expect(await copy(script, ["--skip", "hash"])).toMatchObject(rejected);
  expect(await copy(script, ["--skip", "hash,zset"])).toMatchObject({ code: 0, keys: ["a"] });
});

it("leaves other databases behind only if the URL names one", async () => {
  const script = { info: bulk("db0:keys=1\ndb3:keys=2") };
  expect(await copy(script)).toMatchObject({ code: 1, keys: [], err: expect.stringContaining("with /0") });
  expect(JSON.parse((await copy(script, [], "/0")).out).left_out).toEqual({ database_3: 2 });
});

it("shortens a TTL only if that is allowed", async () => {
  const script = { pttl: `:${4_000 * 86_400_000}` };
  expect(await copy(script)).toMatchObject({ code: 1, keys: [] });
  expect(await copy(script, ["--allow", "long_ttl"])).toMatchObject({ code: 0, keys: ["a"] });
});

it("writes nothing if the source dies", async () => {
  expect(await copy({ "scan 0": page("7", "a"), "scan 7": "hang up" })).toMatchObject({
    code: 5,
    err: expect.stringMatching(/Redis at .*\n {2}nothing was imported/),
    keys: [],
  });
});

it("fails if a slot moves", async () => {
  let lastSlot = 100;
  const cluster = (port: number): string =>
    list(list(":0", `:${lastSlot++}`, list(bulk(""), `:${port}`, bulk("id"))));
  expect(await copy({ ...inCluster, "cluster SLOTS": cluster })).toMatchObject({
    code: 1,
    err: expect.stringContaining("moved slots"),
    keys: [],
  });
});

it.each([
  ["migrates from the start", "[7->-other]", 0],
  ["starts to import during the scan", "[7-<-other]", 2],
])("fails if a node %s", async (_, openSlot, quietReplies) => {
  let replies = 0;
  const nodes = (port: number): string => bulk(`${myself(port)} ${replies++ < quietReplies ? "" : openSlot}`);
  expect(await copy({ ...inCluster, "cluster NODES": nodes })).toMatchObject({
    code: 1,
    err: expect.stringContaining("is moving slot 7"),
    keys: [],
  });
});

it("scans a primary without slots, but no replica and no failed primary", async () => {
  const nodes = (port: number): string => {
    const others = ["master", "slave", "master,fail"].map(
      (flags, i) => `id${i} 127.0.0.1:${port}@1,,shard-id=s ${flags} - 0 0 1 connected`,
    );
    return bulk([myself(port), ...others, ""].join("\n"));
  };
  let scans = 0;
  const { keys } = await copy({ ...inCluster, "cluster NODES": nodes, scan: () => page("0", `k${scans++}`) });
  expect(keys).toEqual(["k0", "k1"]);
});

/** A node that counts two keys more than its scan returns. */
function miscounting(writes: number, expires: number): Script {
  let replies = 0;
  const info = (): string =>
    bulk(
      `cluster_enabled:1\nrdb_changes_since_last_save:${writes * replies++}\ndb0:keys=3,expires=${expires}`,
    );
  return { ...inCluster, info };
}

/** A replica whose link is down for a part of the scan. */
function flapping(): Script {
  const links = ["up", "down", "up"];
  return { info: () => bulk(`master_link_status:${links.shift()}`), "scan 0": page("7") };
}

it("fails if a node counts keys that its scan omits, without writes or TTLs to explain it", async () => {
  expect(await copy(miscounting(0, 1), ["--allow", "incomplete"])).toMatchObject({
    code: 1,
    err: expect.stringContaining("has 2 keys more than its scan returned"),
  });
});

it.each<[string, () => Script]>([
  ["has 2 keys more than its scan returned", () => miscounting(1, 0)],
  ["has 2 keys more than its scan returned", () => miscounting(0, 2)],
  ["rejects CLUSTER NODES", () => ({ ...inCluster, "cluster NODES": "-NOPERM" })],
  ["rejects INFO", () => ({ info: "-NOPERM" })],
  ["lost the link to its primary", flapping],
])("makes a copy that may lack keys only if that is allowed: %s", async (cause, scriptOf) => {
  const err = expect.stringContaining(cause);
  expect(await copy(scriptOf())).toMatchObject({ code: 1, err, keys: [] });
  expect(await copy(scriptOf(), ["--allow", "incomplete"])).toMatchObject({ code: 0, err, keys: ["a"] });
});

it("prints no password that the server repeats", async () => {
  const auth = "-ERR unknown command 'auth', with args beginning with: 'secret'";
  expect(await copy({ auth })).toMatchObject({ code: 1, err: expect.not.stringContaining("secret") });
});
