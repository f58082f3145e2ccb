// @module-tag slow
import { describe, expect, it, onTestFinished } from "vitest";
import { Kvorum } from "#client";
import { ConsulService } from "#router/compat";
import { HttpServer } from "#router/http";
import { type Clock, seededRandom, silentLogger } from "#runtime";
import { type AssembledRouter, assembleRouter } from "../mod.ts";
import { Cluster } from "../testing/recovery.ts";

const three = ["n1", "n2", "n3"] as const;
const spec = { shards: 2, replicas: 3, partition: "hash" } as const;

/** The HTTP API and the Consul API of one node at a time, on loopback ports. */
class Served {
  readonly cluster: Cluster;
  readonly kv: Kvorum;
  #server: HttpServer | undefined;
  #port = 0;
  #consulPort = 0;

  constructor(cluster: Cluster) {
    this.cluster = cluster;
    // Each server has its own port, but the client sees one address.
    const redirected = (url: string, init: RequestInit): Promise<Response> =>
      this.#server === undefined
        ? Promise.reject(new TypeError("fetch failed"))
        : fetch(url.replace("kvorum.test", `127.0.0.1:${this.#port}`), init);
    this.kv = new Kvorum({ urls: "http://kvorum.test", fetch: redirected });
    onTestFinished(() => this.close());
  }

  async open(name: string): Promise<void> {
    const { cluster } = this;
    const { router, services, routes, settings } = cluster.node(name);
    const limits = { maxValueBytes: settings.max_value_bytes, maxInflightBytes: settings.max_inflight_bytes };
    const server = new HttpServer({
      name,
      version: "test",
      router,
      services,
      cache: routes,
      corsOrigins: [],
      hosts: [],
      clock: cluster.clock,
      random: seededRandom(1),
      logger: silentLogger,
      limits: () => limits,
      readiness: () => ({ ready: true, reasons: [] }),
      collect: () => [],
      localView: () => undefined,
    });
    this.#port = (await server.listen("127.0.0.1", 0)).port;
    this.#consulPort = (await server.listenFor((shared) => new ConsulService(shared), "127.0.0.1", 0)).port;
    this.#server = server;
  }

  async close(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    await this.settle(server?.close() ?? Promise.resolve());
  }

  async text(path: string): Promise<string> {
    return await (await fetch(`http://127.0.0.1:${this.#port}${path}`)).text();
  }

  async consul(path: string, init?: RequestInit): Promise<{ index: number; text: string }> {
    const response = await fetch(`http://127.0.0.1:${this.#consulPort}/v1/kv/${path}`, init);
    return { index: Number(response.headers.get("x-consul-index")), text: await response.text() };
  }

  /** Advances virtual time until `holds`. */
  async until(holds: () => boolean): Promise<void> {
    const step = (): boolean => {
      this.cluster.clock.advance(5);
      return holds();
    };
    await expect.poll(step, { interval: 1, timeout: 50_000 }).toBe(true);
  }

  async settle<T>(work: Promise<T>): Promise<T> {
    let isSettled = false;
    const settled = (): void => {
      isSettled = true;
    };
    work.then(settled, settled);
    await this.until(() => isSettled);
    return await work;
  }

  /** n3 stops first, and misses all that `lost` writes. Then n1 and n2 are lost, and n3 is recovered. */
  async recoverWithout(lost: () => Promise<void>): Promise<void> {
    const c = this.cluster;
    c.until("all replicas have caught up", () => c.isCaughtUp);
    c.stop("n3");
    await lost();
    await this.close();
    recoverFromN3(c);
    await this.open("n3");
  }
}

async function serve(): Promise<Served> {
  const served = new Served(new Cluster(three, spec));
  await served.open("n1");
  const c = served.cluster;
  c.until("Consul's keyspace exists", () => c.any.routes.keyspace("consul") !== undefined && c.isHealthy);
  return served;
}

function recoverFromN3(c: Cluster): void {
  for (const name of [...c.nodes.keys()]) c.crash(name);
  c.recover(c.plan("n3"), "n3");
  c.start("n3");
  c.until("n3 serves", () => c.node("n3").ready());
}

function revisionOf(outcome: ReturnType<Cluster["put"]>): number {
  return outcome.kind === "put" ? outcome.revision : expect.unreachable(outcome.kind);
}

