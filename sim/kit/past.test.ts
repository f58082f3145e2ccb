/** Reads of the past through the client and the HTTP server, on a real cluster. */
import { afterAll, beforeAll, expect, it } from "vitest";
import { json, type Kvorum, op } from "#client";
import { formatTime } from "#proto";
import { startTestCluster, type TestCluster } from "./mod.ts";

let cluster: TestCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 3 });
  kv = cluster.client();
  await kv.admin.changeKeyspace("default", { history_ms: 3_600_000 });
  await cluster.advance("1s");
});
afterAll(() => cluster[Symbol.asyncDispose]());

async function listOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

function request(target: string, init: RequestInit = {}): Promise<Response> {
  return cluster.fetch(`${cluster.nodes[0]?.url}/v1/${target}`, init);
}

async function page(target: string): Promise<{ items: object[]; cursor: string | null; earliest: number }> {
  return (await (await request(target)).json()) as never;
}

it("R76: every read takes a time, and the cluster's check leaves such reads out", async () => {
  await kv.put("r/1", "old");
  const { revision: at } = await kv.put("r/2", "old");
  await cluster.advance("5ms");
  await kv.txn({ then: [op.put("r/1", "new"), op.delete("r/2"), op.put("r/3", "new")] });
  const view = kv.at("r/");
  for (const time of [at, formatTime(at), new Date(Math.ceil(at / 1_000))])
    expect(await view.get("2", { at: time })).toMatchObject({ value: "old", revision: at });
  expect(await view.getMany(["1", "3"], { at })).toMatchObject([{ value: "old" }, null]);
  expect(await listOf(view.scan({}, { at, reverse: true }))).toMatchObject([{ key: "2" }, { key: "1" }]);
  const first = await page(`scan?prefix=r/&limit=1&at=${at}`);
  expect(await page(`scan?prefix=r/&at=${at}&cursor=${first.cursor}`)).toMatchObject({
    items: [{ key: "r/2" }],
  });
  expect((await request(`kv/r/2?at=${at}`, { method: "HEAD" })).headers.get("etag")).toBe(`"${at}"`);
  const backedUp: string[] = [];
  let part = "";
  do {
    const lines = (await (await request(`backup?at=${at}&part=${part}`)).text()).trim().split("\n");
    const [head, ...rows] = lines.map((line) => JSON.parse(line));
    expect(head).toMatchObject({ revision: at, at: new Date(at / 1_000).toISOString() });
    backedUp.push(...rows.slice(0, -1).map(({ key, value }) => `${key}=${value}`));
    part = head.end;
  } while (part !== "");
  expect(backedUp.sort()).toEqual(["r/1=old", "r/2=old"]);
  await cluster.check();
});

it("lists the changes of a key or a range, with their values", async () => {
  const view = kv.at("h/");
  const put = await view.put("a", { n: 1 });
  await view.touch("a", "1h");
  await view.put("b", "text");
  await view.deleteRange({ prefix: "a" });
  const changes = await listOf(view.history("a"));
  expect(changes).toEqual([
    {
      key: "a",
      type: "delete",
      time: expect.any(Number),
      revision: expect.any(Number),
      action: expect.stringMatching(/^delete-/),
    },
    expect.objectContaining({
      type: "put",
      revision: put.revision,
      value: { n: 1 },
      expires: expect.any(Date),
    }),
    {
      key: "a",
      type: "put",
      time: put.revision,
      revision: put.revision,
      value: { n: 1 },
      contentType: "application/json",
    },
  ]);
  const [deleted] = changes;
  expect(await view.get("a", { at: (deleted?.time ?? 0) - 1 })).toMatchObject({ value: { n: 1 } });
  const keysOf = async (options: Parameters<typeof view.history>[1]): Promise<string> =>
    (await listOf(view.history({}, options))).map(({ key }) => key).join("");
  expect(await keysOf({})).toBe("abaa");
  expect(await keysOf({ type: "put", limit: 2 })).toBe("ba");
  expect(await keysOf({ action: deleted?.action })).toBe("a");
  expect(await keysOf({ since: new Date(0), until: put.revision })).toBe("a");
  expect(await keysOf({ by: "ada" })).toBe("");
  const objects = json({
    "~standard": { version: 1, vendor: "test", validate: (value: unknown) => ({ value }) },
  });
  expect(await listOf(kv.at("h/", objects).history("b", { onInvalid: "skip" }))).toEqual([]);
});

