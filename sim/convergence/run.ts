import { unexpectedException, Violation } from "../checker/violation.ts";
import { LoadCheck } from "./checks/load.ts";
import { MovedBytesCheck } from "./checks/moved-bytes.ts";
import { ProgressCheck } from "./checks/progress.ts";
import { remainingWork } from "./checks/rest.ts";
import { ReturnCheck } from "./checks/returns.ts";
import { needlessBoundaries, SplitCheck } from "./checks/splits.ts";
import { isHealthy, membershipOf } from "./checks/truth.ts";
import { StepFaults } from "./faults.ts";
import type { Operation } from "./model/placement-log.ts";
import { act } from "./operator.ts";
import type { ConvergencePlan, Episode } from "./plan.ts";
import { Scenario } from "./scenario.ts";
import { changeData, changeLoad, startLoad } from "./workload.ts";

const pollMs = 500;
/** A cluster is at rest after this time without a change. Most of placement's cool-downs last a minute. */
const restMs = 65_000;
/** A new cluster has no failures to cool down from, but its rates need time to rise. */
const firstRestMs = 20_000;
/** Work may wait this long without any change: for `down_after_ms`, or after a failed split. */
const idleMsMax = 330_000;
/** A needless boundary stays for ten minutes. */
const needlessMsMax = 660_000;
const settleMsMax = 3_600_000;
/** The few faults of an episode cannot explain more failed operations of one group. */
const failuresMax = 12;
const eventsShownMax = 60;

export interface ConvergenceResult extends Pick<Scenario, "plan" | "faults" | "exercised" | "events"> {
  /** The operations and jobs that placement began. */
  readonly operations: number;
  readonly violation: Violation | undefined;
}

/** Runs the episodes of a plan, each until the cluster is at rest. */
export function runConvergence(plan: ConvergencePlan): ConvergenceResult {
  const scenario = new Scenario(plan);
  let violation: Violation | undefined;
  try {
    new Run(scenario).run();
  } catch (error) {
    violation = error instanceof Violation ? error : unexpectedException(error);
  }
  const { faults, exercised, events, cluster } = scenario;
  const operations = cluster.log.state.counters.operation - 1;
  return { plan, faults, exercised, events, operations, violation };
}

/** @param flags - those of `npm run sim` that select the kind of run */
export function describeDivergence({ plan, violation, events }: ConvergenceResult, flags: string): string {
  const { episodes: _, ...cluster } = plan;
  const replay = `replay: npm run sim -- ${flags} --seeds 1 --from ${plan.seed}`;
  return [
    `seed ${plan.seed}: ${violation?.message}`,
    JSON.stringify(cluster),
    ...events.slice(-eventsShownMax),
    replay,
  ].join("\n  ");
}

class Run {
  readonly #scenario: Scenario;
  readonly #progress: ProgressCheck;
  readonly #movedBytes: MovedBytesCheck;
  readonly #returns: ReturnCheck;
  readonly #load: LoadCheck;
  readonly #splits: SplitCheck;
  #faults: StepFaults | undefined;
  #running = new Map<number, Operation>();
  /** The failed operations of each group in this episode. */
  readonly #failures = new Map<number, number>();
  #changedMs = 0;

  constructor(scenario: Scenario) {
    const { cluster } = scenario;
    this.#scenario = scenario;
    this.#progress = new ProgressCheck(cluster);
    this.#movedBytes = new MovedBytesCheck(cluster);
    this.#load = new LoadCheck(cluster);
    this.#splits = new SplitCheck(cluster);
    this.#returns = new ReturnCheck(scenario);
    cluster.log.onApplied = () => this.#followOperations();
    cluster.listeners.push(() => {
      this.#changedMs = scenario.nowMs;
    });
  }

