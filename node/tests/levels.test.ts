// @module-tag slow
/** Scans with a delimiter, from the client and HTTP down to the shards. */
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { Kvorum, type Level, type Range } from "#client";
import { parseTokenFile, type TokenRule } from "#router/http";
import { ServedCluster } from "../testing/served-cluster.ts";

const users = Array.from({ length: 1_500 }, (_, i) => `users/${1_000 + i}`);
const others = [
  "a",
  "app/",
  "app/db/host",
  "app/db/port",
  "app/name",
  "app/x::1",
  "users",
  "z/1",
  "\udcff/1",
];
const root = ["a", "app/…", "users", "users/…", "z/…", "\udcff/…"];
const delimiter = "/";
const asRoot = { authorization: "Bearer root-secret" };

describe.each(["range", "hash"] as const)("a level of a %s keyspace", (partition) => {
  let cluster: ServedCluster;
  let url: string;
  let kv: Kvorum;

  beforeAll(async () => {
    cluster = new ServedCluster(partition);
    const tokens = parseTokenFile("root-secret admin\napp-secret read app/\n") as readonly TokenRule[];
    url = await cluster.listen({ tokens });
    kv = new Kvorum({ url, token: "root-secret", timeout: "1m" });
    await cluster.settled(kv.putMany([...users, ...others].map((key) => [key, "v"])));
  });
  afterAll(() => cluster.close());

  /** A common prefix is marked with `…`. */
  const namesOf = async (level: Level<unknown>): Promise<string[]> =>
    (await cluster.settled(level.toArray())).map((item) => ("prefix" in item ? `${item.prefix}…` : item.key));

  async function get(query: string, accept = "application/json"): Promise<string> {
    const headers = { accept, ...asRoot };
    return await cluster.settled(fetch(`${url}/v1/scan?${query}`, { headers }).then((reply) => reply.text()));
  }

  it.each([false, true])("takes two short reads, whatever a prefix holds: reverse %s", async (reverse) => {
    const scans = vi.spyOn(cluster.front.router, "scan");
    expect(await namesOf(kv.scan({}, { delimiter, reverse }))).toEqual(reverse ? root.toReversed() : root);
    expect(scans.mock.calls.map(([{ limit }]) => limit)).toEqual([32, 32]);
    scans.mockRestore();
  });

  it.each([false, true])("continues at the cursor after each item: reverse %s", async (reverse) => {
    const names: string[] = [];
    for (let cursor: string | null | undefined; cursor !== null;) {
      const level: Level<unknown> = kv.scan({}, { delimiter, reverse, cursor, limit: 1 });
      names.push(...(await namesOf(level)));
      cursor = (await cluster.settled(level.pages()[Symbol.asyncIterator]().next())).value.cursor;
    }
    expect(names).toEqual(reverse ? root.toReversed() : root);
  });

  it.each<[view: string, Range, delimiter: string | Uint8Array, string[]]>([
    ["", { prefix: "app/" }, "/", ["app/", "app/db/…", "app/name", "app/x::1"]],
    ["", { prefix: "app/x" }, "::", ["app/x::…"]],
    ["", { start: "z" }, Uint8Array.of(0xff), ["z/1", "\udcff…"]],
    ["", { prefix: "app/", start: "app/db/i", end: "app/x" }, "/", ["app/db/…", "app/name"]],
    ["", { prefix: "app/", start: "b" }, "/", []],
    ["app/", {}, "/", ["", "db/…", "name", "x::1"]],
    ["app/", { start: "a", end: "o" }, "/", ["db/…", "name"]],
  ])("is that of the prefix: view %j, range %j", async (view, range, own, names) => {
    expect(await namesOf(kv.at(view).scan(range, { delimiter: own }))).toEqual(names);
  });

  it("has the values of its keys, in a page and in a stream", async () => {
    const name = {
      key: "app/name",
      value: "v",
      revision: expect.any(Number),
      content_type: expect.any(String),
    };
    const query = "prefix=app/&delimiter=/&start=app/a&limit=2";
    expect(JSON.parse(await get(query)).items).toEqual([{ prefix: "app/db/" }, name]);
    const lines = (await get(query, "application/x-ndjson")).trimEnd().split("\n");
    expect(lines.map((line) => JSON.parse(line))).toEqual([{ prefix: "app/db/" }, name]);
    const all = await get("delimiter=/&keys_only=true", "application/x-ndjson");
    expect(all.trimEnd().split("\n").slice(3)).toEqual([
      '{"prefix":"users/"}',
      '{"prefix":"z/"}',
      '{"prefix":{"base64":"/y8="}}',
    ]);
  });

  it("is read at a snapshot and at a past time", async () => {
    await cluster.settled(kv.admin.changeKeyspace("default", { history_ms: 3_600_000 }));
    cluster.clock.advance(2_000);
    const { revision } = await cluster.settled(kv.put("gone/1", "v"));
    const snapshot = await cluster.settled(kv.snapshot());
    await cluster.settled(kv.delete("gone/1"));
    const before = root.toSpliced(2, 0, "gone/…");
    expect(await namesOf(snapshot.scan({}, { delimiter }))).toEqual(before);
    await cluster.settled(snapshot.close());
    expect(await namesOf(kv.scan({}, { delimiter, at: revision }))).toEqual(before);
    expect(await namesOf(kv.scan({}, { delimiter }))).toEqual(root);
  });

  if (partition === "range")
    it("needs no shard that lies within a common prefix", async () => {
      const shards = cluster.model?.shards.size ?? 0;
      cluster.reshape("shards.split", { id: 2, at: "users/2000" }, shards + 1);
      cluster.reshape("shards.split", { id: 2, at: "users/1500" }, shards + 2);
      const reply = await cluster.settled(fetch(`${url}/v1/scan?delimiter=/`, { headers: asRoot }));
      expect(await reply.json()).toMatchObject({ items: { length: root.length }, cursor: null });
      expect(reply.headers.get("kvorum-shard")?.split(",")).toHaveLength(shards + 1);
    });

  it("needs a token that may read its whole range", async () => {
    const app = new Kvorum({ url, token: "app-secret", timeout: "1m" });
    expect(await namesOf(app.scan({ prefix: "app/d" }, { delimiter }))).toEqual(["app/db/…"]);
    await expect(namesOf(app.scan({}, { delimiter }))).rejects.toMatchObject({ code: "forbidden" });
  });

  it("rejects an empty or a long delimiter", async () => {
    for (const bad of ["", "x".repeat(257)])
      await expect(namesOf(kv.scan({}, { delimiter: bad }))).rejects.toThrow("must have 1 to 256 bytes");
  });
});
