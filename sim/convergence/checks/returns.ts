import { Violation } from "../../checker/violation.ts";
import type { Change } from "../model/change.ts";
import type { Operation } from "../model/placement-log.ts";
import type { Scenario } from "../scenario.ts";
import { targetsOf } from "./truth.ts";

/** Placement decides on reports that can be this much older than an outside change. */
const reactionMs = 5_000;

const leaderAwayMsMin = 60_000;
const reliefKeptMs = 600_000;

/**
 * Without an outside change, no replica returns to a node that it has left. A leader may return once, after a
 * minute, because the moves of replicas change the best choice of leaders.
 */
export class ReturnCheck {
  readonly #scenario: Scenario;
  /** When placement decided on each departure, by its description. */
  readonly #leftMs = new Map<string, number>();

  /** The time of each return of a leader. */
  readonly #returnedMs = new Map<string, number>();

  /** The shards that moved to the only node that could take them. A repair or growth may need the source. */
  readonly #lackedNodes = new Set<string>();

  /** The group and node of each replica that a background or single move has removed. */
  readonly #moved = new Set<string>();

  /** The departures that have relieved a saturated node, and the time of the last one. */
  readonly #relieved = new Set<string>();
  #reliefMs = Number.NEGATIVE_INFINITY;

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
    scenario.cluster.listeners.push((change) => this.#onChange(change));
  }

  readonly hasLeft = (group: number, node: number): boolean => this.#moved.has(`${group} ${node}`);

  #onChange(change: Change): void {
    const { cluster } = this.#scenario;
    if (change.kind === "copied") return;
    const operation = cluster.log.operations.find(({ group }) => group === change.group);
    if (operation === undefined) return;
    // A split or a merge makes another shard of it.
    const shard = `group ${change.group} (version ${cluster.group(change.group).descriptor.epoch.version})`;
    if (change.kind === "transfer" && operation.kind === "transfer_leader") {
      this.#arrive(`the leader of ${shard}`, change.to, operation);
      this.#leave(`the leader of ${shard}`, change.from, operation);
    }
    if (operation.kind === "merge" || operation.kind === "remove_learner") return;
    const isForSafety = operation.kind === "replica_count" || operation.kind === "repair";
    if (change.kind === "added" && isForSafety && this.#lackedNodes.has(shard)) return;
    if (change.kind === "added" && targetsOf(cluster, cluster.group(change.group)).length === 0) {
      this.#lackedNodes.add(shard);
      // A replica must leave a full disk, even if its only target is a node that it has left (R39).
      if (operation.reason.includes("is low on disk space")) return;
    }
    if (change.kind === "added") this.#arrive(`a replica of ${shard}`, change.node, operation);
    if (change.kind !== "removed") return;
    this.#leave(`a replica of ${shard}`, change.node, operation);
    if (operation.kind === "move_replica" && operation.job === undefined)
      this.#moved.add(`${change.group} ${change.node}`);
  }

  #leave(what: string, node: number, operation: Operation): void {
    const { clock, log } = this.#scenario.cluster;
    const job = log.state.jobs.get(operation.job ?? 0);
    const { startedMicros } = job ?? operation;
    const leftMs = clock.nowMs() - (clock.wallMicros() - startedMicros) / 1000;
    this.#leftMs.set(`${what} ${node}`, leftMs);
    this.#relieved.delete(`${what} ${node}`);
    if (job?.trigger !== "load") return;
    this.#reliefMs = clock.nowMs();
    const action = operation.kind === "transfer_leader" ? "transfer_leader" : "move";
    if (
      job.tasks.some((task) => task.shard === operation.group && task.action === action && task.from === node)
    )
      this.#relieved.add(`${what} ${node}`);
  }

  #arrive(what: string, node: number, { kind, reason, job }: Operation): void {
    const leftMs = this.#leftMs.get(`${what} ${node}`);
    if (leftMs === undefined || leftMs <= this.#scenario.disturbedMs + reactionMs) return;
    // A saturated node must be relieved, wherever the room is. `LoadCheck` limits how often a shard moves.
    if (this.#scenario.cluster.log.state.jobs.get(job ?? 0)?.trigger === "load") return;
    // A relief changes the counts as an outside change does, but balancing must not undo the relief itself.
    const isRelief = this.#relieved.has(`${what} ${node}`) && reason.includes("are unbalanced");
    if (isRelief ? this.#scenario.nowMs - leftMs >= reliefKeptMs : leftMs <= this.#reliefMs + reactionMs)
      return;
    const { nowMs, disturbedMs } = this.#scenario;
    const isFirst = (this.#returnedMs.get(`${what} ${node}`) ?? 0) <= disturbedMs;
    this.#returnedMs.set(`${what} ${node}`, nowMs);
    if (kind === "transfer_leader" && isFirst && nowMs - leftMs >= leaderAwayMsMin) return;
    throw new Violation(
      "nothing returns",
      `${what} returns to n${node}, which it left at ${leftMs / 1000} s: ${reason}`,
    );
  }
}
