// @module-tag slow
/** A stock Consul client, and the other compatibility APIs. */
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Consul from "consul";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { runCommand } from "../support/launcher/command.ts";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { kvorumMain, root } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

const scope = new Scope();
let folder: string;
let base: string;
let consul: Consul;
let consulUrl: string;

beforeAll(async () => {
  folder = scope.folder();
  const ports = await devPorts(1);
  const port = await freePorts(1);
  const flags = [
    "--nodes",
    "1",
    "--shards",
    "4",
    "--compat",
    "seeds-strict",
    "--consul-http",
    `127.0.0.1:${port}`,
  ];
  const dev = new Dev({ folder, ports, flags });
  scope.defer(async () => {
    dev.close();
    dev.process.signal("SIGTERM");
    await dev.process.exited;
  });
  await dev.untilReady();
  base = `http://127.0.0.1:${ports.http}`;
  consulUrl = `http://127.0.0.1:${port}`;
  consul = new Consul({ host: "127.0.0.1", port });
  // The keyspace is created once the cluster is up.
  await until("Consul's API answers", () => consul.kv.keys("").catch(() => undefined));
});

afterAll(() => scope.end());

interface Item {
  readonly Key: string;
  readonly Value: string;
  readonly Flags: number;
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
}

const get = (key: string): Promise<Item> => consul.kv.get(key) as Promise<Item>;

