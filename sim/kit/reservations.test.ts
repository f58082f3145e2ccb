// @module-tag slow
/** Transactions that conflict take turns, whichever client runs them (R89). */
import { afterAll, beforeAll, expect, it } from "vitest";
import { counter, Kvorum, type Tx } from "#client";
import { startTestCluster, type TestCluster } from "./mod.ts";
import { asRival } from "./rival.ts";

let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startTestCluster({ nodes: 3, shards: 4, seed: 1, startTime: new Date("2026-01-01") });
});
afterAll(() => cluster[Symbol.asyncDispose]());

const clientsOf = (length: number): Kvorum[] => Array.from({ length }, () => cluster.client());
const numberAt = async (key: string): Promise<number> => Number((await cluster.client().get(key))?.value);
/** The cluster's time in ms, as the revision of a write shows it. */
const nowMs = async (): Promise<number> => (await cluster.client().put("clock", "")).revision / 1_000;

async function add(tx: Tx, key: string): Promise<void> {
  const numbers = tx.at("", counter);
  numbers.put(key, ((await numbers.get(key))?.value ?? 0) + 1);
}

async function reserve(body: object): Promise<unknown> {
  const init = {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  };
  return (await cluster.fetch(`${cluster.nodes[0]?.url}/v1/reservations`, init)).json();
}

/** Runs 30 checkouts at once, each on two of five products. @returns the runs of their callbacks */
async function checkOut(clients: readonly Kvorum[], shop: string, onRun = (_runs: number) => {}) {
  let runs = 0;
  const checkouts = Array.from({ length: 30 }, (_, i) =>
    clients[i % clients.length]?.transaction(async (tx) => {
      onRun(++runs);
      await Promise.all([i, i + 1 + (i % 4)].map((product) => add(tx, `${shop}/stock/${product % 5}`)));
      tx.put(`${shop}/order/${i}`, "paid");
      tx.increment(`${shop}/total`);
    }),
  );
  await Promise.all(checkouts);
  return runs;
}

it("checkouts from ten clients all commit, at two thirds of the rate of one, and none runs often", async () => {
  const ten = clientsOf(10);
  // In this round, the clients have yet to learn that the keys are hot.
  expect(await checkOut(ten, "shop")).toBeLessThan(75);
  const startMs = await nowMs();
  // The time of one round varies by a tenth.
  const rounds = 4;
  let runs = 0;
  for (let round = 0; round < rounds; round++) runs += await checkOut(ten, "shop");
  const middleMs = await nowMs();
  for (let round = 0; round < rounds; round++) await checkOut(clientsOf(1), "shop");
  const ratio = ((await nowMs()) - middleMs) / (middleMs - startMs);
  expect(ratio).toBeGreaterThan(2 / 3);
  expect(runs / rounds).toBeLessThan(65);
  expect(await numberAt("shop/total")).toBe(30 * (1 + 2 * rounds));
});

it("a client that dies with a reservation delays a retry until it lapses, and nothing else", async () => {
  const [kv, rival] = [cluster.client(), asRival(cluster.client())];
  const startMs = await nowMs();
  const dead = { id: "0123456789abcdef", keys: [{ key: "dead" }], ttl: "1500ms", read: true };
  expect(await reserve(dead)).toEqual({
    state: "granted",
    waited: false,
    results: [{ value: null, revision: 0 }],
  });
  await kv.transaction((tx) => add(tx, "dead"));
  await kv.at("", counter).update("dead", (n) => (n ?? 0) + 1);
  expect((await nowMs()) - startMs).toBeLessThan(200);
  let runs = 0;
  await kv.transaction(async (tx) => {
    await add(tx, "dead");
    if (++runs === 1) await rival.increment("dead");
  });
  expect([runs, await numberAt("dead"), Math.floor(((await nowMs()) - startMs) / 500)]).toEqual([2, 4, 3]);
});

it("a run that ends without a commit releases its reservation", async () => {
  const [kv, rival] = [cluster.client(), asRival(cluster.client())];
  let runs = 0;
  const failing = kv.transaction(async (tx) => {
    await add(tx, "thrown");
    if (++runs > 1) throw new Error("sold out");
    await rival.increment("thrown");
  });
  await expect(failing).rejects.toThrow("sold out");
  await cluster.advance(20);
  const next = { id: "0123456789abcdef", keys: [{ key: "thrown" }], ttl: "1ms" };
  expect(await reserve(next)).toEqual({ state: "granted", waited: false });
});

it("a fast client that never conflicts does not starve a slow one", async () => {
  const [slow, fast] = clientsOf(2);
  let runs = 0;
  let isDone = false;
  const stream = (async () => {
    while (!isDone) await fast?.transaction((tx) => add(tx, "raced"));
  })();
  await slow?.transaction(async (tx) => {
    runs += 1;
    await add(tx, "raced");
    await cluster.advance(40);
  });
  isDone = true;
  await stream;
  expect(runs).toBe(3);
});

it("a key that was once contended does not fail a call that has time for only one run", async () => {
  const [kv, rival] = [cluster.client(), asRival(cluster.client())];
  await reserve({ id: "0123456789abcdef", keys: [{ key: "cooled" }], ttl: "300ms" });
  let runs = 0;
  await kv.transaction(async (tx) => {
    await add(tx, "cooled");
    if (++runs === 1) await rival.increment("cooled");
  });
  const slowly = async (tx: Tx): Promise<void> => {
    await add(tx, "cooled");
    await cluster.advance(600);
  };
  await kv.transaction(slowly, { timeout: "1500ms" });
  expect(await numberAt("cooled")).toBe(3);
});

it("a client reserves only against others, and commits although a proxy rejects reservations", async () => {
  const named: string[] = [];
  const kv = new Kvorum({
    urls: cluster.nodes.map(({ url }) => url),
    batching: false,
    timeout: "1m",
    fetch(url, init) {
      if (`${url}`.includes("reservation")) named.push(`${url}`);
      return cluster.fetch(`${url}`.replace("reservation", "unknown"), init);
    },
  });
  await Promise.all(Array.from({ length: 5 }, () => kv.transaction((tx) => add(tx, "old"))));
  expect([await numberAt("old"), named.length]).toEqual([5, 0]);
  let runs = 0;
  await kv.transaction(async (tx) => {
    await add(tx, "old");
    if (++runs < 3) await asRival(cluster.client()).increment("old");
  });
  expect([await numberAt("old"), named.length]).toEqual([8, 2]);
});

it("checkouts commit although the node with the queue is killed, and the history is serializable", async () => {
  const { leader: name } = (await cluster.client().admin.getCluster()).placement;
  const node = cluster.nodes.find((one) => one.name === name);
  const runs = await checkOut(clientsOf(10), "killed", (count) => void (count === 40 && node?.kill()));
  expect([node?.isUp, runs < 100]).toEqual([false, true]);
  expect(await numberAt("killed/total")).toBe(30);
  await node?.start();
  await cluster.check();
});
