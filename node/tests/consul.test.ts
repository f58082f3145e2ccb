import { describe, expect, it, onTestFinished, vi } from "vitest";
import { emptyTxn, leaseRowKey, systemKeyspace, type TxnOp } from "#proto";
import { ConsulService } from "#router/compat";
import { HttpServer } from "#router/http";
import type { TxnOutcome } from "#router/routing";
import { seededRandom, silentLogger } from "#runtime";
import { TestCluster } from "../testing/cluster.ts";
import { settle } from "../testing/settle.ts";

interface Reply {
  readonly status: number;
  readonly text: string;
}

interface Item {
  readonly Key: string;
  readonly Value: string | null;
  readonly Session?: string;
}

const op = (Verb: string, Key: string, more: object = {}): object => ({ KV: { Verb, Key, ...more } });
const set = (key: string, text = "v"): object => op("set", key, { Value: btoa(text) });
const put = (key: string, value: string | Uint8Array = "v"): TxnOp => ({
  kind: "put",
  key: Buffer.from(key),
  value: Buffer.from(value),
  contentType: "text/plain",
});
const remove = (key: string): TxnOp => ({ kind: "delete", key: Buffer.from(key) });
const numbers = (count: number): number[] => [...Array(count).keys()];
const resultsOf = ({ text }: Reply): Item[] => JSON.parse(text).Results.map(({ KV }: { KV: Item }) => KV);

/** The Consul API of two nodes, on loopback ports, over a cluster under a virtual clock. */
class Fixture extends TestCluster {
  readonly #ports: number[] = [];
  /** Runs before the next commit of a Consul request. */
  beforeCommit: (() => Promise<unknown>) | undefined;
  snapshotsOpened = 0;

  constructor() {
    super(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "range" });
  }

  async listen(): Promise<this> {
    for (const name of ["n1", "n2"]) {
      const { router, services, routes } = this.node(name);
      const execute = router.execute.bind(router);
      router.execute = (intent, done) => {
        const before = intent.keyspace === "consul" ? this.beforeCommit : undefined;
        if (before === undefined) return execute(intent, done);
        this.beforeCommit = undefined;
        void before().then(() => execute(intent, done));
      };
      const open = router.snapshots.open.bind(router.snapshots);
      router.snapshots.open = (intent, done) => {
        this.snapshotsOpened += 1;
        open(intent, done);
      };
      const server = new HttpServer({
        name,
        version: "test",
        router,
        services,
        cache: routes,
        corsOrigins: [],
        hosts: [],
        clock: this.clock,
        random: seededRandom(1),
        logger: silentLogger,
        limits: () => ({ maxValueBytes: 2 ** 20, maxInflightBytes: 2 ** 28 }),
        readiness: () => ({ ready: true, reasons: [] }),
        collect: () => [],
        localView: () => undefined,
      });
      this.#ports.push((await server.listenFor((shared) => new ConsulService(shared), "127.0.0.1", 0)).port);
      this.until("Consul's keyspace exists", () => routes.keyspace("consul") !== undefined && this.isHealthy);
      onTestFinished(() => this.settle(server.close(0)));
    }
    return this;
  }

  settle<T>(work: Promise<T>): Promise<T> {
    return settle(this.clock, work);
  }

  fetch(path: string, init: RequestInit = {}, node = 0): Promise<Response> {
    return fetch(`http://127.0.0.1:${this.#ports[node]}/v1/${path}`, init);
  }

  async send(method: string, path: string, body?: string, node = 0): Promise<Reply> {
    const init = { method, ...(body === undefined ? {} : { body }) };
    const response = await this.fetch(path, init, node);
    return { status: response.status, text: await response.text() };
  }

  txn(operations: readonly object[], node = 0): Promise<Reply> {
    return this.send("PUT", "txn", JSON.stringify(operations), node);
  }

  async keys(prefix: string): Promise<string[]> {
    const { status, text } = await this.settle(this.send("GET", `kv/${prefix}?keys`));
    return status === 404 ? [] : JSON.parse(text);
  }

  /** Writes through the third node, and not through Consul's API. */
  async commit(ops: readonly TxnOp[], keyspace = "consul"): Promise<void> {
    const intent = { keyspace, txn: { ...emptyTxn, then: ops }, timeoutMs: 5_000 };
    const outcome = await new Promise<TxnOutcome>((done) => this.node("n3").router.execute(intent, done));
    expect(outcome).toMatchObject({ kind: "applied" });
  }

  /** Runs `work` while each of the writers repeats its write. */
  async beside<T>(
    writers: readonly ((round: number) => Promise<unknown>)[],
    work: () => Promise<T>,
  ): Promise<T> {
    let isDone = false;
    const repeat = async (write: (round: number) => Promise<unknown>): Promise<void> => {
      for (let round = 0; !isDone; round++) await write(round);
    };
    const running = writers.map(repeat);
    const result = work().finally(() => {
      isDone = true;
    });
    return (await this.settle(Promise.all([result, ...running])))[0];
  }

  async session(attributes: object = {}): Promise<string> {
    return JSON.parse(
      (await this.settle(this.send("PUT", "session/create", JSON.stringify(attributes)))).text,
    ).ID;
  }
}

