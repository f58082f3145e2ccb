/** What scripted servers can show. `sim/kit/client-collections.test.ts` has the tests against a cluster. */
import { expect, it, vi } from "vitest";
import { unavailableShardOf } from "../base/errors.ts";
import type { Call } from "../base/types.ts";
import { callerFor } from "../client-options.ts";
import { ClientFixture } from "../testing/fixture.ts";
import { outsideTransaction } from "../transactions/outside-writes.ts";
import { admit } from "./admission.ts";
import type { UniqueIndex } from "./types.ts";

const definition = [{ name: "n", unique: true, generation: 1, state: "ready" }];

it.each<[string, (index: UniqueIndex<unknown, number>, options: Call) => Promise<unknown>]>([
  ["get", (index, options) => index.get(1, options)],
  ["count", (index, options) => index.count({}, options)],
  ["scan", (index, options) => index.scan({}, options).toArray()],
])("the requests of an index's %s share its timeout", async (_name, read) => {
  const fixture = new ClientFixture({ urls: "http://n1", retry: false, batching: false });
  fixture.answer = ({ what }) => ({
    afterMs: 400,
    headers: { "content-type": "application/json", etag: '"1"' },
    body: what.endsWith("definition") ? definition : { items: [], count: 0, cursor: null },
  });
  const index = fixture.kv.collection("c", { indexes: { n: { by: () => 1, unique: true } } }).index("n");
  expect(await fixture.settle(read(index, { timeout: "1s" }))).toMatchObject({ code: "timeout" });
  expect([fixture.received.length, fixture.nowMs]).toEqual([3, 1_000]);
});

it.each([
  ["options.index is unknown", { index: {} }],
  ["options.indexes.n.uniq is unknown", { indexes: { n: { by: () => 1, uniq: true } } }],
  ["options.indexes.n must be an object", { indexes: { n: () => 1 } }],
  ["a name in collection: options.indexes must be text", { indexes: { "": { by: () => 1 } } }],
])("R66: a misspelt declaration is rejected: %s", (message, options) => {
  expect(() => new ClientFixture().kv.collection("c", options as never)).toThrow(message);
});

it("R66: an undeclared index, a TTL and a client in the place of a transaction are rejected", async () => {
  const { kv, received } = new ClientFixture();
  const collection = kv.collection("c");
  expect(() => collection.index("constructor")).toThrow("c.index: name must be a declared index");
  expect(() => collection.in(kv as never)).toThrow("tx must be");
  await expect(collection.put("k", 1, { ttl: "1s" } as never)).rejects.toThrow("options.ttl");
  await expect(collection.getMany(null as never)).rejects.toThrow("keys must be an array");
  expect(received).toEqual([]);
});

/** Starts deletes whose reads take `afterMs` and find nothing. */
function deleteAll(count: number, afterMs: number, options?: (i: number) => Call) {
  const fixture = new ClientFixture({ urls: "http://n1", retry: false, batching: false, timeout: "1s" });
  fixture.answer = ({ what }) =>
    what.includes("/txn")
      ? { body: { succeeded: true, results: [] } }
      : { afterMs, status: 404, headers: { "kvorum-code": "not_found" }, body: { code: "not_found" } };
  const codes = Array.from({ length: count }, (_, i) =>
    fixture.kv
      .collection("c")
      .delete(`k${i}`, options?.(i))
      .then(
        () => "ok",
        (error) => error.code ?? error,
      ),
  );
  return { fixture, codes: fixture.settle(Promise.all(codes)) };
}

it("a burst of writes runs 128 at a time, and may take longer than the timeout", async () => {
  const signal = AbortSignal.abort("aborted");
  const { fixture, codes } = deleteAll(2 * 128 + 1, 600, (i) => (i === 130 ? { signal } : {}));
  expect(await codes).toEqual([...Array(130).fill("ok"), "aborted", ...Array(126).fill("ok")]);
  expect(fixture.nowMs).toBe(2 * 600);
});

it("a burst of writes fails within twice the timeout if the cluster does not respond", async () => {
  const { fixture, codes } = deleteAll(2 * 128 + 1, 60_000);
  expect(await codes).toEqual(Array(2 * 128 + 1).fill("timeout"));
  expect(fixture.nowMs).toBeLessThanOrEqual(2_000);
});

it("a write inside the function of another does not wait for a turn that the other holds", async () => {
  const fixture = new ClientFixture({ urls: "http://n1", retry: false, batching: false });
  fixture.answer = ({ what }) =>
    what.includes("/txn")
      ? { body: { succeeded: true, results: [] } }
      : { status: 404, headers: { "kvorum-code": "not_found" }, body: { code: "not_found" } };
  const [users, drafts] = [fixture.kv.collection("users"), fixture.kv.collection("drafts")];
  const updates = Array.from({ length: 128 }, (_, i) =>
    users.update(`k${i}`, () => outsideTransaction(() => drafts.delete(`k${i}`)).then(() => null)),
  );
  expect(await fixture.settle(Promise.all(updates))).toEqual(Array(128).fill(null));
  expect(fixture.nowMs).toBe(0);
});

it("R24: a write beyond the limit of waiting writes does not run, and takes no permit", async () => {
  const caller = callerFor({ seams: { after: () => () => {} } });
  const own = { caller, name: "c" };
  let runs = 0;
  const burst = () => Array.from({ length: 128 + 3 }, () => admit(own, async () => ++runs, {}, 2));
  for (const round of [1, 2]) {
    const rejected = (await Promise.allSettled(burst())).filter(({ status }) => status === "rejected");
    expect(rejected).toMatchObject([{ reason: { code: "too_busy", outcome: "not_applied" } }]);
    expect(runs).toBe(round * 130);
  }
});

it.each(["put", "delete"])(
  "R111: a %s that waits for an unavailable shard leaves its permit to others, within a limit",
  { tags: ["slow"] },
  async (method) => {
    const fixture = new ClientFixture({ urls: "http://n1", batching: false, timeout: "10s" });
    const outage = { code: "unavailable", retryable: true, retry_after_ms: 3_000, unavailable_shard: 7 };
    fixture.answer = ({ what }) => {
      if (what.includes("dead")) return { status: 503, body: outage };
      if (what.includes("/txn")) return { body: { succeeded: true, results: [] } };
      return { status: 404, headers: { "kvorum-code": "not_found" }, body: { code: "not_found" } };
    };
    const endOf = (write: Promise<unknown>) =>
      write
        .then(
          () => "ok",
          (error) => `shard ${unavailableShardOf(error)}`,
        )
        .then((result) => `${result} ${fixture.nowMs === 0 ? "at once" : "later"}`);
    const dead = fixture.kv.collection("dead");
    const ends = Array.from({ length: 1_024 + 1 }, (_, i) =>
      endOf(method === "put" ? dead.put(`k${i}`, 1) : dead.delete(`k${i}`)),
    );
    await new Promise((resolve) => setImmediate(resolve));
    ends.push(endOf(fixture.kv.collection("healthy").delete("k")));
    await vi.waitFor(() => expect(fixture.trail.some((sent) => sent.includes("healthy"))).toBe(true), 60_000);
    expect(await fixture.settle(Promise.all(ends))).toEqual([
      ...Array(1_024).fill("shard 7 later"),
      "shard 7 at once",
      "ok at once",
    ]);
  },
);
