// @module-tag slow
/** What `kv.transaction` and `kv.update` do with a callback that misbehaves, against a real cluster. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { counter, Kvorum, op, outsideTransaction, type Tx, when } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import { asRival } from "./rival.ts";
import type { Cluster } from "./test-cluster.ts";

let cluster: TestCluster;
let kv: Kvorum;
/** Stands for another process, whose writes are ordinary conflicts. */
let rival: Kvorum;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 1, shards: 4, seed: 2 });
  kv = cluster.client();
  rival = asRival(cluster.client());
});
afterAll(() => cluster[Symbol.asyncDispose]());
beforeEach(() => kv.deleteRange({ all: true }));

const numberAt = async (key: string): Promise<number> => Number((await kv.get(key))?.value ?? 0);
const never = (): Promise<never> => new Promise(() => {});

async function add(tx: Tx, key: string): Promise<void> {
  const numbers = tx.at("", counter);
  numbers.put(key, ((await numbers.get(key))?.value ?? 0) + 1);
}

describe("a run does not commit while a read is pending (R67)", () => {
  const pending = {
    code: "bad_parameter",
    outcome: "not_applied",
    message: expect.stringContaining("forEach"),
  };

  it.each<[string, (tx: Tx) => unknown]>([
    ["a get", (tx) => void add(tx, "stock")],
    ["a get behind a catch", (tx) => void (async () => await tx.get("stock").catch(() => null))()],
    ["an awaited scan", (tx) => void tx.scan({}).then(() => tx.put("stock", 1))],
    [
      "a loop over a scan",
      (tx) =>
        void (async () => {
          for await (const { key } of tx.scan({})) tx.delete(key);
        })(),
    ],
    [
      "a key that was read before",
      async (tx) => {
        await tx.get("stock");
        void add(tx, "stock");
      },
    ],
  ])("%s", async (_name, leaveBehind) => {
    await kv.put("stock", "5");
    const ordering = kv.transaction((tx) => {
      tx.put("order", 1);
      return leaveBehind(tx);
    });
    await expect(ordering).rejects.toMatchObject(pending);
    await cluster.advance(50);
    expect([await kv.get("order"), await numberAt("stock")]).toEqual([null, 5]);
  });

  it("a write that comes after the callback has returned throws, and prevents the commit", async () => {
    let late: Promise<void> | undefined;
    const ordering = kv.transaction((tx) => {
      const read = tx.get("stock");
      tx.put("order", 1);
      late = cluster.advance(0).then(async () => {
        await read;
        tx.put("stock", 1);
      });
      late.catch(() => {});
    });
    await expect(ordering).rejects.toMatchObject(pending);
    await expect(late).rejects.toThrow("the transaction has ended");
    expect(await kv.get("order")).toBeNull();
  });

  it("a read that was started in advance and never awaited is harmless", async () => {
    await kv.transaction((tx) => {
      void tx.get("maybe needed");
      tx.get("may fail").catch(() => {});
      tx.increment("n");
    });
    expect(await numberAt("n")).toBe(1);
  });
});

