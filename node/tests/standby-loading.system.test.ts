import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { standbyLoadingText } from "#proto";
import { type Ports, TokenCluster } from "../testing/token-cluster.ts";

describe("R82: a standby that is loading", () => {
  const cluster = new TokenCluster("range", 1, 1);
  const loading = expect.stringContaining(standbyLoadingText);
  const rejected = { status: 503, body: { code: "unavailable", retryable: true, detail: loading } };
  const lease = "3f6c1b9e-7a42-d0c5-91e8-5b2a6f04c7d3";
  let ports: Ports;
  let snapshot = "";
  let revision = 0;

  async function enter(phase: "loading" | "following"): Promise<void> {
    const position = { id: "p", serial: 1, phase, time: 1 };
    const changes = [{ keyspace: "default", key: "a", value: "1" }];
    const body = { revision, position, changes };
    revision = JSON.parse((await cluster.send("root", "POST /v1/admin/standby/changes", body)).text).revision;
  }
  const fetched = (url: string): Promise<Response> =>
    cluster.settled(fetch(url, { headers: { authorization: "Bearer root" } }));

  beforeAll(async () => {
    ports = await cluster.listenAll();
    await cluster.send("root", "PUT /v1/admin/standby?timeout=30s", {});
    await enter("following");
    snapshot = JSON.parse((await cluster.send("root", "POST /v1/snapshots", { ttl: "1h" })).text).id;
    await enter("loading");
  });
  afterAll(() => cluster.close());

  it.each<[string, object?]>([
    ["GET /v1/kv/a"],
    ["GET /v1/kv/absent"],
    ["GET /v1/kv/a?consistency=stale"],
    ["GET /v1/kv/a?snapshot=SNAPSHOT"],
    ["GET /v1/kv/a?at=1600000000000000"],
    ["GET /v1/ks/later/kv/a"],
    ["GET /v1/scan?keys_only=true"],
    ["GET /v1/count?prefix="],
    ["GET /v1/watch?prefix="],
    ["GET /v1/history?prefix="],
    ["GET /v1/backup"],
    ["POST /v1/txn", { then: [{ get: { key: "a" } }] }],
    ["POST /v1/txn", { if: [{ key: "a", exists: true }] }],
    ["POST /v1/txn", { if: [{ lease }], else: [{ get: { key: "a" } }] }],
    ["POST /v1/batch", { ops: [{ get: { key: "a" } }, { get: { key: "b" } }] }],
    ["POST /v1/snapshots", {}],
  ])("rejects %s with a retryable error", async (line, body) => {
    expect(await cluster.send("root", line.replace("SNAPSHOT", snapshot), body)).toMatchObject(rejected);
  });

  it("rejects the reads of Consul and Redis", async () => {
    for (const path of ["kv/a", "kv/?recurse", "kv/?keys"]) {
      const response = await fetched(`${ports.consul}/v1/${path}`);
      expect([response.status, await response.text()]).toEqual([500, loading]);
    }
    const socket = connect(ports.redis, "127.0.0.1");
    onTestFinished(() => void socket.destroy());
    const reply = async (command: string): Promise<string> => {
      socket.write(`${command}\r\n`);
      return String(await cluster.settled(once(socket, "data")));
    };
    await reply("AUTH root");
    for (const command of ["GET a", "MGET a b", "EXISTS a", "SCAN 0", "KEYS *", "DBSIZE", "WATCH a"])
      expect(await reply(command)).toMatch(/^-CLUSTERDOWN this standby is loading/);
  });

  it("rejects writes as a standby, and lets only an administrator's replayer list keys", async () => {
    expect((await cluster.send("root", "PUT /v1/kv/a", {})).status).toBe(423);
    const replay = { "kvorum-replay": "1" };
    const writer = await cluster.create("writer", [{ role: "write" }]);
    expect(await cluster.send(writer, "GET /v1/scan", undefined, replay)).toMatchObject(rejected);
    expect((await cluster.send("root", "GET /v1/scan", undefined, replay)).status).toBe(200);
  });

  it("serves the first read after a load, and ends open watches when the next load begins", async () => {
    await enter("following");
    expect((await cluster.send("root", "GET /v1/kv/a")).text).toBe("1");
    const watch = await fetched(`${ports.http}/v1/watch?prefix=`);
    await enter("loading");
    expect(await cluster.send("root", "GET /v1/kv/a")).toMatchObject(rejected);
    expect([watch.status, await cluster.settled(watch.text())]).toEqual([200, loading]);
  });

  it("serves what it has after a forced promotion", async () => {
    await cluster.send("root", "POST /v1/admin/promote?timeout=30s", { force: true });
    expect((await cluster.send("root", "GET /v1/kv/a")).text).toBe("1");
  });
});
