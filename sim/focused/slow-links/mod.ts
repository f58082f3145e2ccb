/**
 * R144: all links are steadily slow, up to a round trip of one second, and no other fault occurs. Every
 * operation of the API must finish, beside transactions and under the default timeouts of the nodes.
 * @module
 */
import { StepTimeout, seededRandom } from "#runtime";
import { calmLink } from "#transport/testing";
import { calmPlan } from "../../mutants/calm-plan.ts";
import { replacing } from "../../mutants/mutant.ts";
import { type Plan, pickPartition } from "../../plan.ts";
import { pickOne } from "../../workload/choices.ts";
import type { Focus, FocusedRun } from "../run.ts";
import { adminScripts, changeRole, keepHistory, move, reshape, stopBalancing } from "./admin-calls.ts";
import { Api } from "./api.ts";
import { dataScripts, type Script, snapshots, transact } from "./data-calls.ts";

const roundTripMsMin = 100;
const roundTripMsMax = 1_000;
const scriptMsMax = 900_000;

/** A seed runs one part, because its cost grows with the virtual time, the nodes and the shards. */
interface Part {
  readonly size: Pick<Plan, "nodes" | "shards" | "statelessRouters">;
  readonly phases: (run: FocusedRun) => Promise<void>;
}

const parts: readonly [Part, ...Part[]] = [
  {
    size: { nodes: 3, shards: 3, statelessRouters: 0 },
    async phases(run) {
      await runTogether(run, { keepHistory });
      run.startClients("transactions", 1, 1_000, (random) => transact(new Api(run, random)));
      await runTogether(run, dataScripts);
      run.isLoading = false;
      await run.untilClientsFinish();
    },
  },
  {
    size: { nodes: 3, shards: 1, statelessRouters: 1 },
    async phases(run) {
      await runTogether(run, adminScripts);
      await runTogether(run, { changeRole });
    },
  },
  {
    size: { nodes: 3, shards: 1, statelessRouters: 0 },
    phases: (run) => runTogether(run, { reshape }),
  },
  {
    size: { nodes: 4, shards: 1, statelessRouters: 0 },
    phases: (run) => runTogether(run, { move }),
  },
];

/** So many consecutive seeds use every operation. */
export const partCount: number = parts.length;

export const slowLinks: Focus = {
  name: "slow-links",
  plan,
  phases: (run) => formAndRun(run, partOf(run.plan.seed)),
  mutants: [
    {
      name: "step-timeout-stays-fixed",
      about: "R144: each retry of an inner step has the limit of its first attempt",
      runs: {
        plan: (seed) => ({ ...planWith(seed, 320), ...parts[0].size, early: false }),
        phases: (run) => formAndRun(run, { phases: () => runTogether(run, { snapshots }) }),
      },
      install: () =>
        replacing(
          StepTimeout.prototype,
          "begin",
          (begin) =>
            function (this: StepTimeout, ...limits) {
              return { ...begin.apply(this, limits), end: () => false };
            },
        ),
    },
  ],
};

function partOf(seed: number): Part {
  return parts[seed % parts.length] ?? parts[0];
}

/** A quarter of the seeds have the slowest links. */
function plan(seed: number): Plan {
  const random = seededRandom(`slow-links/${seed}`);
  const drawnMs = roundTripMsMin + random.below(roundTripMsMax - roundTripMsMin);
  const roundTripMs = random.chance(0.25) ? roundTripMsMax : drawnMs;
  return { ...planWith(seed, roundTripMs), partition: pickPartition(random) };
}

export function planWith(seed: number, roundTripMs: number): Plan {
  const random = seededRandom(`slow-links plan/${seed}`);
  const calm = calmPlan(seed);
  const delayMsMax = roundTripMs / 2;
  const network = { ...calm.network, delayMsMin: delayMsMax * pickOne(random, [1, 0.8]), delayMsMax };
  return { ...calm, ...partOf(seed).size, network, busyShare: 0, early: random.chance(0.5) };
}

/** With `plan.early`, the links are slow before the cluster forms. */
async function formAndRun(run: FocusedRun, part: Pick<Part, "phases">): Promise<void> {
  const { cluster, plan } = run;
  const slowDown = (): void => cluster.setNetwork({ ...calmLink, ...plan.network });
  if (plan.early) slowDown();
  await run.form();
  await runTogether(run, { stopBalancing });
  slowDown();
  run.note(`the round trip is ${2 * plan.network.delayMsMax} ms`);
  await part.phases(run);
}

async function runTogether(run: FocusedRun, scripts: Readonly<Record<string, Script>>): Promise<void> {
  const apiOf = (name: string): Api => new Api(run, run.world.random.fork(name));
  await run.complete(`the scripts ${Object.keys(scripts).join(", ")} end`, scriptMsMax, () =>
    Promise.all(Object.entries(scripts).map(([name, script]) => script(apiOf(name)))),
  );
}
