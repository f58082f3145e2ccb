import type { Random } from "#runtime";
import { type Fault, membersOf, one, pause, pick, type Target } from "../faults.ts";
import type { CreateEnvironment } from "./environment.ts";
import { makePreloads } from "./preload.ts";
import { makeVolumes } from "./volume.ts";

/** Power losses, which discard all data that was not synced. */
export const power: CreateEnvironment = async (setting) => {
  const volumes = await makeVolumes(setting);
  const preloads = setting.disksLie ? await makePreloads(setting) : undefined;
  const lie = (isLying: boolean): void => {
    for (const preload of preloads?.values() ?? []) preload.set("syncsLie", Number(isLying));
  };

  const lose = async (random: Random, targets: readonly Target[]): Promise<void> => {
    const members = membersOf(targets);
    if (preloads !== undefined) {
      lie(true);
      await pause(random, 2000, 2000);
    }
    // Freeze the processes first, so that none sees its disk fail before it is killed.
    for (const member of members) member.process.signal("SIGSTOP");
    await Promise.all(members.map(({ name }) => volumes.get(name)?.losePower()));
    await Promise.all(members.map((member) => member.kill()));
    await Promise.all(members.map(({ name }) => volumes.get(name)?.remount()));
    lie(false);
    await pause(random, 0, 3000);
    for (const member of members) member.start();
  };
  const everything: Fault = {
    name: "power loss of all nodes",
    weight: 3,
    pickTargets: (_, cluster) => cluster.members,
    run: lose,
  };
  const faults: readonly Fault[] = [
    { name: "power loss", weight: 4, pickTargets: one, run: lose },
    {
      name: "power loss of two at once",
      weight: 2,
      pickTargets: (random, cluster) => pick(random, cluster.members, 2),
      run: lose,
    },
    everything,
  ];
  // With lying disks all nodes must lose power, because the other two replicas would mask the loss of one.
  return {
    faults: setting.disksLie ? [everything] : faults,
    environmentOf: (name) => preloads?.get(name)?.place ?? {},
  };
};