it("pages both orders by a cursor, which fits only its order", async () => {
  await kv.txn({ then: ["1", "2", "3"].map((key) => op.put(`p/${key}`, key)) });
  for (const order of ["time", "key"]) {
    const target = `history?prefix=p/&order=${order}&values=false`;
    const first = await page(`${target}&limit=2`);
    const second = await page(`${target}&cursor=${first.cursor}`);
    expect([first.items.length, second.items.length, second.cursor]).toEqual([2, 1, null]);
    expect(Object.keys(second.items[0] ?? {})).toEqual(["key", "type", "time", "revision"]);
    const other = `history?prefix=p/&order=${order === "key" ? "time" : "key"}&cursor=${first.cursor}`;
    expect((await request(other)).status).toBe(400);
  }
});

it("R77: a time before the window is compacted, and the error has the window's start", async () => {
  const { earliest } = await page("history?prefix=");
  for (const target of ["scan?at=", "backup?at=", "history?prefix=&until="]) {
    const response = await request(`${target}2020-01-01T00:00:00Z`);
    expect([response.status, await response.json()]).toMatchObject([410, { code: "compacted", earliest }]);
  }
  await expect(kv.get("k", { at: new Date(0) })).rejects.toMatchObject({ code: "compacted" });
});

it.each([
  ["GET kv/k?at=", "expected a time"],
  ["GET kv/k?at=1772366400", "microseconds"],
  ["GET kv/k?at=2100-01-01T00:00:00Z", "in the future"],
  ["GET kv/k?at=2020-01-01T00:00:00Z&consistency=stale", "at cannot be combined"],
  ["GET backup?at=2020-01-01T00:00:00Z&snapshot=x", "at cannot be combined"],
  ["DELETE kv/k?at=2020-01-01T00:00:00Z", '"at": unknown'],
  ["DELETE scan?prefix=k&at=2020-01-01T00:00:00Z", '"at": unknown'],
  ["GET history?key=k&prefix=k", "key cannot be combined"],
  ["GET history?key=k&since=2020-01-01", '"since": a date needs'],
  ["GET history?key=k&since=2021-01-01T00:00:00Z&until=2020-01-01T00:00:00Z", "is before since"],
  ["GET history?key=k&by=", '"by"'],
])("rejects %s", async (line, why) => {
  const [method = "", target = ""] = line.split(" ");
  expect(await (await request(target, { method })).json()).toMatchObject({
    code: "bad_parameter",
    detail: expect.stringContaining(why),
  });
});

it("R66: a time is never ignored", async () => {
  const at = new Date();
  const rejected = { code: "bad_parameter" };
  await expect(kv.batch([op.put("w", 1)], { at })).rejects.toMatchObject(rejected);
  await expect(kv.put("w", 1, { at } as never)).rejects.toMatchObject(rejected);
  await expect(kv.transaction((tx) => (tx as unknown as Kvorum).get("w", { at }))).rejects.toMatchObject(
    rejected,
  );
  for (const invalid of [new Date(Number.NaN), "", null, 1.5])
    await expect(kv.get("w", { at: invalid as never })).rejects.toMatchObject({ ...rejected, status: 0 });
  await expect(kv.get("w", { at: new Date(Number.NaN) })).rejects.toThrow("at is an invalid Date");
  expect(() => kv.scan({ prefix: "w", at } as never)).toThrow("range.at is unknown");
  expect(await kv.get("w")).toBeNull();
});
