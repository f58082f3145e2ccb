/**
 * R9, R103: a follower catches up while the load continues. It has been down, has missed splits, or is slower
 * than the writers. The limits are scaled so that the writes during one snapshot exceed `compactCapBytes`.
 * @module
 */
import { emptyTxn, type GroupId, placementGroup } from "#proto";
import { Host, LogRetention, SnapshotDelays } from "#raft/host";
import type { TxnOutcome } from "#router/routing";
import { type Random, seededRandom } from "#runtime";
import { Violation } from "../checker/violation.ts";
import type { SimNode } from "../cluster/sim-node.ts";
import { calmPlan } from "../mutants/calm-plan.ts";
import { replacing, shadow } from "../mutants/mutant.ts";
import { type Plan, pickPartition } from "../plan.ts";
import { pickOne } from "../workload/choices.ts";
import { keyOf } from "../workload/router-calls.ts";
import type { Focus, FocusedRun } from "./run.ts";

const check = "a follower catches up";
const catchesUp = "the follower catches up under load";
const timeoutMs = 5_000;
const keys = 96;
const valueBytes = 2_000;
const limits = {
  compactLogBytes: 16 * valueBytes,
  compactCapBytes: 32 * valueBytes,
  retainedLogBytes: 1_024 * valueBytes,
  pacedLagBytes: 32 * valueBytes,
  pacedBytesPerSMin: valueBytes,
  // A snapshot takes at least three seconds.
  snapshotBytesPerS: (keys * valueBytes) / 3,
  snapshotChunkBytes: 2 * valueBytes,
  // The delay of a link then determines how many entries it carries.
  maxEntriesBytesPerMessage: valueBytes,
  maxInflightMessages: 2,
};
/** A follower that is this close to the commit index lacks only entries in flight. */
const lagEntriesMax = 6;

interface Fixture {
  readonly run: FocusedRun;
  readonly random: Random;
  readonly shard: GroupId;
  readonly follower: SimNode;
}

const cases = {
  "a restart": (fixture) => restart(fixture, async () => {}),
  "a restart and a new leader": (fixture) => restart(fixture, changeLeader),
  "a restart and a pause": (fixture) => restart(fixture, freeze),
  "missed splits": missSplits,
  "a slow link": (fixture) => outrun(fixture, async () => {}),
  "a slow link and a split": (fixture) => outrun(fixture, split),
  "a slow link and a new leader": (fixture) => outrun(fixture, changeLeader),
  "a slow link and a pause": (fixture) => outrun(fixture, freeze),
} satisfies Record<string, (fixture: Fixture) => Promise<void>>;

type Case = keyof typeof cases;
export const catchUpCases: readonly string[] = Object.keys(cases);

export const catchUp: Focus = {
  name: "catch-up",
  plan,
  phases: (run) => phases(run, catchUpCases[run.plan.seed % catchUpCases.length] as Case),
  mutants: [
    {
      name: "log-cut-after-a-snapshot",
      about: "R9: the entries that were written during a snapshot are compacted as soon as it is installed",
      runs: only("a restart"),
      install: () => replacing(LogRetention.prototype, "tick", () => () => {}),
    },
    {
      name: "only-the-leader-retains-the-log",
      about: "R9: a new leader lacks the entries that a lagging follower needs",
      runs: only("a restart and a new leader"),
      install: () =>
        replacing(
          LogRetention.prototype,
          "tick",
          (tick) =>
            function (this: LogRetention, nowMs) {
              shadow(this, "announcement", () => []);
              tick.call(this, nowMs);
            },
        ),
    },
    {
      name: "writers-outrun-a-follower",
      about: "R103: writes are not paced by the lag of a healthy follower",
      runs: only("a slow link"),
      stalls: catchesUp,
      node: ({ host }) => {
        host.writeLimit = () => undefined;
      },
    },
    {
      name: "snapshots-without-backoff",
      about: "R9: a rejected snapshot is sent again with the next heartbeat",
      // The backoff saves attempts only while the parent's snapshot takes long.
      runs: only("missed splits", { snapshotBytesPerS: limits.snapshotBytesPerS / 4 }),
      install: () => replacing(SnapshotDelays.prototype, "noteFailure", () => () => {}),
    },
  ],
};

