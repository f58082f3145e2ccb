// @module-tag slow
import { once } from "node:events";
import { connect } from "node:net";
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { encodeFrames, multiplexType } from "#client/shared";
import { type AdminRequest, type ApiType, placementGroup } from "#proto";
import { ConsulService, legacyService, RedisServer } from "#router/compat";
import { HttpServer, openApi, parseTokenFile, type TokenRule } from "#router/http";
import { silentLogger } from "#runtime";
import type { AssembledNode, AssembledRouter } from "../mod.ts";
import type { TestCluster } from "../testing/cluster.ts";
import { ServedCluster } from "../testing/served-cluster.ts";
import { settle } from "../testing/settle.ts";

type AuditRecord = ApiType<"AuditRecord">;

const tokens = parseTokenFile(
  "s3cret-ada ada:admin\ns3cret-app app:write\ns3cret-shop shop:write shop/",
) as TokenRule[];
const remote = "192.0.2.7";

interface Sent {
  readonly as?: string;
  readonly body?: object;
  readonly headers?: Readonly<Record<string, string>>;
  readonly from?: string;
}

/** The HTTP server of one process of a virtual cluster. */
class Served {
  readonly options;
  readonly http: HttpServer;
  readonly #cluster: TestCluster;

  constructor(cluster: TestCluster, { router, services, routes }: AssembledNode | AssembledRouter) {
    this.#cluster = cluster;
    this.options = {
      name: "front",
      version: "0.0.0",
      router,
      services,
      cache: routes,
      clock: cluster.clock,
      random: cluster.random.fork("http"),
      logger: silentLogger,
      limits: () => ({ maxValueBytes: 2 ** 20, maxInflightBytes: 2 ** 26 }),
      tokens,
    };
    this.http = new HttpServer({
      ...this.options,
      compatService: legacyService({ isStrict: false }),
      readiness: () => ({ ready: true, reasons: [] }),
      localView: () => undefined,
      collect: () => [],
      hosts: [],
      corsOrigins: [],
    });
  }

  start(line: string, { as = "ada", body, headers, from = remote }: Sent = {}) {
    const [method, url = ""] = line.split(" ");
    return this.http.inject({
      method: method as "GET",
      url,
      remoteAddress: from,
      headers: { authorization: `Bearer s3cret-${as}`, ...headers },
      ...(body && { payload: body }),
    });
  }

