// @module-tag slow
import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest";
import { Kvorum } from "#client";
import { encodeFrames, multiplexType } from "#client/shared";
import type { ApiType } from "#proto";
import { invariant } from "#runtime";
import type { AssembledNode } from "../mod.ts";
import { tokenValues } from "../server/metrics.ts";
import { TestCluster } from "../testing/cluster.ts";
import { type Ports, TokenCluster } from "../testing/token-cluster.ts";

const write = [{ role: "write" }] as const;
const tokens = "/v1/admin/tokens";
const unknownSecret = `kvorum_${"0".repeat(64)}`;

/** A connection that sends raw text. */
class Wire {
  readonly socket: Socket;
  readonly #cluster: TokenCluster;

  constructor(cluster: TokenCluster, port: string | number) {
    this.#cluster = cluster;
    this.socket = connect(typeof port === "number" ? port : Number(new URL(port).port), "127.0.0.1");
    this.socket.on("error", () => {}).resume();
    onTestFinished(() => void this.socket.destroy());
  }

  async ask(text: string | Uint8Array): Promise<string> {
    this.socket.write(text);
    return String(await this.#cluster.settled(once(this.socket, "data")));
  }

  async closed(): Promise<void> {
    if (!this.socket.closed) await new Promise((resolve) => this.socket.once("close", resolve));
  }
}

const head = (secret: string, line: string, more = ""): string =>
  `${line} HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${secret}\r\n${more}\r\n`;

describe("stored tokens", () => {
  let cluster: TokenCluster;
  let ports: Ports;
  beforeAll(async () => {
    cluster = new TokenCluster("hash", 1);
    ports = await cluster.listenAll();
    cluster.put("a");
    await cluster.send("root", "PUT /v1/ks/consul/kv/k", 1);
    const { router } = cluster.front;
    const read = router.read.bind(router);
    router.read = (intent, done) => (String(intent.key) === "held" ? undefined : read(intent, done));
  });
  afterAll(() => cluster.close());
  const statusOf = async (secret: string): Promise<number> =>
    (await cluster.send(secret, "GET /v1/kv/a")).status;
  const admin = (line: string, body?: unknown, headers?: Record<string, string>) =>
    cluster.send("root", line.replace(" ", ` ${tokens}`), body, headers);

  /** Opens one connection of each kind that outlives a request, and one on the fast path. */
  async function openAll(secret: string): Promise<{ lasting: Wire[]; fast: Wire }> {
    const [watch, events, fast] = [0, 1, 2].map(() => new Wire(cluster, ports.http)) as [Wire, Wire, Wire];
    const [blocking, redis] = [new Wire(cluster, ports.consul), new Wire(cluster, ports.redis)];
    const [, index] = /X-Consul-Index: (\d+)/i.exec(await blocking.ask(head(secret, "GET /v1/kv/k"))) ?? [];
    // The first query returns early, because it starts the shard's change log.
    await blocking.ask(head(secret, `GET /v1/kv/k?index=${index}&wait=20ms`));
    blocking.socket.write(head(secret, `GET /v1/kv/k?index=${index}&wait=9m`));
    expect(await watch.ask(head(secret, "GET /v1/watch?prefix=w"))).toContain(" 200 ");
    expect(await events.ask(head(secret, "GET /v1/admin/events"))).toContain(" 200 ");
    expect(await redis.ask(`AUTH ${secret}\r\n`)).toBe("+OK\r\n");
    expect(await fast.ask(head(secret, "GET /v1/kv/a"))).toContain(" 200 ");
    // The first response opens the stream, and the second never comes.
    const frames = encodeFrames(["a", "held"].map((key) => ({ head: `GET /v1/kv/${key}`, body: "" })));
    const fields = `Content-Type: ${multiplexType}\r\nContent-Length: ${frames.length}\r\n`;
    const multiplexed = new Wire(cluster, ports.http);
    multiplexed.socket.write(head(secret, "POST /v1/multiplex", fields));
    expect(await multiplexed.ask(frames)).toContain("chunked");
    return { lasting: [watch, events, blocking, redis, multiplexed], fast };
  }

  it("R24: a rate does not report a retry of an applied write as not applied", async () => {
    const secret = await cluster.create("slow", write, { requests_per_s: 1 });
    const send = (headers: Record<string, string>) => cluster.send(secret, "PUT /v1/kv/rated", 1, headers);
    const headers = { "idempotency-key": "rated" };
    let response = await send(headers);
    while (response.status === 200) response = await send(headers);
    expect(response.body).toMatchObject({
      code: "rate_limited",
      outcome: "unknown",
      attempt_outcome: "not_applied",
    });
    expect((await send({})).body).toMatchObject({ code: "rate_limited", outcome: "not_applied" });
    await admin("DELETE /slow");
  });

  it("warns if a file token has the same name", async () => {
    const { body } = await admin("POST ", { name: "prometheus", grants: [{ role: "read" }] });
    expect(body.warnings).toEqual([expect.stringContaining("a file token is also named prometheus")]);
    await admin("DELETE /prometheus");
  });

  it("returns the secret once, and names the author of its writes", async () => {
    const kv = new Kvorum({ urls: ports.http, token: "root" });
    const grants = [{ role: "write", prefix: "b/" }] as const;
    const created = await cluster.settled(kv.admin.createToken({ name: "ada", grants, requests_per_s: 500 }));
    const { secret = "" } = created;
    expect(secret).toMatch(/^kvorum_[0-9a-f]{64}$/);
    expect(created).toMatchObject({ grants: [{ keyspace: "default" }], unconfirmed: [], warnings: [] });
    expect(await cluster.settled(kv.admin.getToken("ada"))).toMatchObject({ last_used: null, expires: null });
    cluster.setHistory(60_000);
    expect(await cluster.send(secret, "PUT /v1/kv/b/1", 1)).toMatchObject({ status: 200 });
    expect((await cluster.send(secret, "GET /v1/history?key=b/1")).text).toContain('"by":"ada"');
    cluster.clock.advance(1_100);
    const listed = await cluster.settled(kv.admin.listTokens());
    expect(listed).toMatchObject([{ name: "ada", requests_per_s: 500, last_used: expect.any(String) }]);
    const { tokens: _, ...state } = cluster.model?.state ?? {};
    const visible = JSON.stringify([listed, cluster.admin("events.list"), state], (_key, value) =>
      value instanceof Map ? [...value] : value,
    );
    const digest = createHash("sha256").update(secret).digest();
    for (const text of [secret, "digest", digest.toString("hex")]) expect(visible).not.toContain(text);
    expect(tokenValues(cluster.front)).toMatchObject({ kvorum_token_table_tokens: 1 });
  });

  it.each<[string, (name: string) => Promise<unknown>, number]>([
    ["a revocation", (name) => admin(`DELETE /${name}`), 401],
    ["a narrowed grant", (name) => admin(`PATCH /${name}`, { grants: [{ role: "read", prefix: "b" }] }), 403],
    ["an expiry", (name) => admin(`PATCH /${name}`, { ttl: "200ms" }), 401],
    ["the end of an overlap", (name) => admin(`POST /${name}/rotate`, { overlap: "200ms" }), 401],
  ])("R83: %s ends the token's connections, and no other", async (what, end, status) => {
    const name = what.replaceAll(" ", "-");
    const [secret, other] = [await cluster.create(name, write), await cluster.create(`${name}-2`, write)];
    const [ending, kept] = [await openAll(secret), await openAll(other)];
    const upload = new Wire(cluster, ports.http);
    const body = JSON.stringify({ then: [{ put: { key: "a", value: "late" } }] });
    const fields = `Content-Type: application/json\r\nContent-Length: ${body.length}\r\nExpect: 100-continue\r\n`;
    expect(await upload.ask(head(secret, "POST /v1/txn", fields))).toContain(" 100 ");
    // Neither a rate nor a wider grant closes a connection.
    await admin(`PATCH /${name}-2`, { requests_per_s: 9_000, grants: [{ role: "admin" }] });
    await end(name);
    cluster.clock.advance(200);
    await Promise.all(ending.lasting.map((wire) => wire.closed()));
    expect(await ending.fast.ask(head(secret, "GET /v1/kv/a"))).toContain(` ${status} `);
    expect(await upload.ask(body)).toContain(` ${status} `);
    expect(await kept.fast.ask(head(other, "GET /v1/kv/a"))).toContain(" 200 ");
    expect(await kept.lasting[3]?.ask("EXISTS a\r\n")).toBe(":1\r\n");
    expect(kept.lasting.filter(({ socket }) => socket.closed)).toEqual([]);
  });

  it("R83: a watch ends with an error that names the end of its token", async () => {
    const [first, second] = [await cluster.create("watcher", write), await cluster.create("heir", write)];
    const headers = { authorization: `Bearer ${first}`, accept: "application/x-ndjson" };
    const raw = await cluster.settled(fetch(`${ports.http}/v1/watch?prefix=w`, { headers }));
    let token = first;
    const [ending, renewed] = [first, () => token].map((given) =>
      new Kvorum({ url: ports.http, token: given }).watch({ prefix: "w" })[Symbol.asyncIterator](),
    );
    invariant(ending !== undefined && renewed !== undefined, "two watches were started");
    let isWatching = false;
    const started = Promise.all([ending.next(), renewed.next()]).then(() => {
      isWatching = true;
    });
    while (!isWatching) await cluster.send("root", "PUT /v1/kv/w", 1);
    await started;
    token = second;
    await admin("DELETE /watcher");
    const last = (await cluster.settled(raw.text())).trimEnd().split("\n").at(-1) ?? "";
    expect(JSON.parse(last)).toMatchObject({
      type: "problem",
      code: "unauthenticated",
      detail: "the token was revoked or replaced, or has expired",
    });
    await cluster.send("root", "PUT /v1/kv/w2", 1);
    const readUntil = async (watch: typeof ending): Promise<void> => {
      while (!JSON.stringify(await watch.next()).includes("w2"));
    };
    await expect(cluster.settled(readUntil(ending))).rejects.toThrow("it was revoked");
    // A client that has a new token continues.
    await cluster.settled(readUntil(renewed));
    await renewed.return?.();
  });

  it("R83: a watch that starts after its token's revocation ends at once", async () => {
    const secret = await cluster.create("late", write);
    const { router } = cluster.front;
    const watch = router.watch;
    const held = new Promise<() => void>((resolve) => {
      router.watch = (...request) => void resolve(() => watch.apply(router, request)) as never;
    });
    const wire = new Wire(cluster, ports.http);
    wire.socket.write(head(secret, "GET /v1/watch?prefix=w"));
    const start = await cluster.settled(held);
    router.watch = watch;
    await admin("DELETE /late");
    let text = "";
    wire.socket.on("data", (chunk) => {
      text += chunk;
    });
    start();
    await cluster.settled(wire.closed());
    expect(text.match(/^event: .*|was revoked/gm)).toEqual(["event: problem", "was revoked"]);
  });

  it("R83: Redis commands that wait behind another one do not run after their token's revocation", async () => {
    const redis = new Wire(cluster, ports.redis);
    await redis.ask(`AUTH ${await cluster.create("queued", write)}\r\n`);
    const { router } = cluster.front;
    const held = new Promise<() => void>((resolve) => {
      const spy = vi.spyOn(router, "execute").mockImplementation((...request) => {
        spy.mockRestore();
        resolve(() => router.execute(...request));
      });
    });
    redis.socket.write("SET q 1\r\nMSET q 2 r 2\r\nMULTI\r\nSET q 3\r\nEXEC\r\nAPPEND q 4\r\n");
    const start = await cluster.settled(held);
    await admin("DELETE /queued");
    start();
    cluster.clock.advance(200);
    expect(cluster.values("q", "r")).toEqual(["1", undefined]);
  });

  it("R83: a write that is held for its share does not run after its token's revocation", async () => {
    const secret = await cluster.create("held", write);
    const account = cluster.front.services.accounts.of({ name: "held" });
    const held = new Promise<() => void>((resolve) => {
      const spy = vi.spyOn(account, "admit").mockImplementation((request, ...rest) => {
        spy.mockRestore();
        request.patienceMs();
        resolve(() => account.admit(request, ...rest));
      });
    });
    const wire = new Wire(cluster, ports.http);
    wire.socket.write(`${head(secret, "PUT /v1/kv/waited", "Content-Length: 1\r\n")}1`);
    const start = await cluster.settled(held);
    await admin("DELETE /held");
    start();
    expect(await wire.ask("")).toMatch(/ 503 .*not_applied/s);
    expect([cluster.values("waited"), account.inFlight]).toEqual([[undefined], 0]);
  });

  it("R83: a read that waits for memory does not run after its token's revocation", async () => {
    const secret = await cluster.create("deferred", write);
    const unread = cluster.server?.unread;
    invariant(unread !== undefined, "the server listens");
    onTestFinished(() => void vi.restoreAllMocks());
    vi.spyOn(unread, "admits").mockReturnValueOnce(false);
    const deferred = new Promise<{ retry(): void }>((resolve) =>
      vi.spyOn(unread, "defer").mockImplementation(resolve),
    );
    const wire = new Wire(cluster, ports.http);
    wire.socket.write(head(secret, "GET /v1/kv/a"));
    const { retry } = await cluster.settled(deferred);
    await admin("DELETE /deferred");
    retry();
    expect(await wire.ask("")).toContain(" 503 ");
  });

  it("a repeated creation says how to get a secret, and a repeated rotation keeps the one in use", async () => {
    const create = () => admin("POST ", { name: "retry", grants: write }, { "idempotency-key": "k1" });
    const { secret: first = "" } = (await create()).body;
    const repeated = await create();
    expect(repeated).toMatchObject({
      status: 409,
      text: expect.stringContaining("kvorum tokens rotate retry"),
    });
    const rotate = async (overlap: string) =>
      (await admin("POST /retry/rotate", { overlap })).body.secret ?? "";
    const secrets = [first, await rotate("1h"), await rotate("1h"), await rotate("1h"), await rotate("1h")];
    for (const secret of secrets) expect(await statusOf(secret)).toBe(200);
    expect(await admin("POST /retry/rotate", { overlap: "1h" })).toMatchObject({ status: 409 });
    expect(await statusOf(await rotate("0s"))).toBe(200);
    for (const secret of secrets) expect(await statusOf(secret)).toBe(401);
  });

  it("a new rate applies to an open Redis connection", async () => {
    const redis = new Wire(cluster, ports.redis);
    await redis.ask(`AUTH ${await cluster.create("slowed", write)}\r\n`);
    await admin("PATCH /slowed", { requests_per_s: 1 });
    const replies: string[] = [];
    for (let i = 0; i < 4; i++) replies.push(await redis.ask("EXISTS a\r\n"));
    expect(replies.filter((reply) => reply.startsWith("-"))).not.toEqual([]);
    await admin("PATCH /slowed", { requests_per_s: null });
    expect(await redis.ask("EXISTS a\r\n")).toBe(":1\r\n");
  });

  it("null removes a limit, and an expired token is rotated only with a new TTL", async () => {
    const secret = await cluster.create("limits", write, { ttl: "1h", requests_per_s: 5, bytes_per_s: 6 });
    const { body } = await admin("PATCH /limits", { ttl: null, requests_per_s: null });
    expect([body.expires, body.requests_per_s, body.bytes_per_s]).toEqual([null, undefined, 6]);
    await admin("PATCH /limits", { ttl: "1ms", bytes_per_s: null });
    expect(await admin("GET /limits")).toMatchObject({ body: { expired: true } });
    expect(await admin("POST /limits/rotate", { overlap: "1h" })).toMatchObject({ status: 409 });
    const rotated = await admin("POST /limits/rotate", { overlap: "1h", ttl: "1d" });
    expect([await statusOf(secret), await statusOf(rotated.body.secret ?? "")]).toEqual([401, 200]);
  });

  it.each<[string, object | undefined, number, string]>([
    ["POST ", { grants: [] }, 400, "1 to 32 grants"],
    ["POST ", { grants: Array(33).fill({ role: "read" }) }, 400, "1 to 32 grants"],
    ["POST ", { grants: [{ role: "root" }] }, 400, "one of metrics"],
    ["POST ", { grants: [{ role: "read", prefix: "" }] }, 400, "not empty"],
    ["POST ", { grants: [{ role: "read", prefix: "a\n" }] }, 400, "invisible"],
    ["POST ", { grants: [{ role: "read", prefix: "\ud800" }] }, 400, "Unicode"],
    ["POST ", { grants: [{ role: "read", prefix: "a".repeat(2_042) }] }, 400, "limit is 2048"],
    ["POST ", { grants: [{ role: "read", keyspace: "_system" }] }, 400, "a name"],
    ["POST ", { grants: [{ role: "metrics", keyspace: "a" }] }, 400, "metrics takes no"],
    ["POST ", { grants: [{ role: "backup", prefix: "a" }] }, 400, "backup takes no"],
    ["POST ", { name: "a".repeat(65) }, 400, "1 to 64"],
    ["POST ", { name: "ada" }, 409, "already exists"],
    ["POST ", { ttl: "0s" }, 400, "ttl"],
    ["POST ", { requests_per_s: 0 }, 400, "requests_per_s"],
    ["POST ", { digest: "a" }, 400, "unknown"],
    ["PATCH /ada", {}, 400, "at least one"],
    ["POST /ada/rotate", {}, 400, "overlap"],
    ["POST /ada/rotate", { overlap: "31d" }, 400, "0s to 30d"],
    ["DELETE /none", undefined, 404, "no stored token"],
    [`DELETE /${unknownSecret}`, undefined, 400, "a name has"],
  ])("bad request %# changes nothing: %s", async (line, fields, status, reason) => {
    const version = cluster.model?.state.tokensVersion;
    const response = await admin(line, line === "POST " ? { name: "b", grants: write, ...fields } : fields);
    expect(response).toMatchObject({ status, text: expect.stringContaining(reason) });
    expect([cluster.model?.state.tokensVersion, response.text.includes("kvorum_0")]).toEqual([
      version,
      false,
    ]);
  });

  it("only an unrestricted admin token lists tokens", async () => {
    const secret = await cluster.create("wide", [...write, { role: "admin", keyspace: "default" }]);
    for (const path of [tokens, `${tokens}/ada`])
      expect(await cluster.send(secret, `GET ${path}`)).toMatchObject({ status: 403 });
  });

  it("R95: a backup token reads the hashes and the keys, and changes nothing", async () => {
    const backup = await cluster.create("archiver", [{ role: "backup" }]);
    const status = async (token: string, request: string) => (await cluster.send(token, request)).status;
    for (const request of ["GET /v1/admin/hashes", "GET /v1/admin/cluster", "GET /v1/scan?prefix=a"])
      expect(await status(backup, request), request).toBe(200);
    for (const request of [
      "PUT /v1/admin/hashes",
      `GET ${tokens}`,
      `DELETE ${tokens}/ada`,
      "DELETE /v1/kv/a",
    ])
      expect(await status(backup, request), request).toBe(403);
    for (const role of ["read", "write"] as const)
      expect(await status(await cluster.create(`only-${role}`, [{ role }]), "GET /v1/admin/hashes")).toBe(
        403,
      );
  });

  it("R83: a revocation names a dead node, and without a quorum the known tokens keep working", async () => {
    const [secret, kept] = [await cluster.create("gone", write), await cluster.create("kept", write)];
    const [first = "", second = ""] = [...cluster.nodes]
      .filter(([, n]) => !n.placement.leads)
      .map(([n]) => n);
    cluster.crash(first);
    expect(await admin("DELETE /gone")).toMatchObject({ body: { name: "gone", unconfirmed: [first] } });
    cluster.crash(second);
    cluster.clock.advance(5_000);
    const access = async (token: string) => (await cluster.send(token, "GET /v1/access")).status;
    expect([await access(secret), await access(kept), await access("root")]).toEqual([401, 200, 200]);
    expect(cluster.front.services.tokens.ageMs).toBeGreaterThan(3_000);
  });
});

describe("R100: a process that has missed a change", () => {
  async function served() {
    const cluster = new TokenCluster("hash", 1);
    onTestFinished(() => cluster.close());
    const ports = await cluster.listenAll();
    const createElsewhere = (): string => {
      const secret = `kvorum_${"1".repeat(64)}`;
      const digest = createHash("sha256").update(secret).digest();
      const created = cluster.admin("tokens.create", { name: "new", grants: write, digest });
      expect(created).toMatchObject({ kind: "ok" });
      return secret;
    };
    const statusOf = async (secret: string) => (await cluster.send(secret, "GET /v1/access")).status;
    return { cluster, ports, createElsewhere, statusOf };
  }

  /** No process has requested a table yet. */
  function withoutListeners() {
    const cluster = new TokenCluster("hash", 1);
    cluster.clock.advance(5_000);
    const [name = ""] = [...cluster.nodes].filter(([, node]) => node.placement.leads).map(([key]) => key);
    const token = { name: "new", grants: write, digest: createHash("sha256").digest() };
    const create = (through: AssembledNode): void =>
      expect(cluster.admin("tokens.create", token, through)).toMatchObject({ kind: "ok" });
    return { cluster, leader: { name, node: cluster.node(name) }, create };
  }

  it("has no verdict on a new token in any protocol, but rejects what it knows to be wrong", async () => {
    const { cluster, ports, createElsewhere, statusOf } = await served();
    const revoked = await cluster.create("revoked", write);
    await cluster.send("root", `DELETE ${tokens}/revoked`);
    cluster.cutOffRouter();
    const secret = createElsewhere();
    for (const line of ["GET /v1/kv/a", "GET /v1/watch?prefix=a", "GET /v1/leases"])
      expect(await new Wire(cluster, ports.http).ask(head(secret, line))).toMatch(/ 503 .*"retryable":true/s);
    expect(await new Wire(cluster, ports.consul).ask(head(secret, "GET /v1/kv/a"))).toContain(" 500 ");
    expect(await new Wire(cluster, ports.redis).ask(`AUTH ${secret}\r\n`)).toMatch(/^-CLUSTERDOWN /);
    expect([await statusOf(revoked), await statusOf("no-file-token")]).toEqual([401, 401]);

    cluster.network.heal();
    cluster.until("the table is confirmed", () => !cluster.front.services.tokens.table.mayBeStale);
    expect([await statusOf(secret), await statusOf(unknownSecret)]).toEqual([200, 401]);
  });

  it("has no verdict on a token that a new leader, which does not know the process, has created", async () => {
    const { cluster, createElsewhere, statusOf } = await served();
    const [leader = ""] = [...cluster.nodes].filter(([, node]) => node.placement.leads).map(([name]) => name);
    cluster.cutOffRouter();
    cluster.stop(leader);
    expect(await statusOf(createElsewhere())).toBe(503);
  });

  it("has no verdict on a new token while only a follower has served its table", () => {
    const { cluster, leader, create } = withoutListeners();
    const { tokens } = cluster.front.services;
    for (const { services } of cluster.nodes.values()) services.tokens.start();
    cluster.cutOffRouter([leader.name]);
    tokens.start();
    cluster.until("the router has a table", () => tokens.table.version !== undefined);
    create(leader.node);
    expect([tokens.table.tokens, tokens.table.mayBeStale]).toEqual([[], true]);
  });

  it("has no verdict on a new token beside a leader that has been replaced without its knowledge", () => {
    const { cluster, leader, create } = withoutListeners();
    const other = cluster.node(leader.name === "n1" ? "n2" : "n1");
    leader.node.services.tokens.start();
    cluster.clock.advance(1_000);
    // NATS reports that the node is gone, so its successor is elected early and does not wait for it.
    cluster.network.isolate(leader.name);
    cluster.until("placement has another leader", () => {
      cluster.network.disconnect(leader.name);
      return ![undefined, leader.node.nodeId].includes(other.routes.placementLeader);
    });
    // The successor's wait begins with the first poll that it receives.
    other.services.tokens.start();
    create(other);
    const { table } = leader.node.services.tokens;
    expect([table.tokens, table.mayBeStale]).toEqual([[], true]);
  });

  it("delays a change, which is nevertheless a replay only for a second request", async () => {
    const { cluster } = await served();
    await cluster.create("a", write);
    cluster.cutOffRouter();
    const revoke = () => cluster.admin("tokens.revoke", { name: "a", idempotency_key: "k" });
    const first = revoke();
    expect(first).toMatchObject({ kind: "ok" });
    expect(first).not.toMatchObject({ replayed: true });
    expect(revoke()).toMatchObject({ kind: "ok", replayed: true });
  });

  it("has no verdict on an expiry or a permission that may have been extended", async () => {
    const { cluster, ports, statusOf } = await served();
    const reader = await cluster.create("reader", [{ role: "read", keyspace: "default" }]);
    const redis = new Wire(cluster, ports.redis);
    await redis.ask(`AUTH ${reader}\r\n`);
    const brief = await cluster.create("brief", write, { ttl: "1s" });
    cluster.cutOffRouter();
    cluster.admin("tokens.patch", { name: "brief", ttl: "1h" });
    cluster.admin("tokens.patch", { name: "reader", grants: write });
    expect(await statusOf(brief)).toBe(503);
    for (const line of ["PUT /v1/kv/a", "GET /v1/ks/consul/kv/a", "GET /v1/leases"])
      expect((await cluster.send(reader, line, 1)).text).toContain("may be out of date");
    expect(await redis.ask("SET a 1\r\n")).toMatch(/^-CLUSTERDOWN .*may be out of date/);
    expect(await cluster.send("scraper", "GET /v1/kv/a")).toMatchObject({ status: 403 });
  });

  it("is never taken for one while it is in contact, and unknown tokens cost placement nothing", async () => {
    const { cluster, statusOf } = await served();
    const call = vi.spyOn(cluster.front.rpc, "call");
    const startMs = cluster.clock.nowMs();
    for (let i = 0; i < 100; i++) {
      expect(await statusOf(unknownSecret)).toBe(401);
      cluster.clock.advance(37);
    }
    expect(call.mock.calls.length).toBeLessThan((cluster.clock.nowMs() - startMs) / 250);
  });
});

it("a server without a token file stays open, but holds a stored token to its grants", async () => {
  const cluster = new TokenCluster("hash", 1);
  const ports = await cluster.listenAll({ isOpen: true });
  const fields = { name: "a", grants: [{ role: "read", keyspace: "later" }] };
  const { secret = "", warnings } = (
    await cluster.send<ApiType<"Token">>(undefined, `POST ${tokens}`, fields)
  ).body;
  expect(warnings).toEqual([
    expect.stringContaining("later does not exist"),
    expect.stringContaining("no token file"),
  ]);
  const statuses: number[] = [];
  for (const token of [undefined, "kvorum_dev", secret, unknownSecret])
    statuses.push((await cluster.send(token, "PUT /v1/kv/a", 1)).status);
  expect(statuses).toEqual([200, 200, 403, 401]);
  const redis = new Wire(cluster, ports.redis);
  expect(await redis.ask("AUTH default kvorum_dev\r\n")).toBe("+OK\r\n");
  expect(await redis.ask(`AUTH ${unknownSecret}\r\n`)).toContain("WRONGPASS");
  expect(await redis.ask(`AUTH ${secret}\r\n`)).toBe("+OK\r\n");
  expect(await redis.ask("GET a\r\n")).toContain("NOPERM");
  await cluster.close();
});

it("R83, R72: a process without a table has no verdict on a stored token, and is briefly unready", async () => {
  const cluster = new TokenCluster("hash", 1);
  const { front, clock } = cluster;
  vi.spyOn(front.services.tokens, "start").mockImplementationOnce(() => {});
  const ports = await cluster.listenAll();
  const secret = await cluster.create("early", write);
  for (const name of ["n2", "n3"]) cluster.crash(name);
  front.services.tokens.start();
  clock.advance(4_000);
  expect(front.notReadyReasons()).toEqual(["the stored tokens are not loaded"]);
  clock.advance(1_000);
  expect(front.notReadyReasons()).toEqual([]);
  const [http, redis] = [new Wire(cluster, ports.http), new Wire(cluster, ports.redis)];
  expect(await http.ask(head(secret, "DELETE /v1/kv/a"))).toMatch(/ 503 .*Retry-After: 1.*not_applied/s);
  expect(await new Wire(cluster, ports.consul).ask(head(secret, "GET /v1/kv/a"))).toContain(" 500 ");
  expect(await redis.ask(`AUTH ${secret}\r\n`)).toMatch(/^-CLUSTERDOWN .* stored tokens/);
  expect(await http.ask(head("root", "GET /v1/access"))).toContain(" 200 ");
  expect(front.services.audit.stats.rejectedCredentials).toEqual({ http: 0, consul: 0, redis: 0 });

  cluster.start("n2");
  cluster.until("the router has a table", () => front.services.tokens.table.version !== undefined);
  expect(await http.ask(head(secret, "GET /v1/access"))).toContain(" 200 ");
  expect(await redis.ask(`AUTH ${secret}\r\n`)).toBe("+OK\r\n");
  const node = cluster.node("n2");
  cluster.until("the node has caught up", () => node.ready());
  node.services.tokens.start();
  expect(node.ready()).toBe(false);
  cluster.until("the node is ready", () => node.ready(), 1_000);
  expect(node.services.tokens.table.tokens).toHaveLength(1);
  await cluster.close();
});

it("a token that is used all the time costs one log entry in five minutes", () => {
  const cluster = new TestCluster(["n1"], { shards: 1, replicas: 1, partition: "hash" });
  const { tokens: sync } = cluster.any.services;
  sync.start();
  cluster.admin("tokens.create", { name: "a", grants: write, digest: new Uint8Array(32) });
  const logged = new Set<number | undefined>();
  for (let second = 0; second < 130; second += 5) {
    for (const token of sync.table.tokens) sync.table.recordUse(token);
    cluster.clock.advance(5_000);
    logged.add(cluster.model?.state.tokens.get("a")?.usedMicros);
  }
  expect([...logged]).toEqual([expect.any(Number)]);
  const { last_used: used } = cluster.admin("tokens.get", { name: "a" }).body as ApiType<"Token">;
  expect(cluster.clock.wallMicros() / 1000 - Date.parse(used ?? "")).toBeLessThan(11_000);
});