describe("a callback's write through the client is rejected (R67)", () => {
  const named = {
    code: "bad_parameter",
    outcome: "not_applied",
    message: expect.stringMatching(/its tx.*in\(tx\).*outsideTransaction/),
  };

  it.each<[string, () => Promise<unknown>]>([
    ["increment", () => kv.increment("log")],
    ["put in a view", () => kv.at("é/").put("n", 1)],
    ["putMany", () => kv.putMany([["log", 1]])],
    ["delete", () => kv.delete("n")],
    ["touch", () => kv.touch("n", "1h")],
    ["deleteRange", () => kv.deleteRange({ prefix: "n" })],
    ["undo", () => kv.undo({ prefix: "n" }, { action: "a" })],
    ["batch", () => kv.batch([op.increment("n")])],
    ["txn", () => kv.keyspace("default").txn({ if: [when.absent("n")], else: [op.increment("n")] })],
    ["update", () => kv.update("log", () => "1")],
    ["nested transaction", () => kv.transaction((inner) => add(inner, "n"))],
    ["a job", () => kv.queue("mails").add(1, { id: "a" })],
    ["pause", () => kv.queue("mails").pause()],
    ["a record", () => kv.collection("users").put("a", 1)],
    ["buildIndex", () => kv.collection("users", { indexes: { all: { by: String } } }).buildIndex("all")],
  ])("%s", async (_name, write) => {
    await kv.put("n", "0");
    const before = await kv.scan({}).toArray();
    const callback = (): Promise<string> => write().then(() => "9");
    const transaction = kv.transaction(async (tx) => tx.put("result", await callback()));
    await expect(transaction).rejects.toMatchObject(named);
    await expect(kv.update("n", callback)).rejects.toMatchObject(named);
    let unawaited: Promise<unknown> | undefined;
    await kv.transaction(() => {
      unawaited = write().catch((error: unknown) => error);
    });
    expect(await unawaited).toMatchObject(named);
    expect(await kv.scan({}).toArray()).toEqual(before);
  });

  it("in outsideTransaction, it applies in each run, and the run reads it", async () => {
    await kv.put("n", "0");
    let runs = 0;
    await kv.transaction(async (tx) => {
      await outsideTransaction(() => kv.increment("n", 10));
      await add(tx, "n");
      await outsideTransaction(() => kv.transaction((inner) => add(inner, "log")));
      await expect(
        outsideTransaction(() => kv.update("log", () => kv.delete("n").then(String))),
      ).rejects.toMatchObject(named);
      if (++runs === 1) await rival.increment("n");
    });
    expect([runs, await numberAt("n"), await numberAt("log")]).toEqual([2, 22, 2]);
  });

  it("reads, locks, workers and work that outlives the callback are not affected", async () => {
    const queue = kv.queue("mails");
    await queue.add(1);
    let later: Promise<unknown> | undefined;
    let resume = (): void => {};
    await kv.transaction(async () => {
      await Promise.all([kv.batch([op.get("n")]), kv.transaction((inner) => inner.get("n"))]);
      await (await kv.lock("lock", { ttl: "5s" })).release();
      const stop = new AbortController();
      await queue.work(() => kv.increment("log").then(() => stop.abort()), { signal: stop.signal });
      later = new Promise<void>((resolve) => (resume = resolve)).then(() => kv.increment("log"));
    });
    // Another callback keeps the tracking switched on.
    await kv.transaction(() => {
      resume();
      return later;
    });
    expect([await numberAt("log"), await kv.get("lock")]).toEqual([2, null]);
  });

  it("concurrent calls of the same client are not blamed", async () => {
    const calls = Array.from({ length: 6 }, () => [
      kv.transaction((tx) => add(tx, "n")),
      kv.increment("n"),
      kv.at("", counter).update("n", async (old) => (old ?? 0) + 1),
    ]);
    await Promise.all(calls.flat());
    expect(await numberAt("n")).toBe(18);
  });
});

describe("a callback that hangs", () => {
  it.each<[string, (options: object) => Promise<unknown>]>([
    ["transaction", (options) => kv.transaction(never, options)],
    [
      "a codec in a transaction",
      (options) => kv.transaction((tx) => tx.at("", { ...counter, encode: never }).put("n", 1), options),
    ],
    ["update", (options) => kv.update("n", never, options)],
  ])("%s ends by its timeout and by its signal", async (_name, call) => {
    await expect(call({ timeout: 60 })).rejects.toMatchObject({ code: "timeout", outcome: "not_applied" });
    const control = new AbortController();
    const aborted = call({ signal: control.signal });
    await cluster.advance(50);
    control.abort("stop");
    await expect(aborted).rejects.toBe("stop");
  });

  it("does not hold up the next transaction on its keys, and cannot write later", async () => {
    const control = new AbortController();
    let hanging: Tx | undefined;
    let runs = 0;
    const first = kv.transaction(
      async (tx) => {
        await add(tx, "n");
        if (++runs === 1) return void (await rival.increment("n"));
        hanging = tx;
        await never();
      },
      { timeout: "1h", signal: control.signal },
    );
    while (hanging === undefined) await cluster.advance(10);
    let isDone = false;
    const second = kv.transaction((tx) => add(tx, "n")).then(() => (isDone = true));
    await cluster.advance(600);
    expect(isDone).toBe(true);
    control.abort("stop");
    await expect(Promise.all([first, second])).rejects.toBe("stop");
    expect(() => hanging?.put("n", 0)).toThrow("the transaction has ended");
    expect(await numberAt("n")).toBe(2);
  });
});

