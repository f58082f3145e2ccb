import { expect, it } from "vitest";
import type { Router } from "#router/routing";
import { add, bytes, get, of, TxnCluster } from "../testing/txn-cluster.ts";

const keys = Array.from({ length: 500 }, (_, i) => `k/${String(i).padStart(3, "0")}`);
const hotKeys = keys.filter((_, i) => i % 12 === 0).slice(0, 40);
const all = { start: bytes("k/"), end: bytes("k0") };
const common = { keyspace: "default", timeoutMs: 5_000 };

/** Each reader reports the number of keys that it has seen. */
type Reader = (router: Router, done: (keys: number | string) => void) => void;

const scan =
  (consistency: "linearizable" | "stale", reverse: boolean): Reader =>
  (router, done) =>
    router.scan(
      { ...common, range: all, consistency, reverse, keysOnly: false, limit: 1_000, maxBytes: 2 ** 20 },
      (page) => done(page.kind === "scanned" ? page.items.length : page.detail),
    );

const initialState: Reader = (router, done) => {
  const seen = new Set<string>();
  let close = (): void => {};
  router.watch(
    { ...common, ranges: [all], values: true, initial: true },
    {
      started: (watch) => {
        close = () => watch.close();
      },
      event: (event) => {
        if (event.kind === "change") seen.add(String(event.key));
        else if (event.ready) {
          close();
          done(seen.size);
        }
        return true;
      },
      ended: (_code, detail) => done(detail),
    },
  );
};

/** The transfers keep the total at 0. */
const transaction: Reader = (router, done) => {
  const read = [...hotKeys, ...keys.filter((key) => !hotKeys.includes(key)).slice(0, 60)];
  const program = { ...of(...read.map(get)), counts: [{ ...all, count: keys.length }] };
  router.execute({ ...common, program }, (outcome) => {
    const results = outcome.kind === "ran" && outcome.answer.kind === "done" ? outcome.answer.results : [];
    const values = results.map((one) =>
      one.kind === "found" ? Number(Buffer.from(one.stored.value)) : Number.NaN,
    );
    const total = values.reduce((sum, value) => sum + value, 0);
    done(total === 0 ? values.length : `a total of ${total}`);
  });
};

const backup: Reader = (router, done) =>
  router.dump({ ...common, start: Uint8Array.of(0, 0) }, (outcome) => done(outcome.kind));

const rangeDelete: Reader = (router, done) =>
  router.deleteRange({ ...common, range: all }, (outcome) =>
    done(
      outcome.kind === "range_deleted" && outcome.rest === undefined
        ? outcome.deleted
        : JSON.stringify(outcome),
    ),
  );

it("R68: every kind of reader finishes beside 60 writers of transactions over several shards", () => {
  const cluster = new TxnCluster("hash");
  cluster.execute(of(...keys.map((key) => add(key, 0))));
  const routers = [cluster.front, ...cluster.nodes.values()].map(({ router }) => router);
  const writes = { ran: 0, failed: 0 };
  const transfer = (router: Router): void => {
    const [from = "", to = "", third = ""] = [0, 1, 2].map(
      () => hotKeys[cluster.random.below(hotKeys.length)],
    );
    const steps = cluster.random.chance(0.5)
      ? [add(from, -1), add(to)]
      : [add(from, -2), add(to), add(third)];
    router.execute({ ...common, program: of(...steps) }, ({ kind }) => {
      writes[kind] += 1;
      transfer(router);
    });
  };
  for (const router of routers) for (let i = 0; i < 15; i++) transfer(router);
  cluster.clock.advance(20);
  const run = (through: readonly Router[], readers: Record<string, Reader>) =>
    through.map((router) => {
      const results: Record<string, number | string> = {};
      for (const [name, read] of Object.entries(readers))
        read(router, (result) => {
          results[name] = result;
        });
      return results;
    });
  const readers = {
    scan: scan("linearizable", false),
    staleScan: scan("stale", true),
    initialState,
    transaction,
    backup,
  };
  const results = run(routers.slice(0, 2), readers);
  const isComplete = (one: object): boolean => Object.keys(one).length === Object.keys(readers).length;
  cluster.until("all readers have finished", () => results.every(isComplete), 2_000);
  const expected = { scan: 500, staleScan: 500, initialState: 500, transaction: 100, backup: "opened" };
  expect(results).toEqual([expected, expected]);
  const [deleted = {}] = run([cluster.front.router], { rangeDelete });
  cluster.until("the range is deleted", () => "rangeDelete" in deleted, 2_000);
  expect(deleted).toEqual({ rangeDelete: 500 });
  expect(writes.failed).toBe(0);
  expect(writes.ran).toBeGreaterThan(60);
});
