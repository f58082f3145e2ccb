import { scrub } from "../damage-drill.ts";
import { say } from "../drill.ts";
import type { Run } from "../run.ts";
import type { Archive } from "./archive.ts";
import type { SoakCluster } from "./cluster.ts";
import type { HotRange } from "./hot-range.ts";
import type { LargeData } from "./large-data.ts";
import { assertNone, differingKeys, readState } from "./state.ts";

/** A scrub skips a shard whose replicas change meanwhile. */
const scrubsMax = 3;

/** Checks the data, its replicas and its archive concurrently, after the workloads have ended. */
export async function runFinalChecks(
  run: Run,
  cluster: SoakCluster,
  archive: Archive,
  data: LargeData,
  hotRange: HotRange,
): Promise<void> {
  const reading = readState(cluster.operator);
  const checkData = async (): Promise<void> => {
    assertNone(data.lostKeys(await reading), "keys lack their last acknowledged write");
    assertNone(await hotRange.lostKeys(cluster.operator), "keys lack their last acknowledged write");
    say("the large data and the hot ranges have every acknowledged write");
  };
  const checkArchive = async (): Promise<void> => {
    const { gaps, restorable } = await archive.complete();
    if (gaps.length > 0) run.violations.push(`the archive has gaps: ${JSON.stringify(gaps)}`);
    if (restorable)
      say(`the archive covers the last ${Math.round((restorable.to - restorable.from) / 1e6)} s`);
    const restored = await archive.restore();
    assertNone(differingKeys(await reading, restored, Date.now()), "restored keys differ from the cluster's");
    say(`the ${restored.size} restored keys equal the cluster's`);
  };
  await Promise.all([checkData, checkArchive, () => checkReplicas(cluster)].map((check) => run.guard(check)));
}

async function checkReplicas({ operator }: SoakCluster): Promise<void> {
  await operator.admin.changeSettings({ rebalance_enabled: false });
  for (let scrubs = 0; scrubs < scrubsMax; scrubs++) {
    const { run, mismatches } = await scrub(operator);
    if (mismatches.length > 0) throw new Error(`replicas differ: ${JSON.stringify(mismatches)}`);
    if (run?.state === "done" && run.skipped === 0)
      return say(`the replicas of all ${run.checked} groups agree`);
    say(`the scrub is incomplete: ${JSON.stringify(run)}`);
  }
  throw new Error(`none of ${scrubsMax} scrubs has compared all replicas`);
}
