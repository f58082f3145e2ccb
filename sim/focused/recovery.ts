/**
 * R57: most nodes are lost permanently while transactions across shards are in flight, and an operator
 * recovers the others.
 * @module
 */
import {
  applyRecovery,
  planRecovery,
  type Recovery,
  RecoveryError,
  type Survey,
  surveyOf,
} from "#node/recovery";
import { emptyTxn, equalBytes, type GroupId, type ReplicaId, type TxnOp } from "#proto";
import type { TxnOutcome } from "#router/routing";
import { invariant, type Random, seededRandom } from "#runtime";
import type { Engine } from "#storage";
import { calmLink } from "#transport/testing";
import { type Append, checkRecoveredAppends } from "../checker/invariants/recovered-appends.ts";
import type { SimNode } from "../cluster/sim-node.ts";
import { openSimStorage } from "../cluster/sim-storage.ts";
import { type Plan, pick } from "../plan.ts";
import { Monitor } from "../probes/monitor.ts";
import { pickOne, pickSome } from "../workload/choices.ts";
import { AppliedEntries } from "./applied-entries.ts";
import { basePlan, withFailovers } from "./plan.ts";
import type { Focus, FocusedRun } from "./run.ts";

/** Their first bytes fall into different range shards. */
const keys = Array.from({ length: 24 }, (_, i) => `${"!aé"[i % 3]}list/${i}`);
const timeoutMs = 1000;
const resolvedMsMax = 15_000;

export const recovery: Focus = {
  name: "recovery",
  plan,
  phases,
  mutants: [
    {
      name: "recovery-aborts-parts",
      about: "R57: after a recovery, a leader aborts its parts although their home has committed",
      node: ({ router: { resolver } }) => {
        resolver.resolve = (_, done) => done({ verdict: "abort" });
        resolver.finishParts = (_, done) => done(true);
      },
    },
    {
      name: "recovery-keeps-parts",
      about: "R57: after a recovery, no leader resolves the parts of transactions that were in flight",
      stalls: "every part is resolved",
      node: ({ router: { resolver } }) => {
        resolver.resolve = (_, done) => done(undefined);
      },
    },
  ],
};

function plan(seed: number): Plan {
  const random = seededRandom(`recovery/${seed}`);
  const nodes = pick(random, [3, 3, 4, 4, 5]);
  const shards = 3 + random.below(2);
  const base = basePlan(seed, { nodes, shards, statelessRouters: 1, faultMs: 400 });
  return random.chance(0.4) ? withFailovers({ ...base, faultMs: 1200 }, shards, ["reshape"]) : base;
}

async function phases(run: FocusedRun): Promise<void> {
  const { world, cluster } = run;
  const random = world.random.fork("disaster");
  const applied = new AppliedEntries(world.clock);
  const { mutant } = world;
  world.mutant = undefined;
  world.assembly = applied.observe(world.assembly);
  await run.form();
  const appends: Append[] = [];
  run.startClients("appends", 5, 20, (own) => append(run, own, appends));
  await run.injectFaults();

  const survivors = pickSome(random, cluster.nodes, run.plan.nodes === 3 ? 1 : 2);
  await loseFinishes(run);
  await letSurvivorsLag(run, random, survivors);
  await stopAll(run, survivors);
  const recovered = await recover(run, survivors);
  applied.stop();
  if (recovered === undefined) return run.count("disasters without a recovery plan");

  world.monitor = new RecoveredMonitor(world.monitor, (group, term) =>
    run.note(`group ${group} has a leader in term ${term}`),
  );
  world.mutant = mutant;
  for (const host of [...survivors, ...cluster.routers]) host.start();
  await untilResolved(run);
  const lossOf = applied.lossOf(recovered.plan, recovered.surveys);
  run.isLoading = true;
  run.startClients("later appends", 2, 20, (own) => append(run, own, appends, true));
  await run.advance(150);
  run.isLoading = false;
  await run.untilClientsFinish();
  const lists = await run.complete("all keys can be read and written", resolvedMsMax, () =>
    readAndWriteAll(run, random),
  );
  await untilResolved(run);
  const { descriptor } = survivors[0]?.process?.routes.keyspace("default") ?? {};
  invariant(descriptor !== undefined, "the survivors have served the default keyspace");
  checkRecoveredAppends(
    appends,
    lists,
    (key) => lossOf(key, descriptor),
    (what) => run.count(what),
  );
}

/**
 * The recovered cluster continues another history, so the checks of Raft start afresh. The checks of commit
 * steps are off, because a part may lack its prepare or its keys (R57).
 */
