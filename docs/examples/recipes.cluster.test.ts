// @module-tag slow
import { KvorumError, type Lock } from "kvorum";
import { startTestCluster, type TestCluster } from "kvorum/testing";
import { afterEach, beforeEach, expect, it } from "vitest";
import { campaign, leaderAddress } from "./recipes/leader.ts";
import { limitOf } from "./recipes/limits.ts";
import { save, writeInvoices } from "./recipes/lock.ts";
import { upload, work } from "./recipes/queue.ts";
import { follow, register } from "./recipes/services.ts";
import { Sessions } from "./recipes/sessions.ts";
import { openFeatures, rollOut } from "./recipes/settings.ts";
import { transfer } from "./recipes/transfer.ts";
import { setEmail } from "./recipes/unique-index.ts";

let cluster: TestCluster;

beforeEach(async () => {
  cluster = await startTestCluster();
});

afterEach(async () => {
  await cluster.check();
  await cluster[Symbol.asyncDispose]();
});

/** Advances the cluster's clock until the condition holds. */
async function until(look: () => boolean | Promise<boolean>): Promise<void> {
  for (let steps = 0; !(await look()); steps++) {
    if (steps === 1200) throw new Error(`not within two minutes of the cluster's clock: ${look}`);
    await cluster.advance("100ms");
  }
}

/** Kills all nodes, for longer than the client's timeout and the TTLs of the recipes' locks and leases. */
async function outage(): Promise<void> {
  for (const node of cluster.nodes) await node.kill();
  for (let second = 0; second < 40; second += 5) await cluster.advance("5s");
  for (const node of cluster.nodes) await node.start();
}

/** Stores a value that the default codec rejects, as the restore of a backup can. */
async function putInvalid(key: string): Promise<void> {
  const headers = { "content-type": "application/json", "kvorum-copy": "1" };
  const request = { method: "PUT", headers, body: "{" };
  const { status } = await cluster.fetch(
    `${cluster.nodes[0]?.url}/v1/kv/${encodeURIComponent(key)}`,
    request,
  );
  expect(status).toBe(200);
}

const unexpected = (error: unknown): never => {
  throw error;
};

it("lock: a holder that has lost it unknowingly cannot write", async () => {
  const kv = cluster.client();
  await using stopped = await kv.lock("{invoices}lock", { ttl: "10s" });
  await kv.delete("{invoices}lock");
  await Promise.all([writeInvoices(kv, ["01", "02"]), writeInvoices(cluster.client(), ["03"])]);
  await expect(save(kv, "04", stopped)).rejects.toMatchObject({ code: "conflict" });
  const written = await kv.getMany(["{invoices}01", "{invoices}02", "{invoices}03", "{invoices}04"]);
  expect(written.map((entry) => entry !== null)).toEqual([true, true, true, false]);
});

it("leader: another process takes over when the leader loses the lock, also in an outage", async () => {
  const kv = cluster.client();
  const end = new AbortController();
  const led: string[] = [];
  const takingPart = ["a:1", "b:1"].map((address) =>
    campaign(
      cluster.client(),
      address,
      async (stop) => {
        led.push(address);
        await new Promise((_, reject) => stop.addEventListener("abort", () => reject(stop.reason)));
      },
      end.signal,
    ),
  );
  await until(() => led.length === 1);
  expect(await leaderAddress(kv)).toBe(led[0]);
  await kv.delete("leader");
  await until(() => led.length === 2);
  expect(await leaderAddress(kv)).toBe(led[1]);
  await outage();
  await until(() => led.length === 3);
  expect(await leaderAddress(kv)).toBe(led[2]);
  end.abort();
  await Promise.all(takingPart);
});

it("leader: campaigns again after a guard has found the loss, but not after another conflict", async () => {
  const kv = cluster.client();
  const other = new KvorumError("conflict", "another conflict");
  let terms = 0;
  const lead = async (_: AbortSignal, lock: Lock) => {
    if (++terms === 2) throw other;
    await kv.delete("leader");
    await save(kv, "01", lock);
  };
  await expect(campaign(kv, "a:1", lead, new AbortController().signal)).rejects.toBe(other);
  expect([terms, await kv.get("{invoices}01")]).toEqual([2, null]);
});