describe("R73: a transaction over a tree is serializable", () => {
  it("of concurrent replacements of a tree, only the last one's key remains", {
    tags: ["slow"],
  }, async () => {
    const f = await new Fixture().listen();
    for (const count of [2, 12]) {
      const replace = (i: number) => f.txn([op("delete-tree", "t/"), set(`t/${count}-${i}`)], i % 2);
      const replies = await f.settle(Promise.all(numbers(count).map(replace)));
      expect(replies.map(({ status }) => status)).toEqual(Array(count).fill(200));
      expect(await f.keys("t/")).toHaveLength(1);
    }
  });

  it("a key that appears between the read and the commit is part of the tree", async () => {
    const f = await new Fixture().listen();
    const changes = { added: [put("t/new")], "replacing another": [remove("t/a"), put("t/new")] };
    for (const [name, change] of Object.entries(changes)) {
      const run = async (...operations: object[]): Promise<Reply> => {
        await f.settle(f.commit([put("t/a"), put("t/b"), remove("t/new"), remove("copy")]));
        f.beforeCommit = () => f.commit(change);
        return await f.settle(f.txn(operations));
      };
      await run(op("delete-tree", "t/"));
      expect(await f.keys("t/"), name).toEqual([]);
      await run(set("t/a", "overwritten"), op("delete-tree", "t"), op("delete-tree", "t/"));
      expect(await f.keys("t/"), name).toEqual([]);
      const read = resultsOf(await run(op("get-tree", "t/"), set("copy"))).map(({ Key }) => Key);
      expect(read, name).toEqual([...(await f.keys("t/")), "copy"]);
    }
  });

  it("deletes a tree of 999 keys or of more bytes than a count may read, and rejects a larger one whole", {
    tags: ["slow"],
  }, async () => {
    const f = await new Fixture().listen();
    await f.settle(f.commit(numbers(999).map((i) => put(`many/${i}`))));
    await f.settle(f.commit([put("many/last")]));
    expect(await f.settle(f.txn([op("delete-tree", "many/")]))).toMatchObject({ status: 413 });
    expect(await f.keys("many/")).toHaveLength(1_000);
    await f.settle(f.commit([remove("many/0")]));
    expect(await f.settle(f.txn([op("delete-tree", "many/")]))).toMatchObject({ status: 200 });
    for (const i of numbers(6)) await f.settle(f.commit([put(`large/${i}`, Buffer.alloc(900_000))]));
    f.beforeCommit = () => f.commit([put("large/4a")]);
    expect(await f.settle(f.txn([op("delete-tree", "large/")]))).toMatchObject({ status: 200 });
    expect(await f.keys("")).toEqual([]);
  });

  it("rejects a tree that leaves no room for its counts, which could miss a new key", {
    tags: ["slow"],
  }, async () => {
    const f = await new Fixture().listen();
    for (const part of numbers(2))
      await f.settle(f.commit(numbers(480).map((i) => put(`t/${part}-${i}`, Buffer.alloc(3_500)))));
    expect(await f.settle(f.txn([op("delete-tree", "t/"), set("t/own")]))).toMatchObject({ status: 413 });
    expect(await f.keys("t/")).toHaveLength(960);
  });

  it("a transaction that has conflicted delays writes to its keys, and not to the keys between them", {
    tags: ["slow"],
  }, async () => {
    const f = await new Fixture().listen();
    // The notice to other nodes needs the internal keyspace.
    await f.session();
    const waitedMs = new Map<string, number>();
    const time = async (key: string, node: number): Promise<void> => {
      const startMs = f.clock.nowMs();
      await f.send("PUT", `kv/${key}?timeout=60s`, "first", node);
      // The first write makes its node read the notice.
      await new Promise<void>((resolve) => f.clock.after(50, resolve));
      await f.send("PUT", `kv/${key}?timeout=60s`, "second", node);
      waitedMs.set(`${key} ${node}`, f.clock.nowMs() - startMs);
    };
    const conflict = (round: number) => async (): Promise<void> => {
      if (round === 4) await Promise.all([time("m", 0), time("n", 1), time("z", 0), time("z", 1)]);
      else {
        await f.commit([put("a", `${round}`)]);
        f.beforeCommit = conflict(round + 1);
      }
    };
    f.beforeCommit = conflict(0);
    const body = JSON.stringify([op("get-or-empty", "a"), set("z")]);
    expect((await f.settle(f.send("PUT", "txn?timeout=60s", body))).status).toBe(200);
    expect(
      [...waitedMs]
        .filter(([, ms]) => ms >= 500)
        .map(([write]) => write)
        .sort(),
    ).toEqual(["z 0", "z 1"]);
  });

  it("DELETE ?recurse deletes nothing if it keeps conflicting", { tags: ["slow"] }, async () => {
    const f = await new Fixture().listen();
    await f.settle(f.commit([put("t/old")]));
    for (const disk of f.disks.values()) disk.faults.syncDelayMs = () => 200;
    const conflict = (round: number) => async (): Promise<void> => {
      await f.commit([put(`t/new-${round}`)]);
      f.beforeCommit = conflict(round + 1);
    };
    f.beforeCommit = conflict(0);
    expect(await f.settle(f.send("DELETE", "kv/t/?recurse&timeout=5s"))).toMatchObject({ status: 500 });
    f.beforeCommit = undefined;
    expect(await f.keys("t/old")).toEqual(["t/old"]);
  });

  it.each([
    { through: "the same node", node: 0 },
    { through: "another node", node: 1 },
  ])(
    "commits while clients keep adding to the tree through $through",
    { tags: ["slow"] },
    async ({ node }) => {
      const f = await new Fixture().listen();
      // With slow disks, some write is always in flight between a read and its commit.
      for (const disk of f.disks.values()) disk.faults.syncDelayMs = () => 10;
      const writers = numbers(3).map(
        (i) => (round: number) => f.send("PUT", `kv/t/${i}-${round}`, `${round}`, node),
      );
      await f.beside(writers, async () => {
        for (const round of numbers(4)) {
          const reply = await f.txn([
            op("get-tree", "t/"),
            op("delete-tree", "t/"),
            set("drained", `${round}`),
          ]);
          expect(reply.status).toBe(200);
        }
      });
    },
  );

  it("DELETE ?recurse is one transaction if the tree fits one, and deletes a larger tree in pages", {
    tags: ["slow"],
  }, async () => {
    const f = await new Fixture().listen();
    await f.settle(f.commit(numbers(600).map((i) => put(`t/${i}`))));
    const txns = vi.spyOn(f.node("n1").router, "execute");
    expect(await f.settle(f.send("DELETE", "kv/t/?recurse"))).toEqual({ status: 200, text: "true" });
    expect(txns.mock.calls.map(([{ txn }]) => txn.then.length)).toEqual([600]);
    expect(await f.keys("t/")).toEqual([]);
    for (const part of ["a", "b"]) await f.settle(f.commit(numbers(600).map((i) => put(`t/${part}${i}`))));
    await f.settle(f.commit([put("other"), put("t".repeat(4_096), Buffer.alloc(1))]));
    const longest = [set("t".repeat(4_096)), op("delete-tree", "tt"), op("delete-tree", "o".repeat(5_000))];
    expect(await f.settle(f.txn(longest))).toMatchObject({ status: 200 });
    expect(await f.settle(f.send("DELETE", "kv/t/?recurse"))).toEqual({ status: 200, text: "true" });
    expect(await f.keys("")).toHaveLength(1);
  });

  it("R24: a DELETE ?recurse that fails after a page says that keys were deleted", {
    tags: ["slow"],
  }, async () => {
    const f = await new Fixture().listen();
    for (const part of ["a", "b"]) await f.settle(f.commit(numbers(600).map((i) => put(`t/${part}${i}`))));
    const rest = Buffer.from("t/b");
    const pages = vi
      .spyOn(f.node("n1").router, "deleteRange")
      .mockImplementationOnce((_, done) =>
        done({ kind: "range_deleted", deleted: 600, rest, action: "delete-1", shards: [], nodes: [] }),
      )
      .mockImplementationOnce((_, done) =>
        done({ kind: "failed", code: "unavailable", detail: "down", outcome: "not_applied", attempts: 1 }),
      );
    const { status, text } = await f.settle(f.send("DELETE", "kv/t/?recurse"));
    expect(status).toBe(500);
    expect(JSON.parse(text)).toMatchObject({
      outcome: "unknown",
      detail: expect.stringContaining("some keys were deleted (at least 600)"),
    });
    const next = { range: { start: rest }, attribution: { action: "delete-1" } };
    expect(pages.mock.lastCall?.[0]).toMatchObject(next);
  });
});