export class RecoveredMonitor extends Monitor {
  readonly #former: Monitor;

  constructor(former: Monitor, onElected: ConstructorParameters<typeof Monitor>[0]) {
    super(onElected);
    this.#former = former;
  }

  /** A whole shard may keep a learner that had caught up before its node was lost. */
  override hasState(group: GroupId, replica: ReplicaId): boolean {
    return super.hasState(group, replica) || this.#former.hasState(group, replica);
  }

  override isFirstApply(): boolean {
    return false;
  }
}

async function append(
  run: FocusedRun,
  random: Random,
  all: Append[],
  isAfterRecovery = false,
): Promise<void> {
  const own: Append = {
    word: `t${all.length}`,
    keys: pickSome(random, keys, 2 + random.below(2)),
    isAfterRecovery,
  };
  all.push(own);
  const outcome = await execute(run, random, own.word, own.keys.map(appending(own.word)));
  if (outcome === undefined || (outcome.kind === "failed" && outcome.outcome !== "not_applied")) return;
  own.response = { isApplied: outcome.kind === "applied", atMs: run.nowMs };
}

function appending(word: string): (key: string) => TxnOp {
  const value = Buffer.from(`${word} `);
  return (key) => ({ kind: "append", key: Buffer.from(key), value, contentType: "", valueBytesMax: 2 ** 20 });
}

function execute(
  run: FocusedRun,
  random: Random,
  what: string,
  ops: readonly TxnOp[],
): Promise<TxnOutcome | undefined> {
  const intent = { keyspace: "default", txn: { ...emptyTxn, then: ops }, timeoutMs };
  const endpoint = run.pick(random, run.cluster.endpoints);
  return run.send<TxnOutcome>(endpoint, what, timeoutMs, ({ router }, done) => router.execute(intent, done));
}

/** @returns the words of each key, or undefined after a failure */
async function readAndWriteAll(run: FocusedRun, random: Random): Promise<Map<string, string[]> | undefined> {
  const gets = keys.map((key): TxnOp => ({ kind: "get", key: Buffer.from(key) }));
  const outcome = await execute(run, random, "the last transaction", [
    ...gets,
    ...keys.map(appending("last")),
  ]);
  if (outcome?.kind !== "applied") return undefined;
  return new Map(
    keys.map((key, i) => {
      const result = outcome.results[i];
      return [key, result?.kind === "found" ? Buffer.from(result.stored.value).toString().split(" ") : []];
    }),
  );
}

/** The stateless router sends one more finish of a commit, and loses all that follow. */
async function loseFinishes(run: FocusedRun): Promise<void> {
  const process = run.cluster.routers[0]?.process;
  if (process === undefined) return;
  const { sender } = process.router.transactions;
  const send = sender.send.bind(sender);
  let finishes = 0;
  const lost = { kind: "failed", code: "timeout", detail: "lost", outcome: "unknown", attempts: 1 } as const;
  sender.send = (target, step, leftMs, done, identity) => {
    const isLost = step.kind === "finish" && step.verdict !== "abort" && ++finishes > 1;
    if (isLost) done(lost);
    else send(target, step, leftMs, done, identity);
  };
  for (const endMs = run.nowMs + 300; finishes === 0 && run.nowMs < endMs;) await run.advance(5);
}

/** In two thirds of the seeds, a survivor misses the last entries before the disaster. */
async function letSurvivorsLag(
  run: FocusedRun,
  random: Random,
  survivors: readonly SimNode[],
): Promise<void> {
  const [lagging, other] = survivors;
  if (lagging === undefined || random.chance(1 / 3)) return;
  run.note(`FAULT ${lagging.name} is isolated until the disaster`);
  const applies = (from: string, to: string): boolean => (from === lagging.name) !== (to === lagging.name);
  run.cluster.links.add({ applies, link: { cut: true } });
  if (other !== undefined && random.chance(0.6)) await moveHalfAway(run, lagging, other);
  await run.advance(pickOne(random, [2, 5, 20, 100]));
}

/**
 * Splits a shard that only `lagging` will preserve, and moves the child to `other`. The recovery must then
 * shrink the parent, whose parts may have keys on both sides.
 */
