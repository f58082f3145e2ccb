import type { Random } from "#runtime";
import type { Cluster, Member } from "../../support/launcher/cluster.ts";
import { type Fault, membersOf, one, pause, pick, type Target } from "../faults.ts";
import type { CreateEnvironment } from "./environment.ts";
import { makePreloads, type Preload } from "./preload.ts";
import { makeVolumes } from "./volume.ts";

/** Only the first node's disk is filled. The others are reserved and stay free, so writes must continue. */
const oneBeforeAll = (random: Random, { members }: Cluster): readonly Member[] =>
  pick(random, members, members.length);

/** Slow syncs and full disks (R36, R39). */
export const disks: CreateEnvironment = async (setting) => {
  const volumes = await makeVolumes(setting);
  const preloads = await makePreloads(setting);

  const slow = async (random: Random, targets: readonly Target[]): Promise<void> => {
    const those = membersOf(targets).map(({ name }) => preloads.get(name) as Preload);
    for (const preload of those) preload.set("syncDelayMicros", (20 + random.below(480)) * 1000);
    await pause(random, 1000, 15_000);
    for (const preload of those) preload.set("syncDelayMicros", 0);
  };
  const fill = async (random: Random, targets: readonly Target[], share: number): Promise<void> => {
    const [member] = membersOf(targets);
    const volume = volumes.get(member?.name ?? "");
    await volume?.fill(share);
    await pause(random, 500, 10_000);
    volume?.clear();
    // A node whose disk is completely full may exit, which is correct.
    if (member?.running === false) {
      await member.kill();
      member.start();
    }
    // Placement must learn that this disk has space again before another one is filled.
    await pause(random, 1000, 1000);
  };
  const faults: readonly Fault[] = [
    { name: "slow syncs", weight: 4, pickTargets: one, run: slow },
    { name: "slow syncs everywhere", weight: 1, pickTargets: (_, cluster) => cluster.members, run: slow },
    ...[
      { name: "low disk space", weight: 3, share: 0.03 },
      { name: "critically low disk space", weight: 3, share: 0.008 },
      { name: "a disk full to the last byte", weight: 1, share: 0 },
    ].map(({ share, ...fault }) => ({
      ...fault,
      pickTargets: oneBeforeAll,
      run: (random: Random, targets: readonly Target[]) => fill(random, targets, share),
    })),
  ];
  return { faults, environmentOf: (name) => preloads.get(name)?.place ?? {} };
};