function only(name: Case, changed: Partial<typeof limits> = {}): Pick<Focus, "plan" | "phases"> {
  return { plan: (seed) => plan(seed, changed), phases: (run) => phases(run, name) };
}

function plan(seed: number, changed: Partial<typeof limits> = {}): Plan {
  const calm = calmPlan(seed);
  const partition = pickPartition(seededRandom(`catch-up/${seed}`));
  return { ...calm, partition, limits: { ...calm.limits, ...limits, ...changed } };
}

async function phases(run: FocusedRun, name: Case): Promise<void> {
  const { cluster } = run;
  const random = run.world.random.fork("catch-up");
  await run.form();
  await run.complete("the settings change", 10_000, () =>
    run.wait<true>((done) => cluster.admin.configure({ rebalance_enabled: false }, () => done(true))),
  );
  await run.until("placement has its voters", 30_000, () => {
    const placement = cluster.admin.placement();
    return placement?.running === 0 && placement.own.replicas.length === 3
      ? undefined
      : "an operation is due";
  });
  const shard = cluster.shardOf("k0") ?? 0;
  const leaders = [cluster.leaderOf(shard), cluster.leaderOf(placementGroup)];
  const followers = cluster.nodes.filter((node) => !leaders.includes(node));
  const fixture = { run, random, shard, follower: pickOne(random, followers) };
  await run.complete("the keys are written", 10_000, async () => {
    for (let key = 0; key < keys; key++) await put(fixture, random, key);
    return true;
  });
  await untilCaughtUp(fixture, snapshotsOf(fixture));
  run.note(`${fixture.follower.name} meets ${name}`);
  await cases[name](fixture);
  run.count(`followers that caught up after ${name}`);
  await run.heal();
}

/** The follower needs one snapshot. `disturb` runs after the install, while it catches up from the log. */
async function restart(fixture: Fixture, disturb: (fixture: Fixture) => Promise<void>): Promise<void> {
  const { run, random, follower } = fixture;
  await stopFollower(fixture);
  delayLinks(fixture, 15 + random.below(20));
  follower.start();
  await run.until("a snapshot is installed", 30_000, () =>
    snapshotsOf(fixture) > 0 ? undefined : "none is",
  );
  await run.advance(random.below(200));
  await disturb(fixture);
  await untilCaughtUp(fixture, 1);
}

/** The follower rejects the children's snapshots until it has installed the parent's. */
async function missSplits(fixture: Fixture): Promise<void> {
  const { run, random, follower } = fixture;
  await stopFollower(fixture);
  const children = 1 + random.below(2);
  for (let i = 0; i < children; i++) await split(fixture);
  follower.start();
  const startMs = run.nowMs;
  await untilCaughtUp(fixture, 1 + children);
  // The delays double from a quarter of a second.
  let rejectionsPerChildMax = 1;
  for (let ms = 250; ms < run.nowMs - startMs; ms *= 2) rejectionsPerChildMax += 1;
  const failed = run.cluster.nodes.reduce((sum, node) => sum + (statsOf(node)?.snapshotsFailed ?? 0), 0);
  if (failed > rejectionsPerChildMax * children)
    throw new Violation(check, `${failed} snapshots of ${children} children were rejected`);
  run.count("rejected snapshots", failed);
}

/** The writers offer about three times what the follower takes. `disturb` runs while it lags. */
async function outrun(fixture: Fixture, disturb: (fixture: Fixture) => Promise<void>): Promise<void> {
  const { run, random, shard } = fixture;
  const snapshots = snapshotsOf(fixture);
  delayLinks(fixture, 70 + random.below(30));
  startWriters(fixture, 3);
  const lagEntries = (1.1 * limits.pacedLagBytes) / valueBytes;
  await run.until("the follower lags", 10_000, () =>
    lagOf(fixture, shard) > lagEntries || isPaced(fixture) ? undefined : "it keeps up",
  );
  await run.advance(random.below(500));
  await disturb(fixture);
  await untilCaughtUp(fixture, snapshots);
}