describe("what a client holds across a recovery (R43)", () => {
  it("live() resets, and ends with exactly the content of the store (R27)", async () => {
    const s = await serve();
    const { kv } = s;
    for (const key of ["changed", "deleted", "same"]) await s.settle(kv.put(`cfg/${key}`, "old"));
    using live = await s.settle(kv.live({ prefix: "cfg/" }));
    const held = (): string =>
      [...live]
        .map(([key, { value }]) => `${key}=${value}`)
        .sort()
        .join();
    await s.recoverWithout(async () => {
      await s.settle(kv.put("cfg/changed", "lost"));
      await s.settle(kv.put("cfg/added", "lost"));
      await s.settle(kv.delete("cfg/deleted"));
      await s.until(() => held() === "cfg/added=lost,cfg/changed=lost,cfg/same=old");
    });
    await s.settle(kv.put("cfg/later", "new"));
    await s.until(() => held() === "cfg/changed=old,cfg/deleted=old,cfg/later=new,cfg/same=old");
    const { value: page } = await s.settle(
      kv.scan({ prefix: "cfg/" }).pages()[Symbol.asyncIterator]().next(),
    );
    expect(new Set(live.values())).toEqual(new Set(page.entries));
  });

  it("a lost revision matches no condition and delays no read, and a scan cursor stays valid", async () => {
    const s = await serve();
    const { kv } = s;
    for (const key of ["a", "b", "c"]) await s.settle(kv.put(key, "old"));
    const pageOf = (options: object) =>
      kv.scan({ prefix: "" }, options).pages()[Symbol.asyncIterator]().next();
    let [lost, cursor] = [0, ""];
    await s.recoverWithout(async () => {
      lost = revisionOf(s.cluster.put("a", "lost"));
      await s.settle(kv.put("b", "lost"));
      cursor = (await s.settle(pageOf({ limit: 1 }))).value.cursor;
    });
    expect(await s.settle(kv.put("a", "new", { ifRevision: lost }))).toMatchObject({ ok: false });
    const consistency = { minRevision: lost };
    expect(await s.settle(kv.get("a", { consistency }))).toMatchObject({ value: "old" });
    expect((await s.settle(pageOf({ cursor }))).value.entries).toMatchObject([
      { key: "b", value: "old" },
      { key: "c", value: "old" },
    ]);
  });

  it("a request is replayed if its effect was kept, and applied again if that was lost", async () => {
    const s = await serve();
    const count = (id: string): Promise<unknown> => s.settle(s.kv.increment("n", 1, { idempotencyKey: id }));
    const kept = await count("kept");
    await s.recoverWithout(async () => void (await count("lost")));
    expect(await count("kept")).toEqual(kept);
    await count("lost");
    expect(await s.settle(s.kv.get("n"))).toMatchObject({ value: "2" });
  });

  it("a backup part has another origin afterwards", async () => {
    const s = await serve();
    const origin = async (): Promise<unknown> => {
      const text = await s.settle(s.text("/v1/backup"));
      return JSON.parse(text.slice(0, text.indexOf("\n"))).origin;
    };
    const before = await origin();
    await s.recoverWithout(async () => expect(await origin()).toBe(before));
    expect(await origin()).not.toBe(before);
  });

  it("a Consul blocking query returns the recovered state at once, and the next one blocks", async () => {
    const s = await serve();
    const { clock } = s.cluster;
    const put = (key: string, body: string) => s.settle(s.consul(key, { method: "PUT", body }));
    const paths = ["cfg/a?raw", "cfg/b?raw", "cfg/?keys"];
    const held: number[] = [];
    await put("cfg/a", "old");
    // The shard keeps its history from here on, as it does wherever clients block.
    await s.settle(s.consul(`cfg/?keys&wait=10ms&index=${(await s.settle(s.consul("cfg/?keys"))).index}`));
    await s.recoverWithout(async () => {
      for (const key of ["cfg/a", "cfg/b"]) await put(key, "lost");
      for (const path of paths) held.push((await s.settle(s.consul(path))).index);
    });
    const block = async (path: string, index: number | undefined, waitMs: number) => {
      const endMs = clock.nowMs() + waitMs;
      const response = await s.settle(s.consul(`${path}&index=${index}&wait=${waitMs}ms`));
      return { ...response, waited: clock.nowMs() >= endMs };
    };
    for (const [i, path] of paths.entries()) {
      const first = await block(path, held[i], 60_000);
      expect(first).toMatchObject({ text: ["old", "", '["cfg/a"]'][i], waited: false });
      expect(first.index).not.toBe(held[i]);
      expect(await block(path, first.index, 100)).toEqual({ ...first, waited: true });
    }
  });
});