describe("a stock Consul client", () => {
  it("a write of the present value keeps the index", async () => {
    const write = (): Promise<boolean> => consul.kv.set({ key: "same/a", value: "one", flags: 3 });
    await write();
    const before = await get("same/a");
    expect(await write()).toBe(true);
    expect(await get("same/a")).toEqual(before);
  });

  it("puts, gets and deletes; flags and the index of creation stay", async () => {
    expect(await consul.kv.get("a/none")).toBeUndefined();
    expect(await consul.kv.set({ key: "a/b", value: "one", flags: 42 })).toBe(true);
    const first = await get("a/b");
    expect(first).toMatchObject({ Key: "a/b", Value: "one", Flags: 42, CreateIndex: first.ModifyIndex });
    expect(await consul.kv.set({ key: "a/b", value: "two", flags: 43 })).toBe(true);
    const second = await get("a/b");
    expect(second).toMatchObject({ Value: "two", Flags: 43, CreateIndex: first.CreateIndex });
    expect(second.ModifyIndex).toBeGreaterThan(first.ModifyIndex);
    expect(String(await consul.kv.get({ key: "a/b", raw: true }))).toBe("two");
    expect(await consul.kv.del("a/b")).toBe(true);
    expect(await consul.kv.get("a/b")).toBeUndefined();
  });

  it("checks and sets", async () => {
    // The client returns undefined for `false`.
    const put = async (value: string, cas: number): Promise<boolean> =>
      (await consul.kv.set({ key: "cas", value, cas })) === true;
    expect([await put("one", 0), await put("again", 0)]).toEqual([true, false]);
    const { ModifyIndex: index } = await get("cas");
    expect([await put("two", index), await put("three", index)]).toEqual([true, false]);
    expect((await get("cas")).Value).toBe("two");
    expect(await consul.kv.del({ key: "cas", cas: index })).not.toBe(true);
    expect(await consul.kv.del({ key: "cas", cas: (await get("cas")).ModifyIndex })).toBe(true);
  });

  it("reads and deletes trees, and lists their keys up to a separator", async () => {
    for (const key of ["web/a", "web/b/1", "web/b/2", "webbing"]) await consul.kv.set(key, key);
    const tree = (await consul.kv.get({ key: "web/", recurse: true })) as Item[];
    expect(tree.map(({ Value }) => Value)).toEqual(["web/a", "web/b/1", "web/b/2"]);
    expect(await consul.kv.keys({ key: "web/", separator: "/" })).toEqual(["web/a", "web/b/"]);
    expect(await consul.kv.del({ key: "web/", recurse: true })).toBe(true);
    expect(await consul.kv.keys("web")).toEqual(["webbing"]);
    expect(await consul.kv.get({ key: "web/", recurse: true })).toBeUndefined();
  });

  it("watches: a change ends the wait, also one that deletes, and nothing else does", async () => {
    await consul.kv.set("watched/a", "1");
    const seen: (string | undefined)[][] = [];
    const watch = consul.watch({
      method: consul.kv.get,
      options: { key: "watched/", recurse: true, wait: "20s" } as never,
    });
    const errors: unknown[] = [];
    watch.on("change", (items?: Item[]) => seen.push((items ?? []).map(({ Value }) => Value)));
    watch.on("error", (error) => errors.push(error));
    await expect.poll(() => seen.length).toBeGreaterThan(0);
    await consul.kv.set("elsewhere", "x");
    await consul.kv.set("watched/b", "2");
    await expect.poll(() => seen.at(-1)).toEqual(["1", "2"]);
    await consul.kv.del("watched/a");
    await expect.poll(() => seen.at(-1)).toEqual(["2"]);
    watch.end();
    // One extra event is possible if the shard was not yet recording its changes.
    expect(seen.length).toBeLessThanOrEqual(4);
    expect(errors).toEqual([]);
  });

  it("a blocking query without changes returns at its timeout, with the same index", async () => {
    await consul.kv.set("quiet", "1");
    const url = `${consulUrl}/v1/kv/quiet`;
    const index = (await fetch(url)).headers.get("x-consul-index");
    const startedMs = performance.now();
    const answer = await fetch(`${url}?index=${index}&wait=700ms`);
    expect(performance.now() - startedMs).toBeGreaterThanOrEqual(690);
    expect([answer.status, answer.headers.get("x-consul-index")]).toEqual([200, index]);
  });

  it("applies a transaction completely, or not at all and reports why", async () => {
    const value = (text: string): string => Buffer.from(text).toString("base64");
    const done = (await consul.transaction.create([
      { KV: { Verb: "check-not-exists", Key: "t/a" } },
      { KV: { Verb: "set", Key: "t/a", Value: value("1"), Flags: 7 } },
      { KV: { Verb: "set", Key: "t/b", Value: value("2") } },
      { KV: { Verb: "get-tree", Key: "t/" } },
    ] as never)) as unknown as { Results: { KV: Item }[]; Errors: null };
    const { ModifyIndex: index } = await get("t/a");
    expect(done.Errors).toBeNull();
    expect(done.Results.map(({ KV }) => [KV.Key, KV.Value])).toEqual([
      ["t/a", null],
      ["t/b", null],
      ["t/a", value("1")],
      ["t/b", value("2")],
    ]);
    expect(done.Results[0]?.KV).toMatchObject({ Flags: 7, ModifyIndex: index, CreateIndex: index });
    const refused = consul.transaction.create([
      { KV: { Verb: "set", Key: "t/c", Value: value("3") } },
      { KV: { Verb: "cas", Key: "t/a", Value: value("3"), Index: index - 1 } },
      { KV: { Verb: "get", Key: "t/none" } },
    ] as never);
    await expect(refused).rejects.toMatchObject({ response: { statusCode: 409 } });
    expect(await consul.kv.keys("t/")).toEqual(["t/a", "t/b"]);
  });

  it("is told that a session is invalid, and gets the leader", async () => {
    await expect(consul.kv.set({ key: "a", value: "", acquire: "s" })).rejects.toMatchObject({
      response: { statusCode: 500 },
    });
    const leader = await consul.status.leader();
    expect(await consul.status.peers()).toContain(leader);
  });

  it("counts correctly when many clients use check-and-set at once", async () => {
    await consul.kv.set("count", "0");
    const add = async (): Promise<void> => {
      for (let isDone: unknown = false; isDone !== true;) {
        const { Value, ModifyIndex } = await get("count");
        isDone = await consul.kv.set({ key: "count", value: `${Number(Value) + 1}`, cas: ModifyIndex });
      }
    };
    await Promise.all(Array.from({ length: 20 }, add));
    expect((await get("count")).Value).toBe("20");
  });
});

it("the keyspace is one shard, by range", async () => {
  const { items } = (await (await fetch(`${base}/v1/admin/keyspaces`)).json()) as { items: object[] };
  expect(items).toContainEqual(expect.objectContaining({ name: "consul", partition: "range", shards: 1 }));
});