async function moveHalfAway(run: FocusedRun, lagging: SimNode, other: SimNode): Promise<void> {
  const { admin, nodes } = run.cluster;
  const parent = lagging.shards.find(
    ({ group, transactions }) => !other.holds(group) && transactions.locks.size > 0,
  );
  if (parent === undefined) return;
  const { group: id, currentDescriptor } = parent;
  // The remaining load would only add to the cost of the run.
  run.isLoading = false;
  const steps = new Set<string>();
  const insist = (operation: string, parameters: Record<string, unknown>): void => {
    if (!steps.has(operation)) admin.insist(operation, parameters, () => {});
    steps.add(operation);
  };
  insist("shards.split", { id });
  const lost = nodes.filter((node) => node !== lagging && node !== other);
  for (const endMs = run.nowMs + 8000; run.nowMs < endMs; await run.advance(100)) {
    for (const { name, shards } of lost) {
      const child = shards.find(
        ({ group, descriptor }) =>
          group !== id && descriptor && equalBytes(descriptor.end, currentDescriptor.end),
      );
      if (child === undefined) continue;
      if (other.holds(child.group)) return;
      insist("shards.move", { id: child.group, from: name, to: other.name });
    }
  }
}

/** All machines stop at once, and only the survivors remain in the cluster. */
async function stopAll(run: FocusedRun, survivors: readonly SimNode[]): Promise<void> {
  const { cluster } = run;
  run.note(`DISASTER: only ${survivors.map(({ name }) => name).join(" and ")} will return`);
  run.isLoading = false;
  cluster.faults.heal();
  for (const router of cluster.routers) router.kill();
  for (const node of cluster.nodes) node.kill({ keep: "random" });
  cluster.nodes.splice(0, cluster.nodes.length, ...survivors);
  await run.untilClientsFinish();
  for (const { name: from } of cluster.endpoints)
    for (const { name: to } of cluster.endpoints) run.world.network.setLink(from, to, calmLink);
}

/** Does what `kvorum recover` does. @returns undefined if the survivors do not allow a recovery */
async function recover(
  run: FocusedRun,
  survivors: readonly SimNode[],
): Promise<{ readonly plan: Recovery; readonly surveys: readonly Survey[] } | undefined> {
  const { clock, random } = run.world;
  const engines = survivors.map(({ disk, name }) =>
    openSimStorage(disk, clock, random.fork(`recover ${name}`)),
  );
  const surveys = engines.flatMap((engine) => surveyOf(engine) ?? []);
  const close = (): void => {
    for (const engine of engines) void engine.close();
    for (const { disk } of survivors) disk.crash(random.fork("after recover"), { keep: "all" });
  };
  if (surveys.some(({ isInstalling }) => isInstalling)) {
    run.count("survivors that had to complete a snapshot install");
    close();
    for (const node of survivors) node.start();
    await run.advance(5000);
    for (const node of survivors) node.kill({ keep: "all" });
    return recover(run, survivors);
  }
  let plan: Recovery;
  try {
    plan = planRecovery(surveys);
  } catch (error) {
    if (error instanceof RecoveryError) return undefined;
    throw error;
  }
  const write = async (engine: Engine): Promise<true> => {
    const error = await run.wait<Error | undefined>((done) =>
      applyRecovery(engine, plan, clock.wallMicros(), done),
    );
    if (error !== undefined) throw error;
    return true;
  };
  for (const engine of engines) await run.complete("the plan is written", 5000, () => write(engine));
  close();
  for (const { id, fate, descriptor, node } of plan.shards) {
    run.note(`shard ${id} is recovered: ${fate}`);
    run.count(`shards recovered ${fate}`);
    const surveyed = surveys
      .find((survey) => survey.node.id === node)
      ?.shards.find(({ group }) => group === id);
    if (surveyed !== undefined && !equalBytes(surveyed.descriptor.end, descriptor.end))
      run.count("shards that shrank");
  }
  return { plan, surveys };
}

/** Replicas that the plan does not use are orphans, which have no leader and keep their parts. */
async function untilResolved(run: FocusedRun): Promise<void> {
  const { cluster } = run;
  const parts = new Set<string>();
  await run.until("every part is resolved (R57)", resolvedMsMax, () => {
    const pending = cluster.admin.placement()?.shards.flatMap(({ id }) => {
      const shard = cluster.leaderOf(id)?.shards.find(({ group }) => group === id);
      if (shard === undefined) return [`shard ${id} has no leader`];
      const { locks, commits, isSettled } = shard.transactions;
      for (const { txnId } of locks.holders) parts.add(`${id} ${txnId}`);
      return isSettled ? [] : [`shard ${id} has ${locks.size} parts and ${commits.size} commit records`];
    });
    return pending === undefined ? "placement has no leader" : pending[0];
  });
  run.count("parts resolved after a recovery", parts.size);
}