describe("a repeat with the same idempotencyKey is not applied, and learns of the commit (R67)", () => {
  const repeated = { code: "idempotency_conflict", outcome: "committed", retryable: false };
  let used = 0;
  const fresh = (): { idempotencyKey: string } => ({ idempotencyKey: `order-${++used}` });

  it.each([0, 1, 3])("after %i conflicts", async (conflicts) => {
    const once = { idempotencyKey: `${"x".repeat(127)}${conflicts}` };
    let left = conflicts;
    const interfere = async (): Promise<void> => void (left-- > 0 && (await rival.increment("n", 100)));
    const transaction = (client: Kvorum) =>
      client.transaction(async (tx) => {
        await Promise.all([add(tx, "n"), add(tx, "m")]);
        await interfere();
      }, once);
    await transaction(kv);
    await expect(transaction(cluster.client())).rejects.toMatchObject(repeated);
    left = conflicts;
    const other = fresh();
    const update = () =>
      kv.at("", counter).update("n", (old) => interfere().then(() => (old ?? 0) + 1), other);
    await update();
    await expect(update()).rejects.toMatchObject(repeated);
    expect([await numberAt("n"), await numberAt("m")]).toEqual([200 * conflicts + 2, 1]);
  });

  it.each<[string, (tx: Tx, isRepeat: boolean) => unknown]>([
    [
      "it reads in another order",
      async (tx, isRepeat) => {
        for (const key of isRepeat ? "bca" : "cab") await add(tx, key);
      },
    ],
    [
      "it writes in another order",
      (tx, isRepeat) => {
        for (const key of isRepeat ? "bca" : "cab") tx.increment(key);
      },
    ],
    ["it takes another branch", async (tx) => add(tx, (await tx.get("x")) ? "a" : "x")],
    [
      "its scan finds other keys",
      async (tx) => {
        for (const { key } of await tx.scan({ prefix: "jobs/" }, { limit: 1 })) tx.delete(key);
      },
    ],
    [
      "it throws because of the first call's write",
      async (tx) => {
        if (await tx.get("x")) throw new Error("sold out");
        tx.put("x", 1);
      },
    ],
  ])("although %s", async (_name, callback) => {
    const once = fresh();
    await kv.batch([op.put("jobs/1", 1), op.put("jobs/2", 2)]);
    await kv.transaction((tx) => callback(tx, false), once);
    const before = await kv.transaction((tx) => tx.scan({}));
    await expect(kv.transaction((tx) => callback(tx, true), once)).rejects.toMatchObject(repeated);
    expect(await kv.transaction((tx) => tx.scan({}))).toEqual(before);
  });

  it("of concurrent calls, one is applied", async () => {
    const once = fresh();
    const calls = Array.from({ length: 5 }, (_, i) =>
      cluster.client().transaction(async (tx) => {
        await add(tx, "n");
        tx.increment(`by/${i}`);
      }, once),
    );
    const results = await Promise.allSettled(calls);
    const failures = results.flatMap((result) => (result.status === "rejected" ? result.reason : []));
    expect(failures).toMatchObject(Array.from({ length: 4 }, () => repeated));
    expect(await numberAt("n")).toBe(1);
  });

  it("a repeat is applied if the earlier calls only threw or conflicted", async () => {
    const once = fresh();
    const order = (before: () => Promise<unknown>) =>
      kv.transaction(async (tx) => {
        await add(tx, "n");
        await before();
      }, once);
    await expect(order(() => Promise.reject(new Error("sold out")))).rejects.toThrow("sold out");
    let runs = 0;
    const conflicting = () => (++runs < 3 ? rival.increment("n", 100) : Promise.reject(new Error("gave up")));
    await expect(order(conflicting)).rejects.toThrow("gave up");
    await order(async () => {});
    await expect(order(async () => {})).rejects.toMatchObject(repeated);
    await expect(order(() => Promise.reject(new Error("sold out")))).rejects.toMatchObject(repeated);
    expect(await numberAt("n")).toBe(201);
  });

  it.each([
    ["was applied", 0, "1"],
    ["had conflicted", 1, "101"],
  ])("after a lost response to a commit that %s", async (_name, conflicts, expected) => {
    const once = fresh();
    let isLossy = true;
    const client = new Kvorum({
      urls: cluster.nodes.map(({ url }) => url),
      retry: false,
      batching: false,
      timeout: "1m",
      async fetch(url, init) {
        const response = await cluster.fetch(url, init);
        if (isLossy && new Headers(init.headers).get("kvorum-commit-of") === once.idempotencyKey)
          throw new TypeError("terminated");
        return response;
      },
    });
    const order = () =>
      client.transaction(async (tx) => {
        await add(tx, "n");
        if (isLossy && conflicts > 0) await rival.increment("n", 100);
      }, once);
    await expect(order()).rejects.toMatchObject({ code: "unavailable", outcome: "unknown" });
    isLossy = false;
    await (conflicts > 0 ? order() : expect(order()).rejects.toMatchObject(repeated));
    expect((await kv.get("n"))?.value).toBe(expected);
  });

  it.each([
    ["a condition", "seat", "taken"],
    ["an operation", "charged", "not_a_number"],
  ])("R24, R70: a delayed copy of a commit applies nothing after %s has failed", async (_name, key, told) => {
    const once = fresh();
    let deliver: (() => ReturnType<TestCluster["fetch"]>) | undefined;
    const client = new Kvorum({
      ...(cluster as Cluster).clientSeams(),
      urls: cluster.nodes.map(({ url }) => url),
      batching: false,
      async fetch(url, init) {
        if (
          deliver !== undefined ||
          new Headers(init.headers).get("kvorum-commit-of") !== once.idempotencyKey
        )
          return cluster.fetch(url, init);
        deliver = () => cluster.fetch(url, { ...init, signal: new AbortController().signal });
        await rival.put(key, "rival");
        throw new TypeError("fetch failed", { cause: { code: "ECONNRESET" } });
      },
    });
    const booking = client.transaction(async (tx) => {
      if (await tx.get("seat")) return "taken";
      tx.put("seat", "me");
      tx.increment("charged");
      return "booked";
    }, once);
    expect(await booking.catch(({ code }) => code)).toBe(told);
    await rival.delete(key);
    const late = await deliver?.();
    expect(await kv.count({ prefix: "" })).toBe(0);
    expect(late?.status).toBe(key === "seat" ? 200 : 409);

    await kv.transaction((tx) => tx.increment("other"), once);
    expect(await numberAt("other")).toBe(1);
  });

  const stock = {
    ...counter,
    encode: (left: number) => (left < 0 ? Promise.reject(new Error("sold out")) : `${left}`),
  };
  it.each<[string, (once: { idempotencyKey: string }) => Promise<unknown>]>([
    ["update", (once) => kv.at("", stock).update("n", (left) => (left ?? 0) - 1, once)],
    [
      "transaction",
      (once) =>
        kv.transaction(async (tx) => {
          const view = tx.at("", stock);
          view.put("n", ((await view.get("n"))?.value ?? 0) - 1);
        }, once),
    ],
  ])("a repeated %s whose codec rejects the value", async (_name, take) => {
    const once = fresh();
    await expect(take(once)).rejects.toThrow("sold out");
    await kv.increment("n");
    await take(once);
    await expect(take(once)).rejects.toMatchObject(repeated);
    expect(await numberAt("n")).toBe(0);
  });

  it("an identical repeat succeeds", async () => {
    const once = fresh();
    for (const key of "aa") await kv.transaction((tx) => tx.increment(key), once);
    expect(await numberAt("a")).toBe(1);
  });

  it("R70: although it puts a random key, adds a job, or throws after another read", async () => {
    const once = fresh();
    const pay = (id: number) => cluster.client().transaction((tx) => tx.put(`payments/${id}`, 1), once);
    const results = await Promise.allSettled([1, 2, 3].map(pay));
    expect(results.flatMap((one) => (one.status === "rejected" ? one.reason : []))).toMatchObject([
      repeated,
      repeated,
    ]);
    const soldOut = (tx: Tx) => tx.get("other").then(() => Promise.reject(new Error("sold out")));
    await expect(kv.transaction(soldOut, once)).rejects.toMatchObject(repeated);
    await expect(kv.txn({ then: [op.put("payments/4", 1)] }, once)).rejects.toMatchObject({
      code: repeated.code,
    });
    expect(await kv.count({ prefix: "payments/" })).toBe(1);

    const mail = fresh();
    const send = () => kv.transaction(async (tx) => void (await tx.queue("mails").add("hello")), mail);
    await send();
    await expect(send()).rejects.toMatchObject(repeated);
  });

  it("R70: a call with other keys commits if the earlier one only conflicted", async () => {
    const once = fresh();
    let runs = 0;
    const failing = kv.transaction(async (tx) => {
      await add(tx, "n");
      await (++runs === 1 ? rival.increment("n") : Promise.reject(new Error("gave up")));
    }, once);
    await expect(failing).rejects.toThrow("gave up");
    await kv.transaction((tx) => tx.increment("m"), once);
    await expect(kv.transaction((tx) => add(tx, "n"), once)).rejects.toMatchObject(repeated);
    expect([await numberAt("n"), await numberAt("m")]).toEqual([1, 1]);
  });
});
