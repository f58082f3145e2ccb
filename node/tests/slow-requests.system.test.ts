// @module-tag slow
import { once } from "node:events";
import { connect } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import { Kvorum } from "#client";
import { emptyTxn } from "#proto";
import { ConsulService, RedisServer } from "#router/compat";
import { HttpServer, nodeNames, SlowLog } from "#router/http";
import { seededRandom, silentLogger } from "#runtime";
import type { AssembleOptions } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";
import { settle } from "../testing/settle.ts";

const traceOf = (digit: number): string => `00-${`${digit}`.repeat(32)}-00f067aa0ba902b7-01`;

interface Line {
  readonly total_ms: number;
  readonly phases_ms: Readonly<Record<string, number>>;
  readonly [field: string]: unknown;
}

/**
 * The listeners of a follower, on loopback ports, over a cluster under a virtual clock. The threshold is 200
 * ms.
 */
class Fixture extends TestCluster {
  readonly lines: Line[] = [];
  readonly leader: string;
  readonly ports = { http: 0, consul: 0, redis: 0 };

  constructor(options: Partial<AssembleOptions> = {}) {
    super(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "range" }, options);
    this.leader = [...this.nodes].find(([, node]) => node.shards.ledShards().length > 0)?.[0] ?? "";
  }

  async listen(): Promise<this> {
    const name = this.leader === "n3" ? "n2" : "n3";
    const { router, services, routes } = this.node(name);
    const { clock } = this;
    const logger = {
      ...silentLogger,
      warn: (fields: object) => this.lines.push(JSON.parse(JSON.stringify(fields))),
    };
    const nodeName = nodeNames(name, routes);
    const slowLog = new SlowLog({
      thresholdMs: 200,
      clock,
      logger,
      nodeName,
      endedCall: () => router.endedCall(),
    });
    const limits = () => ({ maxValueBytes: 2 ** 20, maxInflightBytes: 2 ** 26 });
    const shared = {
      version: "test",
      router,
      services,
      clock,
      random: seededRandom(1),
      logger,
      limits,
      slowLog,
    };
    const http = new HttpServer({
      ...shared,
      name,
      cache: routes,
      corsOrigins: [],
      hosts: [],
      readiness: () => ({ ready: true, reasons: [] }),
      collect: () => [],
      localView: () => undefined,
    });
    const redis = new RedisServer({ ...shared, unread: http.unread });
    this.ports.http = (await http.listen("127.0.0.1", 0)).port;
    this.ports.consul = (await http.listenFor((backend) => new ConsulService(backend), "127.0.0.1", 0)).port;
    this.ports.redis = (await redis.listen("127.0.0.1", 0)).port;
    this.until("Consul's keyspace exists", () => routes.keyspace("consul") !== undefined && this.isHealthy);
    onTestFinished(async () => void (await this.settle(Promise.all([http.close(0), redis.close()]))));
    return this;
  }

  settle<T>(work: Promise<T>): Promise<T> {
    return settle(this.clock, work);
  }

  async send(port: "http" | "consul", path: string, init: RequestInit = {}): Promise<Response> {
    const response = await this.settle(fetch(`http://127.0.0.1:${this.ports[port]}${path}`, init));
    await this.settle(response.arrayBuffer());
    return response;
  }

  delaySyncs(ms: number): void {
    for (const disk of this.disks.values()) disk.faults.syncDelayMs = () => ms;
  }

  /** Takes the only line, and checks that its phases account for its time. */
  takeLine(): Line {
    const [line, ...more] = this.lines.splice(0);
    if (line === undefined) throw new Error("no request was logged");
    expect(more).toEqual([]);
    const sumMs = Object.values(line.phases_ms).reduce((sum, ms) => sum + ms, 0);
    expect(Math.abs(sumMs - line.total_ms)).toBeLessThan(5);
    expect(JSON.stringify(line)).not.toMatch(/private|secret/);
    return line;
  }
}

const longest = ({ phases_ms }: Line): string | undefined =>
  Object.entries(phases_ms).sort((a, b) => b[1] - a[1])[0]?.[0];
const put = { method: "PUT", body: "secret", headers: { traceparent: traceOf(1) } };