describe("R73: a read of several pages shows no part of a transaction", () => {
  /**
   * Each write moves a marker key between the two ends of the tree, and gives both end keys the same value.
   */
  const move = (f: Fixture) => (round: number) => {
    const [from, to] = round % 2 === 0 ? ["t/a-marker", "t/z-marker"] : ["t/z-marker", "t/a-marker"];
    return f.commit([remove(from), put(to), put("t/a", `${round}`), put("t/z", `${round}`)]);
  };
  const expectWhole = (items: readonly Item[]): void => {
    expect(items.filter(({ Key }) => Key.endsWith("marker"))).toHaveLength(1);
    const [a, z] = ["t/a", "t/z"].map((key) => items.find(({ Key }) => Key === key)?.Value);
    expect(a).toBe(z);
  };

  it.each([
    { size: "many keys", parts: 2, keys: 600, bytes: 1 },
    { size: "large values", parts: 3, keys: 1, bytes: 600_000 },
  ])("$size", { tags: ["slow"] }, async ({ parts, keys, bytes }) => {
    const f = await new Fixture().listen();
    for (const part of numbers(parts))
      await f.settle(f.commit(numbers(keys).map((i) => put(`t/m${part}-${i}`, Buffer.alloc(bytes)))));
    await f.settle(move(f)(1));
    expect(JSON.parse((await f.settle(f.send("GET", "kv/t/?recurse"))).text)).toHaveLength(parts * keys + 3);
    expect(f.snapshotsOpened, "a quiet tree needs no snapshot").toBe(0);
    await f.beside([move(f)], async () => {
      for (const node of [0, 1]) {
        const get = async (query: string) =>
          JSON.parse((await f.send("GET", `kv/t/?${query}`, undefined, node)).text);
        expectWhole(await get("recurse"));
        expectWhole(await get("recurse&stale"));
        expectWhole((await get("keys")).map((Key: string) => ({ Key })));
        expectWhole(resultsOf(await f.txn([op("get-tree", "t/")], node)));
        expectWhole(resultsOf(await f.txn([op("get-tree", "t/a"), op("get-tree", "t/z")], node)));
        const [a, z] = resultsOf(await f.txn([op("get", "t/a"), op("get", "t/z")], node));
        expect(a?.Value).toBe(z?.Value);
      }
    });
  });

  it("more readers than max_open_snapshots finish, and leave no snapshot open", {
    tags: ["slow"],
  }, async () => {
    const f = await new Fixture().listen();
    expect(f.admin("config.set", { changes: { max_open_snapshots: 4 } }).kind).toBe("ok");
    for (const part of numbers(2)) await f.settle(f.commit(numbers(510).map((i) => put(`t/m${part}-${i}`))));
    await f.settle(move(f)(1));
    await f.beside([move(f)], async () => {
      while (f.snapshotsOpened < 6) {
        const replies = await Promise.all(numbers(12).map(() => f.send("GET", "kv/t/?keys")));
        for (const { text } of replies) expectWhole(JSON.parse(text).map((Key: string) => ({ Key })));
      }
    });
  });
});