describe("compatibility APIs of earlier systems", () => {
  const ask = async (method: string, path: string, body?: string): Promise<[number, string]> => {
    const answer = await fetch(base + path, { method, ...(body === undefined ? {} : { body }) });
    return [answer.status, await answer.text()];
  };

  it.each([
    ["POST", "/key", '{"foo":"bar","x":"y"}', 200, ""],
    ["GET", "/key/foo?level=consistent", undefined, 200, '{"foo":"bar"}'],
    ["GET", "/rastore/x", undefined, 200, '"y"'],
    ["GET", "/riot?key=x", undefined, 200, "y"],
    ["GET", "/get?key=x", undefined, 200, "y\n"],
    ["DELETE", "/key/foo", undefined, 200, ""],
    ["GET", "/key/foo", undefined, 200, '{"foo":""}'],
    ["POST", "/riot/bucket/b/key/k", "v", 404, '{"ret":4}'],
    ["POST", "/riot/bucket", "b", 200, '{"ret":0}'],
    ["POST", "/riot/bucket/b/key/k", "v", 200, '{"ret":0}'],
    ["GET", "/riot/bucket/b/key/k?qs=1", undefined, 200, '{"data":"v","ret":0}'],
    ["DELETE", "/riot/bucket/b", undefined, 200, '{"ret":0}'],
    ["GET", "/riot/bucket/b/key/k", undefined, 404, '{"ret":4}'],
    ["POST", "/riot/bucket/b/key/k", "v", 404, '{"ret":4}'],
  ])("%s %s", async (method, path, body, status, text) => {
    expect(await ask(method, path, body)).toEqual([status, text]);
  });

  it("redirect=true goes to the leader's node, which responds", async () => {
    expect((await ask("POST", "/key?redirect=true", '{"far":"away"}'))[0]).toBe(200);
    expect(await ask("GET", "/key/far?redirect=true")).toEqual([200, '{"far":"away"}']);
  });
});

describe("what docs/guides/migrating.md shows", () => {
  const page = readFileSync(join(root, "docs/guides/migrating.md"), "utf8");
  const shown = [...page.matchAll(/^```console\n(.*?)^```$/gms)]
    .flatMap(([, block = ""]) => block.split(/^\$ /m).slice(1))
    .map((text) => ({ command: text.slice(0, text.indexOf("\n")), says: text.slice(text.indexOf("\n")) }));

  beforeAll(() => {
    const command = `#!/bin/sh\nexec "${process.execPath}" "${kvorumMain}" "$@"\n`;
    writeFileSync(join(folder, "kvorum"), command, { mode: 0o755 });
  });

  it("has examples", () => expect(shown.length).toBeGreaterThan(10));

  it.for(shown)("$command", async ({ command, says }, { skip }) => {
    skip(
      command.startsWith("curl") && spawnSync("curl", ["--version"]).error !== undefined,
      "there is no curl",
    );
    const environment = { KVORUM_URL: base, PATH: `${folder}:${process.env["PATH"]}` };
    const here = command
      .replaceAll("http://localhost:8500", consulUrl)
      .replaceAll("localhost:8500", consulUrl);
    const { out, err } = await runCommand("sh", ["-c", here], { folder, environment });
    const words = (text: string): string => text.trim().replaceAll(/\s+/g, " ");
    const parts = words(says)
      .split("…")
      .map((part) => part.replaceAll(/[^\w\s]/g, "\\$&"));
    expect(words(out + err)).toMatch(new RegExp(`^${parts.join(".+")}$`));
  });
});