it("settings: every process sees the current values", async () => {
  const kv = cluster.client();
  using features = await openFeatures(kv, unexpected);
  await Promise.all([rollOut(kv, "dark", 0.1), rollOut(kv, "light", 0.5)]);
  await until(() => features.size === 2);
  expect(features.get("dark")?.value).toEqual({ isOn: true, share: 0.1 });
  await expect(rollOut(kv, "dark", 7)).rejects.toSatisfy((error) => KvorumError.is(error, "invalid_value"));
});

it("settings: an invalid value is reported, and stops no update", async () => {
  const kv = cluster.client();
  const reported: unknown[] = [];
  await putInvalid("features/broken");
  using features = await openFeatures(kv, (error) => reported.push(error));
  await kv.put("features/dark", { isOn: "yes" });
  await rollOut(kv, "light", 0.5);
  await until(() => features.has("light") && reported.length === 2);
  expect(reported).toMatchObject([{ key: "broken" }, { key: "dark" }]);
  await kv.put("features/dark", { isOn: true });
  await until(() => features.has("dark"));
});

it("settings: the end of the updates is reported, unless the map was closed", async () => {
  const kv = cluster.client();
  await kv.admin.createKeyspace({ name: "app", shards: 1 });
  const reported: unknown[] = [];
  const open = () => openFeatures(kv.keyspace("app"), (error) => reported.push(error));
  (await open()).close();
  const features = await open();
  await kv.admin.removeKeyspace("app");
  await until(() => features.lost.aborted);
  expect(reported.filter((error) => KvorumError.is(error))).toMatchObject([{ code: "no_such_keyspace" }]);
});

it("settings: an outage is reported, and the last values stay", async () => {
  const kv = cluster.client();
  const reported: unknown[] = [];
  await rollOut(kv, "dark", 0.1);
  using features = await openFeatures(kv, (error) => reported.push(error));
  for (const node of cluster.nodes) await node.kill();
  await until(() => reported.length > 0);
  expect([`${reported}`, features.has("dark")]).toEqual(["Error: the features may be outdated", true]);
  for (const node of cluster.nodes) await node.start();
  await until(() => features.status === "connected");
});

it("services: an instance is listed again after an outage, also beside an invalid entry", async () => {
  const kv = cluster.client();
  using list = await follow(kv, "api");
  await putInvalid("services/api/broken");
  const stop = new AbortController();
  const running = register(kv, "api", "10.0.0.1:80", stop.signal);
  await until(() => list.size === 1);
  const first = list.get("10.0.0.1:80")?.lease;
  await outage();
  await until(() => ![first, undefined].includes(list.get("10.0.0.1:80")?.lease));
  expect([...list.keys()]).toEqual(["10.0.0.1:80"]);
  stop.abort();
  await running;
});

it("services: an instance stays listed beyond its TTL, registers again after a loss, and leaves when it stops", async () => {
  const kv = cluster.client();
  using list = await follow(kv, "api");
  const stop = new AbortController();
  const running = register(kv, "api", "10.0.0.1:80", stop.signal);
  const leaseOf = async (): Promise<string | undefined> => (await kv.get("addresses/10.0.0.1:80"))?.lease;
  await until(async () => (await leaseOf()) !== undefined);
  const first = await leaseOf();
  // In steps, because a long advance pauses the nodes and the renewals.
  for (let second = 0; second < 20; second += 5) await cluster.advance("5s");
  expect([[...list.keys()], await leaseOf()]).toEqual([["10.0.0.1:80"], first]);
  await cluster.fetch(`${cluster.nodes[0]?.url}/v1/leases/${first}`, { method: "DELETE" });
  await until(async () => ![first, undefined].includes(await leaseOf()));
  stop.abort();
  await running;
  await until(() => list.size === 0);
  expect(await leaseOf()).toBeUndefined();
});

