import { type NodeId, placementGroup } from "#proto";
import { lowSpaceThresholdBytes } from "#storage";
import { pickOne, pickSome } from "../workload/choices.ts";
import type { ModelledNode } from "./model/node.ts";
import type { Operation } from "./model/placement-log.ts";
import type { Fault } from "./plan.ts";
import type { Scenario } from "./scenario.ts";

/** Nothing can be required of placement without its quorum, so a fault that takes it ends after this time. */
const placementOutageMs = 8_000;

/** Injects an episode's faults at the steps of operations. */
export class StepFaults {
  readonly #scenario: Scenario;
  readonly #seen = new Set<string>();
  #waiting: readonly Fault[];

  constructor(scenario: Scenario, faults: readonly Fault[]) {
    this.#scenario = scenario;
    this.#waiting = faults;
  }

  onStep(operation: Operation): void {
    const step = operation.steps[operation.at]?.kind;
    const key = `${operation.kind} ${operation.at} ${step}`;
    if (this.#seen.has(key)) return;
    const due = this.#waiting.filter(({ at }) => at === step || at === this.#seen.size);
    this.#seen.add(key);
    this.#waiting = this.#waiting.filter((fault) => !due.includes(fault));
    for (const fault of due) {
      this.#scenario.count(`fault in ${operation.kind} at ${step}`);
      this.#scenario.schedule(fault.delayMs, () => this.#inject(fault, operation));
    }
  }

  #inject({ kind, victim, forMs }: Fault, operation: Operation): void {
    const scenario = this.#scenario;
    const { cluster, random, faults } = scenario;
    if (kind === "cancel") {
      scenario.disturb(`cancel operation ${operation.id}`);
      cluster.send("operations.cancel", { id: String(operation.id) }, () => {});
    } else if (kind === "newTerm") {
      scenario.disturb("a new placement term");
      const placement = cluster.group(placementGroup);
      placement.elect(pickOne(random, placement.on));
    } else {
      const node = cluster.nodes.get(this.#nodeOf(victim, operation) ?? 0);
      if (node?.isReachable !== true) return;
      breakNode(scenario, node, kind, forMs);
    }
    faults[kind] = (faults[kind] ?? 0) + 1;
  }

  /** Falls back on a follower if no node has that part. */
  #nodeOf(victim: Fault["victim"], { group: id, move }: Operation): NodeId | undefined {
    const { cluster, random } = this.#scenario;
    const group = cluster.groups.get(id);
    const leader = group?.leader?.node.id;
    const [follower] = pickSome(
      random,
      group?.on.filter((node) => node !== leader && node !== move?.to && node !== move?.from) ?? [],
      1,
    );
    return (
      { target: move?.to, source: move?.from, leader, follower, placement: cluster.leader?.id }[victim] ??
      follower
    );
  }
}

export function breakNode(
  scenario: Scenario,
  node: ModelledNode,
  kind: "kill" | "isolate" | "fillDisk",
  forMs: number,
): void {
  const { cluster, random } = scenario;
  scenario.disturb(`${kind} ${node.name}`);
  if (kind === "fillDisk") {
    // The first leaves no space, and the second leaves the disk low on it.
    const leftBytes = pickOne(random, [0, lowSpaceThresholdBytes(node.diskBytes) * 0.9]);
    node.foreignBytes += Math.max(0, Math.round(node.freeBytes - leftBytes));
  } else node[kind]();
  const healMs = cluster.group(placementGroup).hasQuorum() ? forMs : Math.min(forMs, placementOutageMs);
  if (healMs === Number.POSITIVE_INFINITY) return scenario.count("fault that is never healed");
  scenario.schedule(healMs, () => {
    scenario.disturb(`end of ${kind} ${node.name}`);
    if (kind === "fillDisk") node.foreignBytes = 0;
    else if (kind === "kill") node.start();
    else node.reconnect();
  });
}
