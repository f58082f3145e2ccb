import { afterEach, beforeEach, expect, it } from "vitest";
import { CliFixture } from "../../testing/fixture.ts";

const hex = (text: string) => Buffer.from(text).toString("hex");
const keyspaces = [
  { name: "default", partition: "range" },
  { name: "sessions", partition: "hash" },
];
const shards = [
  { id: 1, keyspace: "default", start: "", end: hex("users/") },
  { id: 2, keyspace: "default", start: hex("zoë, b\\"), end: hex("\u001b[2J\u202e") },
  { id: 3, keyspace: "default", start: "61ff", end: "" },
  { id: 4, keyspace: "sessions", start: "0010", end: "0141" },
  { id: 5, keyspace: "_system", start: "0080", end: "" },
].map((shard) => ({ ...shard, replicas: [] }));
let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
  fixture.respond = ({ url }) => {
    const list = { items: url.includes("keyspaces") ? keyspaces : shards };
    return { status: 200, body: JSON.stringify(url.includes("shards/1") ? shards[0] : list) };
  };
});
afterEach(() => fixture.close());

it("the list shows each range as one word of visible text", async () => {
  const rows = (await fixture.kvorum(["shards"])).out.trimEnd().split("\n").slice(1);
  expect(rows.map((row) => row.trim().split(/ +/)[2])).toEqual([
    "[,users/)",
    String.raw`[zoë\x2c\x20b\x5c,\x1b[2J\xe2\x80\xae)`,
    String.raw`[a\xff,)`,
    "[slot:16,slot:321)",
    "[slot:128,)",
  ]);
});

it("one shard shows its bounds as text", async () => {
  expect((await fixture.kvorum(["shards", "show", "1"])).out).toMatch(/^end +users\/$/m);
});

it("JSON keeps the bounds in hex", async () => {
  const { out } = await fixture.kvorum(["shards", "--json"]);
  expect(out).toBe(shards.map((shard) => `${JSON.stringify(shard)}\n`).join(""));
});