/** Starts the load, and keeps the follower down until the log that it needs is gone. */
async function stopFollower(fixture: Fixture): Promise<void> {
  fixture.follower.kill({ keep: "all" });
  startWriters(fixture, 1);
  await fixture.run.advance(3_000);
}

async function changeLeader({ run, shard, follower }: Fixture): Promise<void> {
  const { cluster } = run;
  const leader = cluster.leaderOf(shard);
  const next = cluster.nodes.find((node) => node !== leader && node !== follower);
  leader?.process?.host.transferLeader(shard, next?.process?.host.view(shard)?.replica ?? 0);
  await run.until("the leader changes", 5_000, () =>
    cluster.leaderOf(shard) === next ? undefined : "not yet",
  );
}

/** Pauses the follower until its leader suspects it. The writers must not wait for it then. */
async function freeze(fixture: Fixture): Promise<void> {
  const { run, shard, follower } = fixture;
  const host = run.cluster.leaderOf(shard)?.process?.host;
  follower.pause();
  await run.until("the follower is suspected", 5_000, () =>
    host?.suspected(follower.nodeId ?? 0) === true ? undefined : "it is live",
  );
  if (isPaced(fixture)) throw new Violation(check, "writes wait for a frozen follower");
  follower.resume();
}

async function split({ run, shard }: Fixture): Promise<void> {
  const { admin } = run.cluster;
  const count = (): number => admin.placement()?.shards.length ?? 0;
  const before = count();
  admin.insist("shards.split", { id: shard, ways: 2 }, () => {});
  await run.until("the shard splits", 30_000, () => (count() > before ? undefined : "no split"));
}

function untilCaughtUp(fixture: Fixture, snapshotsMax: number): Promise<void> {
  const { run } = fixture;
  return run.until(catchesUp, 60_000, () => {
    const snapshots = snapshotsOf(fixture);
    if (snapshots > snapshotsMax)
      throw new Violation(check, `it has installed ${snapshots} snapshots instead of ${snapshotsMax}`);
    const group = run.cluster.groups.find((id) => lagOf(fixture, id) > lagEntriesMax);
    return group === undefined ? undefined : `it lacks ${lagOf(fixture, group)} entries of group ${group}`;
  });
}

function lagOf({ run, follower }: Fixture, group: GroupId): number {
  const commit = run.cluster.leaderOf(group)?.process?.host.view(group)?.commit;
  const view = follower.process?.host.view(group);
  if (commit === undefined || view === undefined || view.installing) return Number.POSITIVE_INFINITY;
  return commit - view.applied;
}

function snapshotsOf({ follower }: Fixture): number {
  return statsOf(follower)?.snapshotsInstalled ?? 0;
}

function statsOf({ process }: SimNode): Host["stats"] | undefined {
  return process?.host instanceof Host ? process.host.stats : undefined;
}

function isPaced({ run, shard }: Fixture): boolean {
  return run.cluster.leaderOf(shard)?.process?.host.writeLimit(shard) !== undefined;
}

function delayLinks({ run, follower: { name } }: Fixture, delayMs: number): void {
  run.cluster.links.add({
    applies: (from, to) => from !== name && to === name,
    link: { delayMsMin: delayMs, delayMsMax: delayMs },
  });
}

/** Each writer overwrites about 25 keys per second. */
function startWriters(fixture: Fixture, count: number): void {
  fixture.run.startClients("writers", count, 70, (random) => put(fixture, random, random.below(keys)));
}

/** The other two nodes form a quorum throughout, so every write must succeed. */
async function put({ run, follower }: Fixture, random: Random, key: number): Promise<void> {
  const op = {
    kind: "put",
    key: keyOf(`k${key}`),
    value: new Uint8Array(valueBytes),
    contentType: "",
  } as const;
  const others = run.cluster.nodes.filter((node) => node !== follower);
  const outcome = await run.send<TxnOutcome>(
    run.pick(random, others),
    `put k${key}`,
    timeoutMs,
    ({ router }, done) =>
      router.execute({ keyspace: "default", txn: { ...emptyTxn, then: [op] }, timeoutMs }, done),
  );
  if (outcome?.kind !== "applied") throw new Violation(check, `a write failed: ${JSON.stringify(outcome)}`);
}
