/**
 * R80: one keyspace has a shard without a quorum. The archive of the others continues, and that of all
 * keyspaces catches up afterwards.
 * @module
 */
import { Backlogs, FeedBuffer } from "#backup/testing";
import { seededRandom } from "#runtime";
import { Violation } from "../../checker/violation.ts";
import { calmPlan } from "../../mutants/calm-plan.ts";
import { replacing } from "../../mutants/mutant.ts";
import { type Plan, pickPartition } from "../../plan.ts";
import { pickOne } from "../../workload/choices.ts";
import type { Focus, FocusedRun } from "../run.ts";
import { ArchivedSource, latestOf } from "./archived-source.ts";
import { Load } from "./load.ts";

/** A feed counts as stalled after 10 s of the archiver's time. */
const archiverSpeed = 10;

export const archiveOutage: Focus = {
  name: "archive-outage",
  plan,
  phases,
  mutants: [
    {
      name: "archive-waits-for-every-keyspace",
      about: "R80: no keyspace is archived beyond one that is unavailable",
      stalls: "another keyspace is archived, with a new base",
      install: () => {
        const original = Object.getOwnPropertyDescriptors(FeedBuffer.prototype).isStalled;
        Object.defineProperty(FeedBuffer.prototype, "isStalled", { ...original, get: () => false });
        return () => void Object.defineProperty(FeedBuffer.prototype, "isStalled", original);
      },
    },
    {
      name: "log-skips-the-backlogs",
      about: "R80: after an outage, the log advances without the transactions of the backlogs",
      install: () =>
        replacing(
          Backlogs.prototype,
          "take",
          (take) =>
            function (this: Backlogs, untilMicros) {
              take.call(this, untilMicros);
              return [];
            },
        ),
    },
  ],
};

function plan(seed: number): Plan {
  const random = seededRandom(`archive outage/${seed}`);
  return {
    ...calmPlan(seed),
    partition: pickPartition(random),
    wallOffsetMsMax: pickOne(random, [0, 30, 200]),
  };
}

async function phases(run: FocusedRun): Promise<void> {
  const { cluster } = run;
  const random = run.world.random.fork("outage");
  const source = new ArchivedSource(run, {
    baseEveryMs: pickOne(random, [700, 1_500]),
    keepMs: random.chance(0.4) ? 2_500 : undefined,
    speed: archiverSpeed,
    storeFaults: pickOne(random, [0, 0.01]),
  });
  await run.form();
  for (const [name, replicas] of [["dead", 1] as const, ["other", 3] as const]) {
    const parameters = { name, replicas, partition: pickPartition(random), shards: 1 + random.below(2) };
    cluster.admin.insist("keyspaces.create", parameters, () => {});
  }
  await run.until("the keyspaces exist", 30_000, () =>
    source.timeline.liveNames.length === 3 && cluster.isReady ? undefined : "they are being created",
  );
  // A transaction that the dead shard leaves in doubt stops the feeds of all its keyspaces (R79).
  for (const name of ["dead", "other"]) {
    const load = new Load(run, source.timeline, { keyspaces: ["default", name] });
    run.startClients(`writers of ${name}`, 1, 200, async (own) => void (await load.write(own)));
  }
  source.archivers.start();
  await source.until("a time is restorable", (archive) => latestOf(archive) > 0);
  await run.advance(random.below(1_000));

  const shard = cluster.shardOf("a", "dead") ?? 0;
  const lost = cluster.nodes.filter((node) => node.holds(shard));
  run.note(`FAULT shard ${shard} of keyspace dead loses its quorum`);
  for (const node of lost) node.kill({ keep: "all" });
  const outageMicros = run.world.clock.wallMicros() + 1_000 * run.clockErrorMs;
  if (random.chance(0.5)) {
    await run.advance(random.below(3_000));
    source.archivers.disturb(random);
  }
  await source.until("another keyspace is archived, with a new base", (archive) => {
    const bases = archive.index.spans.find(({ keyspace }) => keyspace.name === "other")?.bases ?? [];
    return bases.some(
      ({ afterMicros, timeMicros }) => afterMicros > outageMicros && timeMicros < latestOf(archive, "other"),
    );
  });
  await run.until("the archiver names the keyspace that is behind", 30_000, () =>
    source.logged.some((line) => line.includes("keyspace dead is behind")) ? undefined : "it has not",
  );
  if (random.chance(0.3)) source.archivers.disturb(random);
  await run.advance(random.below(1_000));

  await run.heal();
  await source.until("the archive has every write", (archive) => latestOf(archive) >= source.lastMicros);
  const [gap] = (await source.read())?.gaps() ?? [];
  if (gap !== undefined) throw new Violation("an outage leaves no gap", gap.reason);
  run.count("outages that an archive caught up with");
  await source.audit();
}