  run(): void {
    this.#poll();
    startLoad(this.#scenario);
    this.#settle(this.#scenario.plan.pressure === undefined ? firstRestMs : restMs);
    for (const episode of this.#scenario.plan.episodes) this.#play(episode);
  }

  #poll(): void {
    this.#progress.poll();
    this.#load.poll(this.#scenario.disturbedMs);
    this.#scenario.cluster.clock.after(pollMs, () => this.#poll());
  }

  #play({ actions, faults, data, load }: Episode): void {
    const scenario = this.#scenario;
    const { cluster, random } = scenario;
    const hasOneCause =
      actions.length === 1 && faults.length === 0 && data === undefined && load === undefined;
    // Otherwise a new node also unblocks the work that an earlier fault has left.
    const isIntact = [...cluster.nodes.values()].every(
      (node) => isHealthy(cluster, node) || membershipOf(cluster, node.id) === "decommissioned",
    );
    this.#movedBytes.begin();
    this.#load.beginEpisode();
    this.#failures.clear();
    this.#faults = new StepFaults(scenario, faults);
    if (data !== undefined) changeData(scenario, data);
    if (load !== undefined) changeLoad(scenario, load);
    for (const action of actions) {
      act(scenario, action);
      cluster.run(random.below(8_000));
    }
    this.#settle(restMs);
    if (this.#load.jobs > 0) scenario.count(`jobs for load that ${load ?? "is steady"}`, this.#load.jobs);
    const isBounded =
      hasOneCause &&
      isIntact &&
      scenario.plan.pressure === undefined &&
      (actions[0] === "join" || actions[0] === "decommission");
    if (!isBounded) return;
    const { copiedMib, neededMib } = this.#movedBytes.check();
    scenario.count(`${actions[0]}: MiB copied`, copiedMib);
    scenario.count(`${actions[0]}: MiB needed`, neededMib);
  }

  #settle(quietMs: number): void {
    const scenario = this.#scenario;
    const endMs = scenario.nowMs + settleMsMax;
    while (scenario.nowMs < endMs) {
      scenario.cluster.run(5_000);
      const idleMs = scenario.nowMs - Math.max(this.#changedMs, scenario.disturbedMs, scenario.scheduledMs);
      if (idleMs < quietMs || this.#progress.hasWork) continue;
      const work = remainingWork(scenario.cluster, this.#returns.hasLeft).next().value;
      if (work !== undefined && idleMs > idleMsMax) throw new Violation("no work remains", work);
      if (work !== undefined) continue;
      const needless = needlessBoundaries(scenario.cluster).next().value;
      if (needless !== undefined && idleMs > needlessMsMax) throw new Violation("R145", needless);
      if (needless !== undefined) continue;
      if (this.#progress.checkBlockers() > 0) scenario.count("rest with a blocked operation");
      return scenario.note("at rest");
    }
    throw new Violation("the cluster comes to rest", `it still changes after ${settleMsMax / 1000} s`);
  }

  #countFailure({ group, kind, detail }: Operation): void {
    const failures = (this.#failures.get(group) ?? 0) + 1;
    this.#failures.set(group, failures);
    if (failures > failuresMax)
      throw new Violation("the cluster comes to rest", `${kind} of group ${group} keeps failing: ${detail}`);
  }

  #followOperations(): void {
    const scenario = this.#scenario;
    const { operations, state } = scenario.cluster.log;
    const before = this.#running;
    this.#running = new Map(operations.map((row) => [row.id, row]));
    for (const id of before.keys()) {
      const row = state.operations.get(id);
      if (row?.state === "failed") this.#countFailure(row);
      if (row?.state === "failed" || row?.state === "cancelled")
        scenario.note(`${row.kind} ${id} of group ${row.group} ${row.state}: ${row.detail}`);
    }
    for (const row of operations) {
      const previous = before.get(row.id);
      if (previous === row) continue;
      this.#changedMs = scenario.nowMs;
      if (previous === undefined) {
        scenario.note(`${row.kind} ${row.id} of group ${row.group}: ${row.reason}`);
        this.#splits.onBegin(row, scenario.disturbedMs);
      }
      this.#faults?.onStep(row);
    }
  }
}