it("a list with a separator skips the keys of a subtree, and a blocking one notices their changes", {
  tags: ["slow"],
}, async () => {
  const f = await new Fixture().listen();
  for (const part of numbers(4)) await f.settle(f.commit(numbers(600).map((i) => put(`t/big/${part}-${i}`))));
  await f.settle(f.commit([put("t/a"), put("t/z/1"), put("t/z/2")]));
  const scans = vi.spyOn(f.node("n1").router, "scan");
  const listed = await f.settle(f.fetch("kv/t/?keys&separator=/"));
  expect(await listed.json()).toEqual(["t/a", "t/big/", "t/z/"]);
  expect(scans.mock.calls.map(([{ range, limit }]) => [Buffer.from(range.start).toString(), limit])).toEqual([
    ["t/", 999],
    ["t/big0", 999],
  ]);
  await f.settle(f.commit([put("t/big/3-99", "changed")]));
  const index = Number(listed.headers.get("x-consul-index"));
  const next = await f.settle(f.fetch(`kv/t/?keys&separator=/&index=${index}`));
  expect(Number(next.headers.get("x-consul-index"))).toBeGreaterThan(index);
  expect(await f.keys("t/z/")).toEqual(
    JSON.parse((await f.settle(f.send("GET", "kv/t/z/?keys&separator="))).text),
  );
});