describe("revisions after a recovery exceed those of the lost replicas (R43)", () => {
  /** `clock` with a wall clock that is `offsetMicros` ahead. */
  const skewed = (clock: Clock, offsetMicros: () => number): Clock => ({
    nowMs: () => clock.nowMs(),
    idleMs: () => clock.idleMs(),
    wallMicros: () => clock.wallMicros() + offsetMicros(),
    after: (delayMs, run) => clock.after(delayMs, run),
    soon: (run) => clock.soon(run),
  });

  /** n1 and n2 run on clocks that are ahead of n3's by `offsetMicros`. */
  function start(replicas: number, offsetMicros: () => number): Cluster {
    const c = new Cluster();
    const clock = skewed(c.clock, offsetMicros);
    c.start("n1", { clock, bootstrap: { shards: 3, replicas, partition: "hash" } });
    c.start("n2", { clock });
    c.start("n3");
    c.until("ready", () => c.nodes.size === 3 && c.isHealthy && c.node("n3").host.view(0) !== undefined);
    c.clock.advance(3_000);
    return c;
  }

  const keys = Array.from({ length: 12 }, (_, i) => `key-${i}`);
  const putAll = (c: Cluster): number[] => keys.map((key) => revisionOf(c.put(key)));

  it.each([3, 1])("if their clocks were ahead within the limit, with %i replicas", (replicas) => {
    const c = start(replicas, () => 450_000);
    if (replicas === 3) c.stop("n3");
    const lost = putAll(c);
    c.hostOffsetMicros = -450_000;
    for (const name of [...c.nodes.keys()]) c.crash(name);
    const plan = c.plan("n3");
    expect(plan.shards.some(({ fate }) => fate === (replicas === 1 ? "empty" : "alone"))).toBe(true);
    c.recover(plan, "n3");
    c.start("n3", { clock: skewed(c.clock, () => -450_000) });
    c.until("n3 serves", () => c.node("n3").ready());
    for (const [i, revision] of putAll(c).entries()) expect(revision).toBeGreaterThan(lost[i] ?? 0);
  });

  it("if their clocks were an hour ahead, and the surviving node saw that in any shard", () => {
    let offsetMicros = 0;
    const c = start(3, () => offsetMicros);
    offsetMicros = 3_600_000_000;
    c.until("a revision of that hour", () => revisionOf(c.put("seen")) > c.clock.wallMicros() + 1e9);
    c.until("all replicas have caught up", () => c.isCaughtUp);
    c.stop("n3");
    const lost = putAll(c);
    recoverFromN3(c);
    expect(Math.min(...putAll(c))).toBeGreaterThan(Math.max(...lost));
  });
});

describe("a stateless router that outlives its cluster", () => {
  function startRouter(c: Cluster): { readonly router: AssembledRouter; readonly errors: Error[] } {
    const errors: Error[] = [];
    const routers: AssembledRouter[] = [];
    const seams = {
      wire: c.network.wire("r"),
      clock: c.clock,
      random: seededRandom(2),
      logger: silentLogger,
    };
    assembleRouter({ cluster: "test", ...seams, onFatal: (error) => errors.push(error) }, (router) =>
      routers.push(router),
    );
    c.until("the router is ready", () => routers[0]?.ready() === true);
    return { router: routers[0] ?? expect.unreachable(), errors };
  }

  it("keeps running through an outage, and stops with the reason after a recovery (R43)", () => {
    const c = new Cluster(three, spec);
    const { router, errors } = startRouter(c);
    for (const name of three) c.crash(name);
    c.clock.advance(10_000);
    expect(router.notReadyReasons()).toEqual(["no node of cluster test responds"]);
    for (const name of three) c.start(name);
    c.clock.advance(5_000);
    expect([router.ready(), errors]).toEqual([true, []]);
    recoverFromN3(c);
    c.until("the router has stopped", () => !router.ready());
    expect(errors.map(({ message }) => message)).toEqual([
      `cluster test was recovered and has the id ${c.any.clusterId} now: restart this router`,
    ]);
  });

  it("is not ready while an unrelated cluster has taken the name, and does not join it (R30)", () => {
    const c = new Cluster(three, spec);
    const { router, errors } = startRouter(c);
    for (const name of three) c.crash(name);
    c.start("n9", { bootstrap: { ...spec, replicas: 1 } });
    c.until("the router is not ready", () => !router.ready());
    expect(router.notReadyReasons().join()).toContain(`has the id ${c.any.clusterId}`);
    c.crash("n9");
    for (const name of three) c.start(name);
    c.until("the router is ready again", () => router.ready());
    expect(errors).toEqual([]);
  });
});
