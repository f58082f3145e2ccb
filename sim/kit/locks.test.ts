// @module-tag slow
import { expect, it } from "vitest";
import { KvorumError, type Lock } from "#client";
import { startTestCluster } from "./mod.ts";

const turnsWanted = 12;

it.each([2, 3].slice(0, Number(process.env["SEEDS"] ?? 1)))(
  "a lock has one holder at most, whatever happens to nodes and clocks: seed %i",
  async (seed) => {
    await using cluster = await startTestCluster({ seed, shards: 4 });
    // Each clock is close enough to the third for its node to lead.
    cluster.nodes[0]?.skewClock(450);
    cluster.nodes[1]?.skewClock(-450);
    let holder: Lock | undefined;
    let turns = 0;
    let lost = 0;

    /** Uses a single node, so that the lock cannot be renewed when that node dies. */
    async function contend(url: string): Promise<void> {
      const kv = cluster.client({ urls: url, timeout: "3s" });
      while (turns < turnsWanted) {
        try {
          await using lock = await kv.lock("lock", { ttl: "3s", wait: "1m" });
          expect(holder === undefined || holder.lost.aborted, "the last one knows that it has lost it").toBe(
            true,
          );
          expect(lock.fence).toBeGreaterThan(holder?.fence ?? 0);
          holder = lock;
          turns += 1;
          if (turns % 2 === 0) continue;
          const victim = cluster.nodes.find((node) => node.url === url);
          await victim?.kill();
          await cluster.advance("3s");
          expect(lock.lost.aborted).toBe(true);
          lost += 1;
          await victim?.start();
        } catch (error) {
          if (!KvorumError.is(error)) throw error;
        }
      }
    }
    await Promise.all(cluster.nodes.map(({ url }) => contend(url)));
    expect(lost).toBeGreaterThan(2);
    await cluster.check();
  },
);

// A host that resumes from suspension steps its wall clock, and its monotonic clock has stood still.
it.each([
  { stepMs: 9_000, lostOf9: 0 },
  { stepMs: 14_500, lostOf9: 3 },
])(
  "R26: if all wall clocks step by $stepMs ms, only overdue leases that are not renewed within 3 s end",
  async ({ stepMs, lostOf9 }) => {
    await using cluster = await startTestCluster({ seed: 1, partition: "range" });
    const kv = cluster.client();
    // Their renewals are spread evenly over the period of 5 s.
    const leases = [];
    for (let i = 0; i < 10; i++) {
      leases.push(await kv.lease({ ttl: "15s" }));
      await cluster.advance(i < 9 ? "480ms" : "250ms");
    }
    for (const node of cluster.nodes) node.skewClock(stepMs);
    for (let second = 0; second < 20; second++) await cluster.advance("1s");
    const codes = leases.map(({ lost }) => lost.reason?.code);
    // The seventh renewal comes after 3.3 s, and the leader needs up to two polls beyond the 3 s.
    expect(codes.toSpliced(6, 1)).toEqual([
      ...Array(9 - lostOf9).fill(undefined),
      ...Array(lostOf9).fill("no_such_lease"),
    ]);
  },
);
