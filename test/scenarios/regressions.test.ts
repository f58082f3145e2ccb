import { describe, expect, it } from "vitest";
import { describeFailure, type Plan, productAssembly, runSeed } from "#sim";
import { calmPlan, every, seedsUpTo } from "./calm.ts";

/**
 * A bug that the simulator found, as a fixed fault schedule that runs with a few seeds. Scenarios are never
 * removed.
 */
interface Scenario {
  readonly name: string;
  readonly plan: Plan;
  readonly seeds: number;
  /** `npm test` runs the scenario. The others are slow tests. */
  readonly isQuick?: true;
}

const scenarios: readonly Scenario[] = [
  {
    name: "stateless routers that start before the cluster are admitted by nodes that know its members",
    plan: calmPlan({ statelessRouters: 3, faultMs: 500 }),
    seeds: 3,
    isQuick: true,
  },
  {
    name: "a node that restarts without a placement replica finds the others",
    plan: calmPlan({
      nodes: 5,
      replicas: 1,
      faultMs: 3000,
      faults: every(500, 2500, (atMs, i) => ({ kind: "crash", atMs, forMs: 200, target: { node: i } })),
    }),
    seeds: 2,
  },
  {
    name: "a router whose only known placement leader is permanently lost contacts other nodes",
    plan: calmPlan({
      nodes: 5,
      statelessRouters: 3,
      faultMs: 3000,
      faults: [{ kind: "wipe", atMs: 10, forMs: 1000, node: 0, damaged: false }],
    }),
    seeds: 2,
  },
  {
    name: "a start on a failed disk during a snapshot install stops, and a later start resumes the install (R4, R8)",
    plan: calmPlan({
      limits: { ...calmPlan().limits, compactLogBytes: 2000, compactCapBytes: 2500, sliceRows: 3 },
      valueBytesMax: 1000,
      thinkMsMax: 2,
      faults: [
        ...every(700, 3500, (atMs, i) => ({ kind: "isolate", atMs, forMs: 450, target: { node: i % 3 } })),
        ...every(700, 3500, (atMs, i) => ({
          kind: "failingDisk",
          atMs: atMs + 455,
          forMs: 150,
          target: { node: i % 3 },
          fails: "writes",
        })),
      ],
    }),
    seeds: 2,
  },
  {
    name: "a node that was replaced while it was down finds out, and drops the replicas that it no longer owns (R34)",
    plan: calmPlan({
      nodes: 5,
      downAfterMs: 1000,
      faultMs: 5000,
      faults: [
        { kind: "crash", atMs: 100, forMs: 4500, target: { leaderOf: 0 } },
        { kind: "crash", atMs: 200, forMs: 4500, target: { leaderOf: 1 } },
      ],
    }),
    seeds: 2,
  },
  {
    name: "repeated power losses of all nodes lose no acknowledged write (R2)",
    plan: calmPlan({
      syncMsMax: 4,
      faults: every(600, 3500, (atMs) => ({
        kind: "powerLoss",
        atMs,
        forMs: 100,
        target: { node: 0 },
        all: true,
        keep: "none",
      })),
    }),
    seeds: 2,
  },
  {
    name: "no read is stale while leaders quiesce and wake (R17)",
    plan: calmPlan({
      keys: 1,
      thinkMsMax: 2,
      faults: every(500, 3500, (atMs, i) => ({
        kind: "pause",
        atMs,
        forMs: 400,
        target: { leaderOf: 1 + (i % 2) },
      })),
    }),
    seeds: 2,
  },
  {
    name: "when NATS restarts under load, every call finishes with a truthful outcome (R21, R24)",
    plan: calmPlan({ faults: every(400, 3500, (atMs) => ({ kind: "natsRestart", atMs, forMs: 60 })) }),
    seeds: 2,
  },
  {
    name: "a burst of responses to one node waits for its congestion window (R28)",
    plan: calmPlan({
      statelessRouters: 2,
      replicas: 1,
      shards: 6,
      keys: 60,
      valueBytesMax: 20_000,
      thinkMsMax: 2,
      mix: { ...calmPlan().mix, put: 9, delete: 0 },
      faultMs: 2000,
      limits: { ...calmPlan().limits, windowBytes: 64 * 1024 },
    }),
    seeds: 2,
  },
  {
    name: "a single-replica shard moves during a power loss: the old replica stays until its removal is durable (R10)",
    plan: calmPlan({
      nodes: 4,
      replicas: 1,
      shards: 3,
      clients: 1,
      thinkMsMax: 100,
      faults: [
        ...every(120, 3500, (atMs, i) => ({ kind: "move", atMs, forMs: 1, shard: i, to: (i * 5 + 1) % 4 })),
        ...every(500, 3500, (atMs) => ({
          kind: "powerLoss",
          atMs: atMs + 230,
          forMs: 60,
          target: { node: 0 },
          all: true,
          keep: "none",
        })),
      ],
    }),
    seeds: 3,
    isQuick: true,
  },
  {
    name: "shards split and move while nodes crash",
    plan: calmPlan({
      nodes: 5,
      keys: 24,
      shards: 1,
      faults: [
        ...every(400, 3500, (atMs, i) => ({ kind: "split", atMs, forMs: 1, shard: i, ways: 2 })),
        ...every(300, 3500, (atMs, i) => ({ kind: "move", atMs, forMs: 1, shard: i, to: i % 5 })),
        ...every(900, 3500, (atMs, i) => ({
          kind: "powerLoss",
          atMs,
          forMs: 200,
          target: { leaderOf: 1 + i },
          all: false,
          keep: "random",
        })),
      ],
    }),
    seeds: 3,
  },
  {
    name: "a split's child elects a leader with the vote of a node that passed the split by a snapshot (R5)",
    plan: calmPlan({
      shards: 1,
      limits: { ...calmPlan().limits, compactLogBytes: 2000, compactCapBytes: 2500 },
      thinkMsMax: 2,
      faults: [
        { kind: "split", atMs: 100, forMs: 1, shard: 0, ways: 2 },
        { kind: "isolate", atMs: 120, forMs: 1580, target: { node: 1 } },
        { kind: "wipe", atMs: 1600, forMs: 500, node: 0, damaged: false },
      ],
    }),
    seeds: 3,
  },
];

describe.each(scenarios)("$name", ({ plan, seeds, isQuick }) => {
  it.each(seedsUpTo(seeds))("seed %i", isQuick ? {} : { tags: ["slow"] }, (seed) => {
    const result = runSeed(seed, { assembly: productAssembly, adjust: () => ({ ...plan, seed }) });
    expect(result.violation === undefined ? "" : describeFailure(result)).toBe("");
    expect(result.certain).toBeGreaterThan(20);
  });
});

it("R1: copies of two nodes never run together, because neither could reject the other", {
  tags: ["slow"],
}, () => {
  const copy = { kind: "diskRolledBack", atMs: 100, forMs: 300, restarts: false, isolatedMs: 0 } as const;
  const plan = calmPlan({ faultMs: 3000, faults: [0, 1].map((node) => ({ ...copy, target: { node } })) });
  const { violation, timeline } = runSeed(1, { assembly: productAssembly, adjust: () => plan });
  expect(violation).toBeUndefined();
  const steps = timeline.flatMap((line) => /\d n\d-(copy\d (?:starts|exits))/.exec(line)?.[1] ?? []);
  expect(steps).toEqual(["copy1 starts", "copy1 exits", "copy2 starts", "copy2 exits"]);
});
