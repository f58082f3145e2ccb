import { decodePlacementCommand } from "#placement";
import { isVacancy } from "#proto";
import type { Experiment } from "../mutants/hunt.ts";
import { replacing } from "../mutants/mutant.ts";
import { ModelledNode } from "./model/node.ts";
import { PlacementLog } from "./model/placement-log.ts";
import { type ConvergencePlan, calmPlan, type Fault } from "./plan.ts";
import { describeDivergence, runConvergence } from "./run.ts";

/** A deliberate bug in placement. */
interface ConvergenceMutant {
  readonly name: string;
  readonly plan: Partial<ConvergencePlan>;
  /** @returns a function that removes the bug */
  readonly patch: () => () => void;
}

type Command = ReturnType<typeof decodePlacementCommand>;

const slowCopies = { move_bytes_per_s: 2 * 2 ** 20 };
const pressure = { demand: 0.45, isClosedLoop: false, hasHotKey: false, capacities: [1] };
const quiet = { actions: [], faults: [] };

function permanent(kind: Fault["kind"], victim: Fault["victim"], at: string): Fault[] {
  return [{ kind, victim, at, delayMs: 0, forMs: Number.POSITIVE_INFINITY }];
}

/** Takes one kind of decision from placement: its commands are rejected. */
function without(isLost: (command: Command, state: PlacementLog["state"]) => boolean): () => () => void {
  return () =>
    replacing(
      PlacementLog.prototype,
      "apply",
      (apply) =>
        function (this: PlacementLog, commands) {
          return commands.flatMap((command) =>
            isLost(decodePlacementCommand(command), this.state)
              ? [{ ok: false, detail: "the mutant rejects this" } as const]
              : apply.call(this, [command]),
          );
        },
    );
}

function endsAt(step: string, command: Command, { operations }: PlacementLog["state"]): boolean {
  const row = command.name === "operation.end" ? operations.get(command.id) : undefined;
  return row?.steps[row.at]?.kind === step;
}

const mutants: readonly ConvergenceMutant[] = [
  {
    name: "local-reads-count-for-leader",
    plan: {
      nodes: 3,
      requestsPerSecond: 600,
      hasOneAddress: true,
      pressure: { ...pressure, demand: 0.55 },
      episodes: [quiet, quiet, quiet],
    },
    patch: () =>
      replacing(
        ModelledNode.prototype,
        "ratesOf",
        (ratesOf) =>
          function (this: ModelledNode, replica) {
            const own = ratesOf.call(this, replica);
            if (own?.cpu === undefined) return own;
            const { leaderCores, applyCores, readCores } = own.cpu;
            return { ...own, cpu: { leaderCores: leaderCores + readCores, applyCores, readCores: 0 } };
          },
      ),
  },
  {
    name: "saturated-node-keeps-its-load",
    plan: { requestsPerSecond: 600, pressure: { ...pressure, isClosedLoop: true, demand: 2 } },
    patch: without((command) => command.name === "job.begin" && command.job.trigger === "load"),
  },
  {
    name: "needless-split-stays",
    plan: {
      nodes: 3,
      shards: 2,
      requestsPerSecond: 600,
      pressure: { ...pressure, isClosedLoop: true, demand: 2 },
      episodes: [{ ...quiet, load: "shifts" }],
    },
    patch: without((command) => command.name === "operation.begin" && command.kind === "merge"),
  },
  {
    name: "decommission-keeps-full-target",
    plan: {
      shards: 20,
      episodes: [{ actions: ["decommission"], faults: permanent("fillDisk", "target", "caughtUp") }],
    },
    patch: without((command, { jobs }) => {
      if (command.name !== "operation.begin") return false;
      const task = jobs.get(command.job ?? 0)?.tasks[command.task ?? 0];
      return task !== undefined && task.to !== command.move?.to;
    }),
  },
  {
    name: "move-waits-for-dead-target",
    plan: {
      settings: { down_after_ms: 60_000 },
      episodes: [{ actions: ["move"], faults: permanent("kill", "target", "caughtUp") }],
    },
    patch: without((command, state) => endsAt("caughtUp", command, state)),
  },
  {
    name: "freeze-waits-for-dead-follower",
    plan: { nodes: 3, episodes: [{ actions: ["merge"], faults: permanent("kill", "follower", "freeze") }] },
    patch: without((command, state) => endsAt("freeze", command, state)),
  },
  {
    name: "keyspace-needs-every-node",
    plan: { nodes: 3, episodes: [{ actions: ["drain", "createKeyspace"], faults: [] }] },
    patch: without(
      (command) => command.name === "keyspace.create" && command.placements.some((on) => on.some(isVacancy)),
    ),
  },
  {
    name: "repair-waits-for-copy",
    plan: {
      shards: 1,
      settings: { ...slowCopies, down_after_ms: 5_000 },
      episodes: [{ actions: ["move"], faults: permanent("kill", "follower", "caughtUp") }],
    },
    patch: without((command) => command.name === "operation.end" && command.state === "cancelled"),
  },
];

export const convergenceExperiments: readonly Experiment[] = mutants.map(({ name, plan, patch }) => ({
  name,
  run(seed, isMutated) {
    const restore = isMutated ? patch() : undefined;
    try {
      const result = runConvergence({ ...calmPlan(seed), ...plan });
      const { violation } = result;
      return (
        violation && { violation, report: describeDivergence(result, `--mutants --only ${name} --verbose`) }
      );
    } finally {
      restore?.();
    }
  },
}));
