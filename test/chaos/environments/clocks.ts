import type { Random } from "#runtime";
import { type Fault, membersOf, one, pause, pick } from "../faults.ts";
import type { CreateEnvironment } from "./environment.ts";
import { makePreloads, type Preload } from "./preload.ts";

/** Near `max_clock_skew_ms` and far beyond it, but below `watch_keep_ms`, which would end watches. */
const jumpsMs = [200, 900, 10_000, 600_000] as const;

const jump = (random: Random): number =>
  (random.chance(0.5) ? 1 : -1) * (jumpsMs[random.below(jumpsMs.length)] ?? 0) * 1000;

/** Wall clocks that jump or drift, and are then corrected (R25). */
export const clocks: CreateEnvironment = async (setting) => {
  const preloads = await makePreloads(setting);
  const of = (name: string): Preload => preloads.get(name) as Preload;
  const faults: readonly Fault[] = [
    {
      name: "clock jump",
      weight: 3,
      pickTargets: one,
      run: async (random, targets) => {
        for (const { name } of membersOf(targets)) of(name).set("wallOffsetMicros", jump(random));
        await pause(random, 200, 8000);
        for (const { name } of membersOf(targets)) of(name).set("wallOffsetMicros", 0);
      },
    },
    {
      name: "clock drift",
      weight: 2,
      pickTargets: one,
      run: async (random, targets) => {
        const stepMicros = (random.below(200) - 100) * 1000;
        for (let i = 1; i <= 40; i++) {
          for (const { name } of membersOf(targets)) of(name).set("wallOffsetMicros", i * stepMicros);
          await pause(random, 50, 150);
        }
        for (const { name } of membersOf(targets)) of(name).set("wallOffsetMicros", 0);
      },
    },
    {
      name: "independent jumps of two clocks",
      weight: 2,
      pickTargets: (random, cluster) => pick(random, cluster.members, 2),
      run: async (random, targets) => {
        for (const { name } of membersOf(targets)) of(name).set("wallOffsetMicros", jump(random));
        await pause(random, 200, 4000);
        for (const { name } of membersOf(targets)) of(name).set("wallOffsetMicros", 0);
      },
    },
  ];
  return { faults, environmentOf: (name) => preloads.get(name)?.place ?? {} };
};