  send(line: string, sent?: Sent) {
    return settle(this.#cluster.clock, this.start(line, sent));
  }

  async records(query = ""): Promise<AuditRecord[]> {
    return (await this.send(`GET /v1/admin/audit?${query}`)).json().items;
  }

  /** The records that `work` adds, oldest first. */
  async added(work: () => Promise<unknown>): Promise<AuditRecord[]> {
    const [last] = await this.records("limit=1");
    await work();
    return (await this.records()).filter(({ id }) => id > (last?.id ?? 0)).reverse();
  }
}

const leaderOf = (cluster: TestCluster): string =>
  [...cluster.nodes].find(([, node]) => node.placement.leads)?.[0] ?? "";

describe("the audit log (R84)", () => {
  let cluster: ServedCluster;
  let front: Served;
  let port: number;
  const fill = (...keys: string[]): void => {
    for (const key of keys) cluster.put(key, "the-value");
  };
  const overSocket = (url: string, init: RequestInit, token = "s3cret-ada"): Promise<Response> =>
    cluster.settled(fetch(url, { ...init, headers: { ...init.headers, authorization: `Bearer ${token}` } }));

  beforeAll(async () => {
    cluster = new ServedCluster();
    cluster.clock.advance(5_000);
    cluster.setHistory(3_600_000);
    front = new Served(cluster, cluster.front);
    ({ port } = await front.http.listen("127.0.0.1", 0));
  });
  afterAll(() => cluster.settled(front.http.close(0)));

  it("has every change under /v1/admin, whether it is denied or fails, from the route table alone", async () => {
    const { paths } = openApi("") as { paths: Record<string, Record<string, { operationId: string }>> };
    const changes = Object.entries(paths).flatMap(([path, methods]) =>
      Object.entries(methods)
        .filter(([method]) => path.startsWith("/v1/admin/") && /^(p[uoa][tsc]|delete)/.test(method))
        .filter(([, { operationId }]) => !["reportArchive", "reportStandbyContact"].includes(operationId))
        .map(([method, { operationId }]) => ({
          line: `${method.toUpperCase()} ${path.replace(/\{\w+\}/, "999")}`,
          operation: operationId,
        })),
    );
    expect(changes.length).toBeGreaterThan(20);
    const records = await front.added(async () => {
      for (const { line } of changes) await front.send(`${line}?token=s3cret`);
      for (const { line } of changes) await front.send(line, { as: "app" });
    });
    const ofType = (wanted: string) => records.filter(({ type }) => type === wanted);
    expect(ofType("admin")).toMatchObject(
      changes.map(({ operation }) => ({ operation, by: "ada", outcome: "failed", address: remote })),
    );
    expect(ofType("denied").reduce((sum, { count = 0 }) => sum + count, 0)).toBe(changes.length);
    expect(new Set(ofType("denied").map(({ by }) => by))).toEqual(new Set(["app"]));
    cluster.clock.advance(60_000);
  });

  it("takes the author and address from no header, and a retry from elsewhere is a replay", async () => {
    const headers = { "idempotency-key": "k", "x-forwarded-for": "198.51.100.1", forwarded: "for=x" };
    const create = { body: { name: "users", shards: 1 }, headers };
    const records = await front.added(async () => {
      await front.send("POST /v1/admin/keyspaces", create);
      const again = await front.send("POST /v1/admin/keyspaces", { ...create, from: "::ffff:192.0.2.8" });
      expect([again.statusCode, again.headers["idempotent-replay"]]).toEqual([201, "true"]);
      await front.send("POST /v1/admin/keyspaces", { body: { name: "users" } });
      await front.send("POST /v1/admin/keyspaces", { body: { name: "x", by: "eve", audit: [] } });
      await front.send("POST /v1/admin/rebalance?dry_run=true");
      await front.send(`DELETE /v1/admin/nodes/kvorum_${"s3cret".repeat(11)}`);
      await front.send("POST /v1/admin/nodes/n1/compact");
      await front.send("POST /v1/admin/promote", { body: { force: true } });
    });
    const created = { by: "ada", operation: "createKeyspace", target: "name=users shards=1", outcome: "ok" };
    expect(records).toMatchObject([
      { ...created, type: "admin", address: remote, server: "router", protocol: "http" },
      { ...created, address: "192.0.2.8", code: "replayed" },
      { by: "ada", outcome: "failed", code: "conflict" },
      { by: "ada", outcome: "failed", code: "bad_parameter", target: "" },
      { operation: "removeNode", target: "name=(redacted)", code: "not_found" },
      { operation: "compactNode", target: "name=n1", outcome: "ok" },
      { operation: "promote", target: "force=true", code: "conflict" },
    ]);
  });

  it("has the changes of stored tokens, each in the log entry of the change, without secret or digest", async () => {
    const { router } = cluster.front;
    const [sent, admin] = [[] as AdminRequest[], router.admin.bind(router)];
    router.admin = (request, ...rest) => void (sent.push(request) && admin(request, ...rest));
    const records = await front.added(async () => {
      await front.send("POST /v1/admin/tokens", { body: { name: "ci", grants: [{ role: "read" }] } });
      await front.send("POST /v1/admin/tokens/ci/rotate", { body: { overlap: "1h" } });
      await front.send("DELETE /v1/admin/tokens/ci");
    });
    router.admin = admin;
    expect(records).toMatchObject([
      { operation: "createToken", target: 'name=ci grants=[{"role":"read"}]', outcome: "ok" },
      { target: "name=ci overlap=1h", outcome: "ok" },
      { target: "name=ci", outcome: "ok" },
    ]);
    const changes = sent.filter(({ operation }) => operation.startsWith("tokens."));
    expect(changes.map(({ audit }) => audit?.length)).toEqual([1, 1, 1]);
  });

  it("has range deletes, undos and purges with their counts, and no plain write or dry run", async () => {
    const records = await front.added(async () => {
      fill("a/1", "a/2", "k1", "k2", "k3");
      await front.send("PUT /v1/kv/plain", { body: {} });
      await front.send("DELETE /v1/scan?prefix=a/", { as: "shop" });
      await front.send("DELETE /v1/scan", { as: "app" });
      const { action, since } = (await front.send("DELETE /v1/scan?prefix=a/", { as: "app" })).json();
      await front.send(`POST /v1/undo?prefix=a/&since=${since}&action=${action}&dry_run=true`);
      await front.send(`POST /v1/undo?prefix=a/&since=${since}&action=${action}`);
      await front.send("DELETE /v1/scan?prefix=a/&purge=true");
      await front.send("DELETE /v1/kv?key=k1&%70urge=true");
      await overSocket(`http://127.0.0.1:${port}/v1/kv/k2?purge=true`, { method: "DELETE" });
      const body = encodeFrames([{ head: "DELETE /v1/kv/k3?purge=true", body: "" }]);
      await front.send("POST /v1/multiplex", {
        body: Buffer.from(body),
        headers: { "content-type": multiplexType },
      });
    });
    const target = "keyspace=default prefix=a/";
    expect(records).toMatchObject([
      { type: "denied", by: "shop", operation: "deleteRange", target, code: "forbidden" },
      { type: "data", by: "app", target, outcome: "ok", count: 2, action: expect.stringMatching(/^delete-/) },
      {
        operation: "undo",
        outcome: "ok",
        count: 2,
        target: expect.stringContaining(records[1]?.action ?? "?"),
      },
      { operation: "purge", target, outcome: "ok", count: 2 },
      { operation: "purge", target: "keyspace=default key=k1", count: 1 },
      { operation: "purge", target: "keyspace=default key=k2", address: "127.0.0.1" },
      { operation: "purge", target: "keyspace=default key=k3", address: remote },
    ]);
  });

  it("counts the keys of an undo once, although a page is repeated after a lost response", async () => {
    fill("lost/1", "lost/2", "lost/3");
    const { action, since, until } = (await front.send("DELETE /v1/scan?prefix=lost/")).json();
    const line = `POST /v1/undo?prefix=lost/&since=${since}&until=${until}&action=${action}`;
    const sent = { headers: { "kvorum-action": "undo-lost" } };
    const records = await front.added(async () => {
      await front.send(line, sent);
      expect((await front.send(line, sent)).json()).toMatchObject({ counts: { restored: 3 } });
    });
    expect(records.map(({ count }) => count)).toEqual([3, 0]);
  });

  it("counts the keys of a repeated batch once", async () => {
    const headers = { "kvorum-action": "restore-repeated", "idempotency-key": "repeated" };
    const sent = { body: { ops: [{ put: { key: "repeated", value: "the-value" } }] }, headers };
    const records = await front.added(async () => {
      await front.send("POST /v1/batch", sent);
      await front.send("POST /v1/batch", sent);
      cluster.clock.advance(10_000);
    });
    expect(records).toMatchObject([{ operation: "restore", count: 1 }]);
  });

  it("says that a count is a lower bound if a shard's response was lost", async () => {
    fill("doubt/1", "doubt/2");
    const { router, services } = cluster.front;
    const lost = {
      kind: "failed",
      code: "timeout",
      outcome: "unknown",
      detail: "lost",
      attempts: 1,
    } as const;
    const deleteRange = router.deleteRange.bind(router);
    const undo = services.undo.bind(services);
    vi.spyOn(router, "deleteRange").mockImplementationOnce((intent, done) =>
      deleteRange(intent, () => done({ ...lost, deletedAtLeast: 1 })),
    );
    vi.spyOn(services, "undo").mockImplementationOnce((intent, done) =>
      undo(intent, (page) =>
        done(page.kind === "failed" ? page : { ...page, keys: [], writtenKeys: 1, keysInDoubt: 1 }),
      ),
    );
    onTestFinished(() => void vi.restoreAllMocks());
    const headers = { "kvorum-action": "doubt" };
    const since = cluster.clock.wallMicros();
    const records = await front.added(async () => {
      await front.send("DELETE /v1/scan?prefix=doubt/", { headers });
      const line = `POST /v1/undo?prefix=doubt/&since=${since}&action=doubt`;
      for (let attempt = 0; attempt < 2; attempt++)
        await front.send(line, { headers: { "kvorum-action": "undo-doubt" } });
    });
    expect(records).toMatchObject([
      { operation: "deleteRange", outcome: "unknown", count: 1 },
      { operation: "undo", outcome: "unknown", count: 1 },
      { operation: "undo", outcome: "ok", count: 1 },
    ]);
  });

  it("has one record for all requests of a restore, and for all pages of a range delete", async () => {
    const headers = { "kvorum-action": "restore-0123", "kvorum-bulk": "1" };
    let pages = 0;
    const records = await front.added(async () => {
      const gets = { ops: [{ get: { key: "r" } }] };
      await front.send("POST /v1/batch", { body: gets, headers: { "kvorum-action": "restore-dry" } });
      const batches = [0, 1, 2].map((batch) => {
        const ops = Array.from({ length: 700 }, (_, i) => ({
          put: { key: `r/${batch}/${i}`, value: "the-value" },
        }));
        return front.start("POST /v1/batch", { body: { ops }, headers });
      });
      await cluster.settled(Promise.all(batches));
      await front.send("PUT /v1/kv/r/large", { body: {}, headers });
      const { router } = cluster.front;
      const deleteRange = router.deleteRange.bind(router);
      // Small slices make the range outlast a request.
      router.deleteRange = (intent, done) => deleteRange({ ...intent, sliceKeys: 32 }, done);
      for (let cursor = ""; pages === 0 || cursor !== ""; pages++) {
        const page = (await front.send(`DELETE /v1/scan?prefix=r/&timeout=110ms${cursor}`)).json();
        cursor = page.cursor === null ? "" : `&cursor=${page.cursor}`;
        if (pages === 0) expect(await front.records("limit=1")).toMatchObject([{ outcome: "partial" }]);
      }
      router.deleteRange = deleteRange;
    });
    expect(records).toMatchObject([
      {
        operation: "restore",
        target: "keyspace=default",
        action: "restore-0123",
        outcome: "ok",
        count: 2_101,
      },
      { operation: "deleteRange", outcome: "ok", count: 2_101 },
    ]);
  });

  it("has one record for all parts of a keyspace's backup, and one for a denied backup", async () => {
    const records = await front.added(async () => {
      await front.send("HEAD /v1/backup", { as: "app" });
      const [head = ""] = (await front.send("GET /v1/backup", { as: "app" })).body.split("\n");
      expect(
        (await front.send(`GET /v1/backup?part=${JSON.parse(head).end}`, { as: "app" })).statusCode,
      ).toBe(200);
      await front.send("GET /v1/ks/default/backup", { as: "shop" });
    });
    const backup = { operation: "backup", target: "keyspace=default", address: remote };
    expect(records).toMatchObject([
      { ...backup, type: "data", by: "app", outcome: "ok" },
      { ...backup, type: "denied", by: "shop" },
    ]);
  });

  it("keeps a restore's failure after later requests have succeeded, and its changes after a failure", async () => {
    const restore = (action: string, ...paths: string[]) =>
      front.added(async () => {
        const headers = { "kvorum-action": action };
        for (const path of paths) await front.send(`PUT /v1/kv/${path}`, { body: {}, headers });
        cluster.clock.advance(6_000);
      });
    const partial = { outcome: "partial", code: "no_such_lease", count: 2 };
    const failing = `s?lease=${"0".repeat(8)}${"-0000".repeat(3)}-${"0".repeat(12)}`;
    expect(await restore("restore-1", "s", failing, "s")).toMatchObject([partial]);
    expect(await restore("restore-2", "s", "s", failing)).toMatchObject([partial]);
    expect(await restore("restore-3", failing, failing)).toMatchObject([{ outcome: "failed" }]);
  });

  it("has a repeated creation of a token as a replay", async () => {
    const sent = {
      body: { name: "twice", grants: [{ role: "read" }] },
      headers: { "idempotency-key": "twice" },
    };
    const records = await front.added(async () => {
      for (const status of [201, 409])
        expect((await front.send("POST /v1/admin/tokens", sent)).statusCode).toBe(status);
      cluster.clock.advance(100);
    });
    expect(records.map(({ outcome, code }) => [outcome, code])).toEqual([
      ["ok", undefined],
      ["ok", "replayed"],
    ]);
  });

  it("has no record of the dashboard's check whether it needs a token", async () => {
    const probe = async (url: string, headers = {}) => {
      const records = await front.added(async () => {
        expect((await cluster.settled(front.http.inject({ url, headers }))).statusCode).toBe(401);
        cluster.clock.advance(100);
      });
      return records.map(({ code }) => code);
    };
    expect(await probe("/v1/access")).toEqual([]);
    expect(await probe("/v1/kv/a")).toEqual(["missing_token"]);
    expect(await probe("/v1/access", { authorization: "Bearer wrong" })).toEqual(["invalid_token"]);
    // Later rejections from this address then get records of their own.
    cluster.clock.advance(60_000);
  });

  it("has the range deletes and rejected credentials of Consul, Redis and the legacy API", async () => {
    const consul = await front.http.listenFor((shared) => new ConsulService(shared), "127.0.0.1", 0);
    const redis = new RedisServer({ ...front.options, unread: front.http.unread });
    const socket = connect((await redis.listen("127.0.0.1", 0)).port, "127.0.0.1");
    onTestFinished(async () => {
      socket.destroy();
      await cluster.settled(redis.close());
    });
    const url = `http://127.0.0.1:${consul.port}/v1`;
    while (!(await overSocket(`${url}/kv/c/1`, { method: "PUT" })).ok);
    await front.send("POST /riot/bucket", { body: Buffer.from("b") });
    await front.send("POST /riot/bucket/b/key/k", { body: {} });
    const records = await front.added(async () => {
      await overSocket(`${url}/kv/c/?recurse&token=s3cret-app`, { method: "DELETE" });
      const body = JSON.stringify([{ KV: { Verb: "delete-tree", Key: "d/" } }]);
      await overSocket(`${url}/txn`, { method: "PUT", body });
      await overSocket(`${url}/kv/c?token=s3cret-wrong`, {});
      await front.send("DELETE /riot/bucket/b");
      await overSocket(`http://127.0.0.1:${port}/v1/kv/a`, {}, "s3cret-wrong");
      const commands =
        "AUTH s3cret-wrong,AUTH s3cret-shop,FLUSHALL,AUTH s3cret-app,SELECT 1,SET a 1,FLUSHDB,PING";
      socket.write(`${commands.replaceAll(",", "\r\n")}\r\n`);
      for (let replies = ""; !replies.includes("PONG");)
        replies += await cluster.settled(once(socket, "data"));
    });
    const rejected = { type: "auth", by: "(unknown)", address: "127.0.0.1", code: "invalid_token", count: 1 };
    const deleted = { operation: "deleteRange", outcome: "ok", count: 1 };
    const ofType = (wanted: string) => records.filter(({ type }) => type === wanted);
    expect(ofType("auth")).toMatchObject(
      ["consul", "http", "redis"].map((protocol) => ({ ...rejected, protocol })),
    );
    expect(ofType("data")).toMatchObject([
      { ...deleted, protocol: "consul", by: "app", target: "keyspace=consul prefix=c/" },
      { ...deleted, protocol: "consul", by: "ada", count: 0 },
      { ...deleted, protocol: "legacy", target: "keyspace=riot bucket=b" },
      { ...deleted, protocol: "redis", by: "app", address: "127.0.0.1", target: "keyspace=redis-1 all=true" },
    ]);
    expect(ofType("denied")).toMatchObject([{ protocol: "redis", by: "shop" }]);
    expect(ofType("admin")).toMatchObject([
      { by: "(server)", operation: "createKeyspace", target: "name=redis-1" },
    ]);
    expect((await front.send("GET /metrics")).body).toContain(
      'kvorum_auth_rejected_total{protocol="redis"} 1',
    );
  });

  it("is for administrators, holds no secret or value, and can be filtered and paged", async () => {
    const all = await front.records();
    expect(JSON.stringify(all)).not.toMatch(/s3cret|the-value/);
    const paged: AuditRecord[] = [];
    for (let cursor = ""; paged.length === 0 || cursor !== "";) {
      const page = (await front.send(`GET /v1/admin/audit?limit=30${cursor}`)).json();
      paged.push(...page.items);
      cursor = page.cursor === null ? "" : `&cursor=${page.cursor}`;
      await front.send("DELETE /v1/scan?prefix=none");
    }
    expect([all.length > 60, paged]).toEqual([true, all]);
    const undo = all.find(({ operation }) => operation === "undo");
    const micros = Date.parse(undo?.time ?? "") * 1_000;
    expect(await front.records(`since=${micros}&until=${micros + 999}`)).toEqual([undo]);
    expect(await front.records("by=app&type=data")).toEqual(
      all.filter((r) => r.by === "app" && r.type === "data"),
    );
    expect((await front.send("GET /v1/admin/audit", { as: "app" })).statusCode).toBe(403);
    for (const query of ["by=", "cursor=x", "type=put", "since=5", `since=${micros}&until=${micros - 1}`])
      expect((await front.send(`GET /v1/admin/audit?${query}`)).statusCode, query).toBe(400);
  });

  it("keeps administrative records under a flood of range deletes, which delays no admin request", async () => {
    await front.send("PATCH /v1/admin/config", { body: { audit_keep_records: 100 } });
    const before = await front.records("type=admin");
    const { audit } = cluster.front.services;
    const event = {
      type: "data",
      by: "app",
      address: "",
      protocol: "http",
      operation: "deleteRange",
    } as const;
    let isFlooding = true;
    const flood = (): void => {
      const trail = audit.begin({ ...event, target: "" });
      audit.whenStored(trail, () => {
        audit.end(trail, { outcome: "ok" });
        if (isFlooding) flood();
      });
    };
    for (let i = 0; i < 10; i++) flood();
    cluster.clock.advance(100);
    expect(cluster.admin("keyspaces.create", { name: "busy", shards: 1 })).toMatchObject({ kind: "ok" });
    isFlooding = false;
    const data = await front.records("type=data");
    expect([data.length, data.some(({ operation }) => operation === "restore")]).toEqual([100, true]);
    expect(await front.records("type=admin")).toEqual(before);
  });

  it.each(["prefix=w/", "start=a&end=z"])("deletes %s only after its record is stored", async (range) => {
    fill("w/1");
    const { router } = cluster.front;
    const admin = router.admin.bind(router);
    const { writes } = router.stats;
    const writesAtStart: number[] = [];
    const spy = vi.spyOn(router, "admin").mockImplementation((request, timeoutMs, done) => {
      if (request.audit?.some(({ outcome }) => outcome === "started") !== true)
        return admin(request, timeoutMs, done);
      cluster.clock.after(200, () => {
        writesAtStart.push(router.stats.writes);
        admin(request, timeoutMs, done);
      });
    });
    onTestFinished(() => spy.mockRestore());
    await front.send(`DELETE /v1/scan?${range}`);
    expect([writesAtStart, cluster.values("w/1")]).toEqual([[writes], [undefined]]);
  });

  it("has the start of a range delete, and the outcome of a change, whose router died", async () => {
    fill("d/1", "n/1");
    const doomed = cluster.startRouter();
    const served = new Served(cluster, doomed);
    const records = await front.added(async () => {
      const { settingsVersion } = cluster.model?.state ?? {};
      const [deleteRange, admin] = [doomed.router.deleteRange, doomed.router.admin];
      let open = 2;
      const hasReached = new Promise<void>((resolve) => {
        const lose = (): void => void (--open === 0 && resolve());
        doomed.router.deleteRange = (intent) => deleteRange.call(doomed.router, intent, lose);
        doomed.router.admin = (request, timeoutMs, done) =>
          admin.call(doomed.router, request, timeoutMs, request.operation === "config.set" ? lose : done);
      });
      void served.start("DELETE /v1/scan?start=d&end=o");
      void served.start("PATCH /v1/admin/config", { body: { split_qps: 77 } });
      await cluster.settled(hasReached);
      doomed.kill();
      expect(cluster.model?.state.settingsVersion).not.toBe(settingsVersion);
    });
    expect(cluster.values("d/1", "n/1")).toEqual([undefined, undefined]);
    expect(records.toSorted((a, b) => a.type.localeCompare(b.type))).toMatchObject([
      { operation: "changeSettings", target: "split_qps=77", outcome: "ok" },
      { operation: "deleteRange", target: "keyspace=default start=d end=o", outcome: "started" },
    ]);
  });

  it("survives the crash of placement's leader, and records each request across it once", async () => {
    const before = await front.records("type=admin");
    const leader = leaderOf(cluster);
    const records = await front.added(async () => {
      const change = front.start("PATCH /v1/admin/config?timeout=20s", { body: { split_qps: 78 } });
      const { host } = cluster.node(leader);
      const applied = host.view(placementGroup)?.applied;
      while (host.view(placementGroup)?.applied === applied) {
        await new Promise(setImmediate);
        cluster.clock.advance(0.1);
      }
      cluster.crash(leader);
      await cluster.settled(Promise.all([change, front.start("DELETE /v1/scan?prefix=e&timeout=20s")]));
      // The delete may have ended before placement had a leader again.
      cluster.until("the record is stored", () => cluster.front.services.audit.queued === 0);
    });
    expect(records).toMatchObject([
      { operation: "changeSettings", outcome: "ok" },
      { operation: "deleteRange", outcome: "ok" },
    ]);
    expect((await front.records("type=admin")).slice(1)).toEqual(before);
    cluster.start(leader);
    cluster.until("healthy", () => cluster.nodes.size === 3 && cluster.isHealthy);
  });

  it("lets a range delete proceed while placement has no quorum, and records it afterwards", async () => {
    fill("q/1");
    cluster.admin("config.set", { changes: { placement_replicas: 1 } });
    cluster.until("placement has one member", () => cluster.model?.state.own.replicas.length === 1);
    const leader = leaderOf(cluster);
    const records = await front.added(async () => {
      cluster.crash(leader);
      expect((await front.send("DELETE /v1/scan?prefix=q/")).json()).toMatchObject({ deleted: 1 });
      cluster.clock.advance(10_000);
      expect(cluster.front.services.audit.queued).toBe(1);
      cluster.start(leader);
      cluster.until("the record is stored", () => cluster.front.services.audit.queued === 0);
    });
    expect(records).toMatchObject([{ target: "keyspace=default prefix=q/", outcome: "ok", count: 1 }]);
  });
});