it("limits: a request above the limit gets the time at which to retry", async () => {
  const kv = cluster.client();
  expect(await Promise.all([limitOf(kv, "ada", 2), limitOf(kv, "ada", 2)])).toEqual([undefined, undefined]);
  expect(await limitOf(kv, "ada", 2)).toBeInstanceOf(Date);
  await cluster.advance("1m");
  expect(await limitOf(kv, "ada", 2)).toBeUndefined();
});

it("sessions: expire 30 minutes after their last use", async () => {
  const sessions = new Sessions(cluster.client());
  const id = await sessions.begin("ada");
  for (let i = 0; i < 3; i++) {
    await cluster.advance("20m");
    expect(await sessions.use(id)).toEqual({ user: "ada", basket: [] });
  }
  await cluster.advance("31m");
  expect(await sessions.use(id)).toBeUndefined();
});

it("queue: each upload is summarised and counted once, also after a failed attempt", async () => {
  const kv = cluster.client();
  const ran: string[] = [];
  const stop = new AbortController();
  const summarise = (content: string): Promise<string> =>
    ran.push(content) === 1 ? Promise.reject(new Error("busy")) : Promise.resolve(content.slice(0, 2));
  const working = work(cluster.client(), summarise, stop.signal);
  await upload(kv, "a", "first");
  await until(async () => (await kv.get("summaries/a")) !== null);
  await upload(kv, "b", "second");
  await until(async () => (await kv.get("summaries/b")) !== null);
  stop.abort();
  await working;
  expect(ran).toEqual(["first", "first", "second"]);
  const stored = await kv.getMany(["summaries/a", "summaries/b", "summarised"]);
  expect(stored.map((entry) => entry?.value)).toEqual(["fi", "se", "2"]);
});

it("transfer: a negative amount takes nothing from the receiver", async () => {
  const kv = cluster.client();
  await expect(transfer(kv, "eve", "ada", -40)).rejects.toThrow("must be positive");
  expect(await kv.getMany(["accounts/eve", "accounts/ada"])).toEqual([null, null]);
});

it("limits, sessions: an invalid value fails the call, and is not taken for a permission", async () => {
  const kv = cluster.client();
  await Promise.all([putInvalid("limits/ada"), putInvalid("sessions/1")]);
  await expect(limitOf(kv, "ada", 2)).rejects.toMatchObject({ code: "not_a_number" });
  await expect(new Sessions(kv).use("1")).rejects.toMatchObject({ code: "invalid_value" });
});

it("watch: throws the reason of its signal", async () => {
  const stop = new AbortController();
  const reading = async () => {
    for await (const _ of cluster.client().watch({ prefix: "a" }, { signal: stop.signal }))
      stop.abort("enough");
  };
  await expect(reading()).rejects.toBe("enough");
});

it("transfer: concurrent transfers never overdraw an account", async () => {
  const kv = cluster.client();
  await kv.increment("accounts/ada", 100);
  const results = await Promise.allSettled(
    ["b", "c", "d"].map((to) => transfer(cluster.client(), "ada", to, 40)),
  );
  expect(results.map(({ status }) => status).sort()).toEqual(["fulfilled", "fulfilled", "rejected"]);
  const accounts = await kv.getMany(["accounts/ada", "accounts/b", "accounts/c", "accounts/d"]);
  expect(accounts.flatMap((entry) => (entry === null ? [] : `${entry.value}`)).sort()).toEqual([
    "20",
    "40",
    "40",
  ]);
});

it("unique index: one of two users gets an address, and changing it frees it", async () => {
  const kv = cluster.client();
  const won = await Promise.all(["ada", "bob"].map((user) => setEmail(cluster.client(), user, "a@x")));
  expect(won.toSorted()).toEqual([false, true]);
  expect(await setEmail(kv, won[0] ? "ada" : "bob", "b@x")).toBe(true);
  expect(await setEmail(kv, "eve", "B@x")).toBe(false);
  expect(await setEmail(kv, "eve", "a@x")).toBe(true);
});
