/**
 * R112, R113: one clock, and all clocks, step forwards and back by hours and by months, or are wrong at a
 * start, beside key history, idempotency keys, client sessions and leases.
 * @module
 */
import { ClockSteps, ClusterClock } from "#node";
import { metaTags, placementGroup } from "#proto";
import { seededRandom } from "#runtime";
import { TimeWatermark } from "#shard";
import { EngineWrapper, type Family } from "#storage";
import { calmPlan } from "../../mutants/calm-plan.ts";
import { replacing, shadow } from "../../mutants/mutant.ts";
import type { Plan } from "../../plan.ts";
import { MachineWrapper } from "../../probes/machine-wrapper.ts";
import { pickOne } from "../../workload/choices.ts";
import type { Focus } from "../run.ts";
import { ClockPhases, drawScript, type Episode, historyMs, type Script } from "./phases.ts";

const unequalHosts = { nodes: 5, hosts: ["a", "b", "c", "a", "a"] };

function plan(seed: number): Plan {
  const random = seededRandom(`clocks/${seed}`);
  const nodes = pickOne(random, [3, 3, 3, 5]);
  const partition = pickOne(random, ["hash", "range"] as const);
  const skew = { wallOffsetMsMax: 50, driftPpmMax: 100 };
  const machines = random.chance(0.3) ? unequalHosts : { nodes };
  return { ...calmPlan(seed), ...skew, ...machines, partition, shards: 2, statelessRouters: 1 };
}

/** Runs with one episode. */
export function scripted(
  kind: Episode["kind"],
  { direction = 1, ...changes }: Partial<Script & Pick<Episode, "direction">> = {},
): Pick<Focus, "plan" | "phases"> {
  const episodes = [{ kind, direction, size: "months" } as const];
  return {
    plan: (seed) => ({
      ...plan(seed),
      ...(kind === "the largest host steps" ? unequalHosts : { nodes: 3, hosts: [] }),
    }),
    phases: (run) => new ClockPhases(run, { beginsAhead: false, evicts: false, episodes, ...changes }).play(),
  };
}

/** Hides the steps from the callers whose retention time `isHidden` selects. */
function hidingSteps(isHidden: (withinMs: number) => boolean): () => void {
  return replacing(
    ClockSteps.prototype,
    "steppedMs",
    (steppedMs) =>
      function (this: ClockSteps, withinMs) {
        return isHidden(withinMs) ? 0 : steppedMs.call(this, withinMs);
      },
  );
}

const allStep = scripted("all step");

export const clocks: Focus = {
  name: "clocks",
  plan,
  phases: (run) => new ClockPhases(run, drawScript(run.world.random.fork("script"))).play(),
  mutants: [
    {
      name: "system-clock-followed",
      about: "R112: a node uses its system clock, whatever the other nodes' clocks say",
      runs: scripted("a minority steps"),
      node: ({ clock }) => {
        if (clock instanceof ClusterClock) clock.wallMicros = () => clock.system.wallMicros();
      },
    },
    {
      name: "proposal-before-clocks-are-compared",
      about: "R112: a node that has started proposes before any node has responded to its poll",
      runs: scripted("all start, one of them wrong"),
      node: ({ clock }) => {
        if (clock instanceof ClusterClock) shadow(clock, "isCompared", () => true);
      },
    },
    {
      name: "doubted-time-used",
      about: "R112: a node stamps entries with its previous time until a poll has confirmed a step",
      runs: scripted("all wake"),
      node: ({ clock }) => {
        if (clock instanceof ClusterClock) clock.isInDoubt = () => false;
      },
    },
    {
      name: "step-trims-history",
      about: "R113: versions age by the wall clock alone",
      runs: allStep,
      install: () => hidingSteps((withinMs) => withinMs === historyMs),
    },
    {
      name: "step-expires-records",
      about: "R113: idempotency records age by the wall clock alone",
      runs: allStep,
      install: () => hidingSteps((withinMs) => withinMs < historyMs),
    },
    {
      name: "downtime-trusted",
      about: "R113: the time between two runs counts as elapsed, although only the wall clock shows it",
      runs: scripted("all start wrong"),
      engine: (engine) => new HidesStoredTime(engine),
    },
    {
      name: "records-follow-the-shard-clock",
      about: "R113: entries lack the steady time, so the sweep deletes the records of keys from the future",
      runs: scripted("all step", { evicts: true }),
      machine: (machine, group) => (group === placementGroup ? machine : new OmitsSteps(machine)),
    },
    {
      name: "future-watermark-kept",
      about: "R113: a watermark in the future stays in force after the clocks are corrected",
      runs: scripted("all step", { beginsAhead: true, evicts: true, episodes: [] }),
      install: () => replacing(TimeWatermark.prototype, "follow", () => () => false),
    },
    {
      name: "suspended-watermark-dropped",
      about: "R113: a watermark is lowered permanently while the clocks are behind",
      runs: scripted("all step", { direction: -1, evicts: true }),
      install: () =>
        replacing(
          TimeWatermark.prototype,
          "follow",
          (follow) =>
            function (this: TimeWatermark, wallMicros) {
              const isChanged = follow.call(this, wallMicros);
              this.load(this.ms, undefined);
              return isChanged;
            },
        ),
    },
  ],
};

class HidesStoredTime extends EngineWrapper {
  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    return family === "meta" && key[0] === metaTags.nodeClock ? undefined : super.get(family, key);
  }
}

class OmitsSteps extends MachineWrapper {
  override encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    // Format 2 lacks the four bytes of `steppedS`, so apply learns nothing of the leader's clocks.
    const entry = super.encodeEntry(commands);
    return Buffer.concat([Uint8Array.of(2), entry.subarray(1, 9), entry.subarray(13)]);
  }
}
