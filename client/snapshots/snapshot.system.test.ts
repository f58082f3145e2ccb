// @module-tag slow
import { setImmediate } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, it } from "vitest";
import { Kvorum } from "../kvorum.ts";
import { ClientFixture } from "../testing/fixture.ts";

setFlagsFromString("--expose-gc");
const collectGarbage: () => void = runInNewContext("gc");

function fixture(): ClientFixture {
  const f = new ClientFixture();
  f.answer = () => ({ body: { id: "s1", items: [], cursor: "more" } });
  return f;
}

/** @returns the number of renewals in the next 2.5 s, after a garbage collection */
async function renewalsIn(f: ClientFixture): Promise<number> {
  await setImmediate();
  collectGarbage();
  f.received.length = 0;
  await f.settle(new Promise<void>((resolve) => f.after(2_500, resolve)));
  return f.trail.filter((request) => request.endsWith("/renew")).length;
}

const ttl = "3s";

it("R71: a dropped snapshot is not renewed", async () => {
  const f = fixture();
  await f.kv.snapshot({ ttl }).then(() => {});
  expect(await renewalsIn(f)).toBe(0);
  expect(f.timersAtMs).toEqual([]);
});

it.each<[string, (kv: Kvorum) => Promise<unknown>]>([
  ["the snapshot", (kv) => kv.snapshot({ ttl })],
  ["only its close", async (kv) => (await kv.snapshot({ ttl })).close],
  ["only a view", async (kv) => (await kv.snapshot({ ttl })).keyspace("other").at("a/")],
  [
    "only a scan that it has begun",
    async (kv) => {
      const pages = (await kv.snapshot({ ttl })).scan({}).pages()[Symbol.asyncIterator]();
      await pages.next();
      return pages;
    },
  ],
])("an idle snapshot is renewed while the program keeps %s", async (_, keep) => {
  const f = fixture();
  const kept = await keep(f.kv);
  for (let i = 0; i < 3; i++) expect(await renewalsIn(f)).toBeGreaterThan(1);
  expect(kept).toBeDefined();
});

it("a snapshot of which only the id is kept is renewed while the client reads by it", async () => {
  const f = fixture();
  const snapshot = await f.kv.snapshot({ ttl }).then(({ id }) => id);
  for (let i = 0; i < 3; i++) {
    await f.kv.get("a", { consistency: { snapshot } });
    expect(await renewalsIn(f)).toBeGreaterThan(1);
  }
  await renewalsIn(f);
  expect(await renewalsIn(f)).toBe(0);
});

it("an open snapshot does not keep the process alive, but a lease does", async () => {
  const kv = new Kvorum({ url: "http://n1", fetch: () => Promise.resolve(new Response('{"id":"s1"}')) });
  const timers = (): number => process.getActiveResourcesInfo().filter((kind) => kind === "Timeout").length;
  // Microtasks only, so that no timer of the test runner starts or ends meanwhile.
  const timersAfter = async <T>(open: () => Promise<T>): Promise<[T, number]> => {
    const before = timers();
    const handle = await open();
    for (let i = 0; i < 20; i++) await Promise.resolve();
    return [handle, timers() - before];
  };
  await kv.get("a");
  const [snapshot, ofSnapshot] = await timersAfter(() => kv.snapshot());
  const [lease, ofLease] = await timersAfter(() => kv.lease({ ttl: "1m" }));
  expect([ofSnapshot, ofLease]).toEqual([0, 1]);
  await Promise.all([snapshot.close(), lease.revoke()]);
});