describe("the log of slow requests", () => {
  it("blames slow disks on the commit, for every listener, and shows no key or value", async () => {
    const f = await new Fixture().listen();
    await f.send("http", "/v1/kv/private", put);
    expect(f.lines).toEqual([]);
    f.delaySyncs(250);

    const response = await f.send("http", "/v1/kv/private", put);
    const line = f.takeLine();
    expect(line).toMatchObject({
      by: "(anonymous)",
      method: "PUT",
      resource: "key",
      status: 200,
      traceparent: traceOf(1),
      request_id: response.headers.get("kvorum-request-id"),
      keyspace: "default",
      shard: 1,
      attempts: 1,
      leader: f.leader,
      sent_to: f.leader,
    });
    expect(longest(line)).toBe("commit");

    const headers = { traceparent: "private", "content-type": "application/json" };
    const body = JSON.stringify({ ops: [{ put: { key: "private", value: "secret" } }] });
    await f.send("http", "/v1/batch", { method: "POST", headers, body });
    expect(f.takeLine()).toMatchObject({ resource: "batch", status: 200, shard: 1 });

    const kv = new Kvorum({ urls: `http://127.0.0.1:${f.ports.http}` });
    // The client learns the cluster's virtual time, without which its first writes would be sent twice.
    await f.settle(kv.get("private"));
    f.lines.splice(0);
    await f.settle(
      Promise.all([2, 3].map((n) => kv.put(`private${n}`, "secret", { traceparent: traceOf(n) }))),
    );
    expect(
      f.lines
        .splice(0)
        .map(({ traceparent }) => traceparent)
        .sort(),
    ).toEqual([traceOf(2), traceOf(3)]);

    await f.send("consul", "/v1/kv/private?token=secret", put);
    const consul = f.takeLine();
    expect(consul).toMatchObject({ keyspace: "consul", traceparent: traceOf(1) });
    expect(longest(consul)).toBe("commit");

    const socket = connect(f.ports.redis, "127.0.0.1");
    socket.write("SET private secret\r\n");
    await f.settle(once(socket, "data"));
    socket.destroy();
    const redis = f.takeLine();
    expect(redis).toMatchObject({ by: "(anonymous)", resource: "redis", command: "SET", shard: 1 });
    expect(longest(redis)).toBe("commit");

    const index = (await f.send("consul", "/v1/kv/private")).headers.get("x-consul-index");
    await f.send("consul", `/v1/kv/private?index=${index}&wait=1s`);
    expect(f.lines).toEqual([]);
  });

  it("shows the retries after a leader's crash, and the outcome of a write that timed out", async () => {
    const f = await new Fixture().listen();
    f.crash(f.leader);
    await f.send("http", "/v1/kv/private", put);
    const retried = f.takeLine();
    expect(longest(retried)).toBe("retries");
    expect(retried["retry_reason"]).toMatch(/leader/);
    expect(retried["sent_to"]).not.toBe(f.leader);

    f.delaySyncs(2_000);
    await f.send("http", "/v1/kv/private?timeout=300ms", put);
    const failed = f.takeLine();
    expect(failed).toMatchObject({ status: 504, code: "timeout", outcome: "unknown" });
    expect(longest(failed)).toBe("replica");
  });

  it("shows the wait for a transaction's lock", async () => {
    const f = await new Fixture().listen();
    f.until("split", () => f.admin("shards.split", { id: 1, at: "q" }).kind === "ok");
    f.until("the split is done", () => f.model?.shards.get(1)?.descriptor.epoch.version === 2 && f.isHealthy);
    const { router } = f.node(f.leader);
    const { sender } = router.transactions;
    const send = sender.send.bind(sender);
    let isLocked = false;
    sender.send = (...request) => {
      if (request[1].kind === "prepare") return send(...request);
      isLocked = true;
      f.clock.after(600, () => send(...request));
    };
    const ops = ["a", "z"].map((key) => ({ kind: "increment", key: Buffer.from(key), by: 1 }) as const);
    router.execute({ keyspace: "default", txn: { ...emptyTxn, then: ops }, timeoutMs: 5_000 }, () => {});
    f.until("a part is prepared", () => isLocked);
    await Promise.all(["a", "z"].map((key) => f.send("http", `/v1/kv/${key}`, put)));
    expect(longest(f.takeLine())).toBe("lock_wait");
  });
});
