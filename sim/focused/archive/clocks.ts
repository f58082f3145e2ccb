/**
 * R114: the wall clocks of one node, of the archiver or of all machines step by hours and by months, while
 * archivers prune and restart.
 * @module
 */
import { Retention } from "#backup/testing";
import { type Random, seededRandom } from "#runtime";
import type { Transaction } from "../../checker/past/ledger.ts";
import { Violation } from "../../checker/violation.ts";
import { calmPlan } from "../../mutants/calm-plan.ts";
import { replacing } from "../../mutants/mutant.ts";
import { type Plan, pickPartition } from "../../plan.ts";
import { pickOne } from "../../workload/choices.ts";
import type { Focus, FocusedRun } from "../run.ts";
import { ArchivedSource, latestOf } from "./archived-source.ts";
import { Load } from "./load.ts";

const hourMicros = 3_600_000_000;
const monthMicros = 30 * 24 * hourMicros;
const keepMs = 1_200;
const baseEveryMs = 500;
const checkEveryMs = 50;

interface Step {
  readonly of: "one node" | "the archiver" | "all nodes" | "all machines";
  readonly micros: number;
  readonly forMs: number;
  /** An archiver is killed, stopped, paused or doubled during the step. */
  readonly disturbs: boolean;
}

const allAhead: Step = { of: "all machines", micros: monthMicros, forMs: 1_500, disturbs: false };
const withAllAhead = runsWith(allAhead);

export const archiveClocks: Focus = {
  name: "archive-clocks",
  plan,
  phases: (run) => play(run, planSteps(run.plan.seed)),
  mutants: [
    {
      name: "pruning-trusts-commit-times",
      about: "R114: ages count from the end of the archive alone",
      runs: runsWith({ ...allAhead, of: "all nodes" }),
      install: () => replacing(Retention.prototype, "keptMicros", () => (_, end, ms) => end - ms * 1_000),
    },
    {
      name: "pruning-ignores-the-retention-clock",
      about: "R114: the archive's times and the archiver's wall clock suffice to prune",
      runs: withAllAhead,
      install: () => replacing(Retention.prototype, "agedMicros", () => () => Number.POSITIVE_INFINITY),
    },
    {
      name: "bases-never-age",
      about: "R114: no base gets a reading of the retention clock, so none replaces an earlier one",
      stalls: "pruning begins",
      runs: withAllAhead,
      install: () => replacing(Retention.prototype, "stamped", () => (index) => index),
    },
  ],
};

function runsWith(step: Step): Pick<Focus, "plan" | "phases"> {
  return { plan: (seed) => ({ ...plan(seed), nodes: 1, replicas: 1 }), phases: (run) => play(run, [step]) };
}

function plan(seed: number): Plan {
  const random = seededRandom(`archive clocks/${seed}`);
  const nodes = pickOne(random, [1, 1, 1, 3]);
  return {
    ...calmPlan(seed),
    nodes,
    replicas: nodes,
    shards: pickOne(random, [1, 2]),
    partition: pickPartition(random),
  };
}

function planSteps(seed: number): readonly Step[] {
  const random = seededRandom(`archive clock steps/${seed}`);
  return Array.from({ length: 1 + random.below(3) }, () => ({
    of: pickOne(random, ["one node", "the archiver", "all nodes", "all machines", "all machines"] as const),
    micros: pickOne(random, [1, 1, -1]) * pickOne(random, [hourMicros, monthMicros]) * (1 + random.below(8)),
    forMs: 200 + random.below(1_500),
    disturbs: random.chance(0.5),
  }));
}

async function play(run: FocusedRun, steps: readonly Step[]): Promise<void> {
  const random = run.world.random.fork("clock steps");
  const source = new ArchivedSource(run, { baseEveryMs, keepMs, speed: 1, storeFaults: 0 });
  await run.form();
  if (random.chance(0.5)) {
    run.cluster.admin.createKeyspace({ name: "second", partition: "range", shards: 1 });
    await run.until("the keyspace exists", 30_000, () =>
      source.timeline.liveNames.includes("second") ? undefined : "it does not",
    );
  }
  watchPruning(run, source);
  const load = new Load(run, source.timeline, { hasTtls: false });
  run.startClients("writers", 1, 150, async (own) => void (await load.write(own)));
  source.archivers.start();
  await source.until("a time is restorable", (archive) => latestOf(archive) > 0);
  const firstMicros = source.lastMicros;
  await source.until("pruning begins", ({ index }) => index.startMicros > firstMicros);

  for (const step of steps) {
    stepClocks(run, source, random, step);
    await run.advance(step.forMs / 2);
    if (step.disturbs) source.archivers.disturb(random);
    await run.advance(step.forMs / 2 + random.below(500));
  }
  // The jump stands for the time that must pass until the clocks have reached the commit times.
  const aheadMicros = Math.max(0, ...steps.map(({ micros }) => micros));
  if (source.lastMicros > run.world.clock.wallMicros() + hourMicros / 2)
    run.count("archives that were ahead");
  const lastMicros = source.lastMicros;
  stepClocks(run, source, random, {
    of: "all machines",
    micros: aheadMicros,
    forMs: Number.POSITIVE_INFINITY,
    disturbs: false,
  });
  await source.until("pruning passes the steps", ({ index }) => index.startMicros > lastMicros);
  await run.heal();
  await source.until("the archive has every write", (archive) => latestOf(archive) >= source.lastMicros);
  await source.audit();
}

function stepClocks(
  run: FocusedRun,
  source: ArchivedSource,
  random: Random,
  { of, micros, forMs }: Step,
): void {
  const { nodes } = run.cluster;
  const stepped = of === "the archiver" ? [] : of === "one node" ? [pickOne(random, nodes)] : nodes;
  const jump = (by: number): void => {
    run.note(`FAULT the wall clock of ${of} steps by ${by / hourMicros} h`);
    for (const node of stepped) node.jumpWall(by);
    if (of === "the archiver" || of === "all machines") source.wallOffsetMicros += by;
  };
  jump(micros);
  if (forMs === Number.POSITIVE_INFINITY) return;
  run.cluster.faults.count(`the clock of ${of} steps ${micros > 0 ? "ahead" : "back"}`);
  run.world.clock.after(forMs, () => jump(-micros));
}

/** Checks that the state before each write of the last `keepMs` of true time is still in the archive. */
function watchPruning(run: FocusedRun, source: ArchivedSource): void {
  /** For each write, a true time at which it had not committed yet. */
  const absentMs = new Map<Transaction, number>();
  let checkedMs = Number.NEGATIVE_INFINITY;
  /** The start of the new archive. Earlier writes were never in it. */
  let firstMicros: number | undefined;
  run.startClients("check of the pruning", 1, checkEveryMs, async () => {
    for (const transaction of source.timeline.ledger.transactions)
      if (!absentMs.has(transaction)) absentMs.set(transaction, checkedMs);
    checkedMs = run.nowMs;
    const archive = await source.read();
    if (archive?.tail === undefined) return;
    const { startMicros } = archive.index;
    firstMicros ??= startMicros;
    for (const [{ micros }, ms] of absentMs) {
      if (checkedMs - ms >= keepMs || micros <= firstMicros || micros > startMicros) continue;
      const what = `the archive starts at ${startMicros}, but the write at ${micros} is at most ${checkedMs - ms} ms old`;
      throw new Violation("no time within --keep is pruned", what);
    }
  });
}
