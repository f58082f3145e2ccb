/** A request that workerd cancels looks like one whose responses and timers never come. */
import { afterEach, beforeEach, expect, it, vi } from "vitest";
import { Kvorum } from "../kvorum.ts";
import { ServerClock } from "../queues/jobs/clock.ts";
import { WriteSession } from "../requests/session.ts";
import { ClientFixture, problem } from "../testing/fixture.ts";

beforeEach(() => void vi.stubGlobal("WebSocketPair", class {}));
afterEach(() => void vi.unstubAllGlobals());

const nextRequest = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));
const keys = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${i}`);

it("opening a client and its handles uses no randomness, clock, timer or network", () => {
  const used = vi.fn();
  const seams = { hex: used, nowMs: used, wallMs: used, after: used, soon: used, fetch: used };
  const kv = new Kvorum({ urls: "n1,n2", seams }).keyspace("other");
  kv.at("prefix/").watch({});
  kv.collection("users", { indexes: { all: { by: () => 1 } } }).index("all");
  kv.queue("mails");
  expect(kv.admin).toBeDefined();
  expect(used).not.toHaveBeenCalled();
});

it("the calls of a request share one HTTP request, which waits for no timer and no other request", async () => {
  const fetch = vi.fn(() => new Promise<never>(() => {}));
  const kv = new Kvorum({ url: "n1", fetch, seams: { after: () => () => {}, soon: () => {} } });
  for (let requests = 1; requests <= 12; requests++) {
    for (const key of keys(5)) void kv.get(key);
    await nextRequest();
    expect(fetch).toHaveBeenCalledTimes(requests);
  }
});

it.each<[string, (kv: Kvorum) => () => unknown]>([
  ["routes", (kv) => () => kv.deleteMany(keys(60))],
  ["reading of the time", (kv) => () => kv.queue("mails").add("")],
  ["permits", (kv) => () => keys(128).map((key) => kv.collection("users").delete(key))],
  [
    "definition of a collection",
    (kv) => {
      const users = kv.collection("users");
      return () => users.put("ada", 1);
    },
  ],
])("a request does not wait for the %s of a cancelled one", async (_, open) => {
  const fixture = new ClientFixture({ urls: "n1" });
  fixture.answer = () => "silence";
  const handle = open(fixture.kv);
  for (const _request of ["cancelled", "next"]) {
    handle();
    await nextRequest();
    expect(fixture.received.splice(0)).not.toEqual([]);
  }
});

it("a transaction does not queue behind that of a cancelled request", async () => {
  const fixture = new ClientFixture();
  fixture.answer = ({ what }) => (what.startsWith("GET") ? problem(404, "not_found") : "silence");
  for (const commits of [1, 2]) {
    void fixture.kv.transaction((tx) => tx.update("key", () => 1));
    await vi.waitFor(() =>
      expect(fixture.trail.filter((sent) => sent.endsWith("/txn"))).toHaveLength(commits),
    );
  }
});

it("R59: no session opens, whose watermark a cancelled write would hold back", () => {
  const session = new WriteSession(() => "id");
  for (let i = 0; i < 100; i++) session.onWrite(0);
  expect(session.begin(1_000)).toBe(0);
});

it("a reading of the time does not take over the timer of another request", async () => {
  const after = vi.fn(() => () => {});
  const clock = new ServerClock({ nowMs: () => 0, wallMs: () => 0, after });
  clock.at(60_000, () => {});
  await nextRequest();
  clock.note(new Date(5_000).toISOString(), 0, 0);
  expect(after).toHaveBeenCalledTimes(1);
});

it("a snapshot needs no WeakRef", async () => {
  const fixture = new ClientFixture();
  fixture.answer = () => ({ body: { id: "s1" } });
  vi.stubGlobal("WeakRef", undefined);
  expect(await fixture.kv.snapshot()).toMatchObject({ id: "s1" });
});