describe("Consul sessions", () => {
  interface Held extends Item {
    readonly Session?: string;
    readonly LockIndex: number;
  }
  const call = async <T>(method: string, path: string, body?: unknown): Promise<T> => {
    const text = typeof body === "string" ? body : JSON.stringify(body);
    return (await (await fetch(`${consulUrl}/v1/${path}`, { method, body: text })).json()) as T;
  };
  const create = async (session: object): Promise<string> =>
    (await call<{ ID: string }>("PUT", "session/create", session)).ID;
  const put = (path: string, value = "v"): Promise<boolean> => call("PUT", `kv/${path}`, value);
  const held = (key: string): Promise<Held> => get(key) as Promise<Held>;

  it("a lock has one holder, survives a plain write, and counts its acquisitions", async () => {
    const sessions = await Promise.all([1, 2, 3, 4].map(() => create({})));
    const won = await Promise.all(sessions.map((id) => put(`locks/a?acquire=${id}`)));
    expect(won.filter(Boolean)).toHaveLength(1);
    const [holder, other] = [sessions[won.indexOf(true)], sessions[won.indexOf(false)]];
    expect([await put(`locks/a?acquire=${holder}`, "again"), await put("locks/a", "plain")]).toEqual([
      true,
      true,
    ]);
    expect(await held("locks/a")).toMatchObject({ Value: "plain", Session: holder, LockIndex: 1 });
    expect([await put(`locks/a?release=${other}`), await put(`locks/a?release=${holder}`)]).toEqual([
      false,
      true,
    ]);
    expect(await put(`locks/a?acquire=${other}`)).toBe(true);
    await call("PUT", `session/destroy/${holder}`);
    expect(await held("locks/a")).toMatchObject({ Session: other, LockIndex: 2 });
    const lost = await fetch(`${consulUrl}/v1/kv/locks/b?acquire=${holder}`, { method: "PUT" });
    expect([lost.status, await lost.text()]).toEqual([500, `invalid session "${holder}"`]);
  });

  it("the end of a session releases its lock, wakes blocking queries, and starts the lock delay (R62)", async () => {
    const [holder, next] = await Promise.all([
      create({ Name: "short", LockDelay: "60s", Node: "web" }),
      create({}),
    ]);
    await put(`locks/c?acquire=${holder}&flags=7`);
    const before = await held("locks/c");
    const listed = await fetch(`${consulUrl}/v1/session/node/web`);
    expect(await listed.json()).toMatchObject([
      { ID: holder, Name: "short", Behavior: "release", LockDelay: 60e9 },
    ]);
    expect((await kvorumBackup()).find(({ key }) => key === "locks/c")).not.toHaveProperty("lease");
    const blocked = [
      call<Held[]>("GET", `kv/locks/c?index=${before.ModifyIndex}`),
      call<Held[]>("GET", `session/node/web?index=${listed.headers.get("x-consul-index")}`),
    ];
    expect(await call("PUT", `session/destroy/${holder}`)).toBe(true);
    const [[released] = [], sessions] = await Promise.all(blocked);
    expect(released).toMatchObject({ Flags: 7, LockIndex: 1, CreateIndex: before.CreateIndex });
    expect([released?.Session, sessions]).toEqual([undefined, []]);
    expect(await put(`locks/c?acquire=${next}`)).toBe(false);
  });

  it("a session that is not renewed deletes its keys, which can be acquired after the delay", async () => {
    const [holder, next] = await Promise.all([
      create({ TTL: "1s", Behavior: "delete", LockDelay: "1ms" }),
      create({}),
    ]);
    const lock = (Key: string, Session: string, Verb = "lock"): object => ({ KV: { Verb, Key, Session } });
    expect(await call("PUT", "txn", [lock("locks/d", holder), lock("locks/e", holder)])).toMatchObject({
      Results: [{ KV: { Session: holder, LockIndex: 1 } }, { KV: { Key: "locks/e" } }],
    });
    expect(await call("PUT", `session/renew/${holder}`)).toMatchObject([{ ID: holder, TTL: "1s" }]);
    expect(
      await call("PUT", "txn", [
        lock("locks/f", next),
        lock("locks/d", next, "check-session"),
        lock("locks/e", next, "unlock"),
      ]),
    ).toMatchObject({
      Errors: [{ OpIndex: 1 }, { OpIndex: 2 }],
    });
    await until("the lock is free", () => put(`locks/d?acquire=${next}`));
    expect([await get("locks/e"), await get("locks/f")]).toEqual([undefined, undefined]);
    expect(await call("GET", `session/info/${holder}`)).toEqual([]);
  });

  async function kvorumBackup(): Promise<readonly { key?: string }[]> {
    const text = await (await fetch(`${base}/v1/ks/consul/backup`)).text();
    return text
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
  }
});
