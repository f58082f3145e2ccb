// @module-tag slow
import { expect, it } from "vitest";
import type { Router } from "#router/routing";
import { add, bytes, get, of, TxnCluster } from "../testing/txn-cluster.ts";

const keys = Array.from({ length: 120 }, (_, i) => `z/${100 + i}`);
const all = { start: bytes("z/"), end: bytes("z0") };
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
        else if (event.kind === "progress" && event.ready) {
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
  const txn = { ...of(get("a"), ...keys.map(get)), counts: [{ ...all, count: keys.length }] };
  router.execute({ ...common, txn }, (outcome) => {
    const results = outcome.kind === "applied" ? outcome.results : [];
    const values = results.map((one) =>
      one.kind === "found" ? Number(Buffer.from(one.stored.value)) : Number.NaN,
    );
    const total = values.reduce((sum, value) => sum + value, 0);
    done(total === 0 ? values.length : `a total of ${total}`);
  });
};

const backup: Reader = (router, done) =>
  router.dump({ ...common, start: all.start }, (outcome) => done(outcome.kind));

const rangeDelete: Reader = (router, done) =>
  router.deleteRange({ ...common, range: all }, (outcome) =>
    done(
      outcome.kind === "range_deleted" && outcome.rest === undefined
        ? outcome.deleted
        : JSON.stringify(outcome),
    ),
  );

it("R68: every kind of reader finishes while transactions keep some of its keys locked at all times", () => {
  const cluster = new TxnCluster();
  cluster.execute(of(...["a", ...keys].map((key) => add(key, 0))));
  const idle = Array.from({ length: 24 }, (_, batch) => keys.filter((_, i) => i % 24 === batch));
  const writes = { applied: 0, aborted: 0, failed: 0 };
  /** Closed-loop writers would release their locks together, so each step of the clock starts a transfer. */
  const step = (): void => {
    const batch = idle.shift();
    if (batch !== undefined)
      cluster.begin(of(add("a", -batch.length), ...batch.map((key) => add(key))), {}, ({ kind }) => {
        writes[kind] += 1;
        idle.push(batch);
      });
    cluster.clock.advance(0.5);
  };
  /** Runs the readers at once, and returns the results that arrive within 80 later transactions. */
  const run = (routers: readonly Router[], ...readers: Reader[]): unknown[] => {
    const results: unknown[] = [];
    const { applied } = writes;
    for (const router of routers) for (const read of readers) read(router, (result) => results.push(result));
    while (
      results.length < routers.length * readers.length &&
      writes.applied < applied + 80 &&
      writes.failed === 0
    )
      step();
    return results;
  };
  while (writes.applied + writes.failed < 5) step();
  const front = [cluster.front.router];
  const routers = [...front, ...[...cluster.nodes.values()].map(({ router }) => router)];
  expect(run(routers, scan("linearizable", false), scan("stale", true), initialState)).toEqual(
    Array(12).fill(120),
  );
  expect(run(routers, backup)).toEqual(Array(4).fill("opened"));
  // These run apart, because they pause the writers, which would let the others through.
  expect(run(front, transaction)).toEqual([121]);
  expect(run(front, rangeDelete)).toEqual([120]);
  expect(writes.failed).toBe(0);
});