it("a blocking list of sessions reports one that ends while its watch opens", {
  tags: ["slow"],
}, async () => {
  const f = await new Fixture().listen();
  const session = await f.session();
  const listed = await f.settle(f.fetch("session/list"));
  const { router } = f.node("n1");
  const watch = router.watch.bind(router);
  // The shards respond to the watch only after the session has ended.
  router.watch = (intent, listener) => {
    let close = (): void => {};
    listener.started({ close: () => close(), resume() {}, shards: [] });
    const started = (real: { close(): void }): void => {
      close = () => real.close();
    };
    f.clock.after(1_000, () => {
      void f
        .send("PUT", `session/destroy/${session}`, undefined, 1)
        .then(() => watch(intent, { ...listener, started }));
    });
  };
  const startMs = f.clock.nowMs();
  const index = listed.headers.get("x-consul-index");
  expect((await f.settle(f.send("GET", `session/list?index=${index}&wait=5s`))).text).toBe("[]");
  expect(f.clock.nowMs() - startMs).toBeLessThan(5_000);
});

it("R73: a write to a key with a TTL keeps a lock that is acquired before its commit", async () => {
  const f = await new Fixture().listen();
  const holder = await f.session();
  const rival = await f.session();
  const lifetime = { kind: "for", ms: 3_600_000 } as const;
  await f.settle(f.commit([put("lock"), { kind: "touch", key: Buffer.from("lock"), lifetime }]));
  f.beforeCommit = async () =>
    expect((await f.send("PUT", `kv/lock?acquire=${holder}`, "held", 1)).text).toBe("true");
  expect((await f.settle(f.send("PUT", "kv/lock", "written"))).text).toBe("true");
  expect((await f.settle(f.send("PUT", `kv/lock?acquire=${rival}`, "taken"))).text).toBe("false");
  expect(JSON.parse((await f.settle(f.send("GET", "kv/lock"))).text)).toMatchObject([
    { Session: holder, Value: btoa("written") },
  ]);
});

