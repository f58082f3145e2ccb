/**
 * R141: the nodes of a release that is too old get this build under load, one by one or all at once. The last
 * one is down for a while, so that nodes of this build lead every group behind the barrier.
 * @module
 */
import { Placement } from "#placement";
import {
  emptyTxn,
  placementGroup,
  previousClusterVersion,
  supportedClusterVersion,
  type TxnOp,
} from "#proto";
import { Host } from "#raft/host";
import type { ReadOutcome, TxnOutcome } from "#router/routing";
import { type Random, seededRandom } from "#runtime";
import { Violation } from "../checker/violation.ts";
import type { Fault } from "../faults/schedule.ts";
import { replacing, shadow } from "../mutants/mutant.ts";
import { type Plan, pick } from "../plan.ts";
import { basePlan, withFailovers } from "./plan.ts";
import type { Focus, FocusedRun } from "./run.ts";

const shards = 3;
const timeoutMs = 500;
/** Every transaction increments all of these, which lie in several shards. */
const counters = ["a", "b", "c", "d", "e", "f"].map((name) => Buffer.from(name));
/** Longer than a placement leader waits for routers, so that only the last node holds the version back. */
const absenceMs = 7_000;

export const barrier: Focus = {
  name: "barrier",
  plan,
  phases,
  mutants: [
    {
      name: "own-version-passes-barrier",
      about: "R141: a node takes the version of its build for that of the cluster",
      install: () => {
        const original = Object.getOwnPropertyDescriptor(Placement.prototype, "clusterVersion") ?? {};
        shadow(Placement.prototype, "clusterVersion", () => supportedClusterVersion);
        return () => void Object.defineProperty(Placement.prototype, "clusterVersion", original);
      },
    },
  ],
};

function plan(seed: number): Plan {
  const random = seededRandom(`barrier/${seed}`);
  const everyMs = pick(random, [0, 0, 300, 800]);
  const faults = [0, 1].map(
    (node): Fault => ({ kind: "upgrade", node, atMs: 600 + node * everyMs, forMs: 50 }),
  );
  const changes = { shards, statelessRouters: 0, initialVersion: previousClusterVersion - 1, faultMs: 2_500 };
  return withFailovers(basePlan(seed, { ...changes, faults }), shards, []);
}

async function phases(run: FocusedRun): Promise<void> {
  const restore = rejectEarlyProposals(run);
  try {
    await run.form();
    await upgradeUnderLoad(run);
  } finally {
    restore();
  }
}

/** Fails the run if a node of this build proposes in a shard while another node has the old one. */
function rejectEarlyProposals(run: FocusedRun): () => void {
  const { nodes } = run.cluster;
  return replacing(
    Host.prototype,
    "propose",
    (propose) =>
      function (this: Host, group, command, done) {
        const node = nodes.find(({ process }) => process?.host === this);
        const isUpgraded = node !== undefined && node.supports === undefined;
        if (isUpgraded && group !== placementGroup && nodes.some(({ supports }) => supports !== undefined))
          run.fail(violation(`${node.name} has proposed in shard ${group}`));
        propose.call(this, group, command, done);
      },
  );
}

async function upgradeUnderLoad(run: FocusedRun): Promise<void> {
  const { cluster } = run;
  const [, , last] = cluster.nodes;
  const totals = { acknowledged: 0, unknown: 0 };
  run.startClients("writer", 3, 20, async (random) => {
    const outcome = await increment(run, random);
    if (outcome?.kind === "applied") totals.acknowledged += 1;
    else if (outcome?.kind !== "failed" || outcome.outcome !== "not_applied") totals.unknown += 1;
    else if (outcome.detail.includes("stop all nodes")) run.count("writes rejected behind the barrier");
  });
  await run.injectFaults();
  cluster.heal();
  await run.advance(500);
  last?.kill({});
  await run.advance(absenceMs);
  for (const { name, process } of cluster.nodes) {
    if (process?.ready() === true) throw violation(`${name} is ready`);
    run.count("parts that were prepared at the barrier", process?.shards.lockStats.parts ?? 0);
  }
  if (last !== undefined) last.supports = undefined;
  await run.heal();

  const values = new Set<number>();
  for (const key of counters) values.add(await run.complete(`${key} is read`, 20_000, () => read(run, key)));
  const [value = 0] = values;
  if (values.size > 1 || value < totals.acknowledged || value > totals.acknowledged + totals.unknown)
    throw violation(`the counters are ${[...values]} after these transactions: ${JSON.stringify(totals)}`);
}

/** The key that expires gives every leader something to propose without a request. */
function increment(run: FocusedRun, random: Random): Promise<TxnOutcome | undefined> {
  const key = Buffer.from(`expiring-${random.below(20)}`);
  const expiring: TxnOp = {
    kind: "put",
    key,
    value: key,
    contentType: "",
    lifetime: { kind: "for", ms: 3_000 },
  };
  const increments = counters.map((counter): TxnOp => ({ kind: "increment", key: counter, by: 1 }));
  const intent = { keyspace: "default", txn: { ...emptyTxn, then: [...increments, expiring] }, timeoutMs };
  return run.send(run.pick(random, run.cluster.nodes), "increment", timeoutMs, ({ router }, done) =>
    router.execute(intent, done),
  );
}

async function read(run: FocusedRun, key: Buffer): Promise<number | undefined> {
  const intent = { keyspace: "default", key, consistency: "linearizable", timeoutMs } as const;
  const node = run.pick(run.world.random.fork("reader"), run.cluster.nodes);
  const outcome = await run.send<ReadOutcome>(node, "read", timeoutMs, ({ router }, done) =>
    router.read(intent, done),
  );
  if (outcome?.kind === "found") return Number(Buffer.from(outcome.stored.value));
  return outcome?.kind === "absent" ? 0 : undefined;
}

function violation(detail: string): Violation {
  return new Violation("the upgrade barrier (R141)", detail);
}