describe("a session that has ended holds no lock, although its keys are not yet released", () => {
  /** Ends the session as its TTL would, with the cleanup delayed. */
  async function lockedKey(): Promise<{ f: Fixture; Session: string; end: () => Promise<void> }> {
    const f = await new Fixture().listen();
    const Session = await f.session();
    expect((await f.settle(f.send("PUT", `kv/lock?acquire=${Session}`, "held"))).text).toBe("true");
    for (const { services } of f.nodes.values()) services.leases.reaper.add = () => {};
    const end = () => f.commit([{ kind: "delete", key: leaseRowKey("lease", Session) }], systemKeyspace);
    return { f, Session, end };
  }

  it("check-session, unlock and release fail", async () => {
    const { f, Session, end } = await lockedKey();
    const check = op("check-session", "lock", { Session });
    expect((await f.settle(f.txn([check, set("before")]))).status).toBe(200);
    expect((await f.settle(f.txn([op("check-session", "before")]))).status).toBe(200);
    expect((await f.settle(f.txn([op("check-session", "lock")]))).status).toBe(409);
    await f.settle(end());
    for (const operations of [[check], [check, set("after")], [op("unlock", "lock", { Session })]])
      expect((await f.settle(f.txn(operations))).status).toBe(409);
    expect((await f.settle(f.send("PUT", `kv/lock?release=${Session}`, "released"))).text).toBe("false");
    expect(JSON.parse((await f.settle(f.send("GET", "kv/lock"))).text)).toMatchObject([
      { Session, Value: btoa("held") },
    ]);
    expect(await f.keys("")).toEqual(["before", "lock"]);
  });

  it("a session that ends between the check and the commit fails the transaction", async () => {
    const { f, Session, end } = await lockedKey();
    f.beforeCommit = end;
    expect((await f.settle(f.txn([op("check-session", "lock", { Session }), set("fenced")]))).status).toBe(
      409,
    );
    expect(await f.keys("")).toEqual(["lock"]);
  });
});

it("without a quorum, every route responds with 500, the only status that Consul's clients retry", async () => {
  const f = await new Fixture().listen();
  const session = await f.session({ TTL: "60s" });
  for (const name of ["n2", "n3"]) f.crash(name);
  f.clock.advance(3_000);
  const requests = [
    ["GET", "kv/a?"],
    ["GET", "kv/a?recurse&"],
    ["PUT", "kv/a?", "v"],
    ["PUT", `kv/a?acquire=${session}&`, "v"],
    ["DELETE", "kv/a?"],
    ["DELETE", "kv/a?recurse&"],
    ["PUT", "txn?", JSON.stringify([set("a")])],
    ["PUT", "session/create?"],
    ["PUT", `session/renew/${session}?`],
    ["PUT", `session/destroy/${session}?`],
    ["GET", `session/info/${session}?`],
    ["GET", "session/list?"],
  ] as const;
  const replies = await f.settle(
    Promise.all(requests.map(([method, path, body]) => f.send(method, `${path}timeout=300ms`, body))),
  );
  expect(replies.map(({ status }) => status)).toEqual(requests.map(() => 500));
});
