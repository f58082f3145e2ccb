import { type GroupId, placementGroup } from "#proto";
import { Violation } from "../../checker/violation.ts";
import type { ModelledCluster } from "../model/cluster.ts";
import type { ModelledGroup } from "../model/group.ts";
import type { Job, Operation } from "../model/placement-log.ts";
import { canLead, isHealthy, shardsOn, targetsOf, zoneCost } from "./truth.ts";

/** The longest timeout of a step that waits for no copy is 30 s. */
const stalledMsMax = 35_000;
const deadTargetMsMax = 30_000;
/** A request to a frozen shard fails after 5 s. */
const frozenMsMax = 4_000;
const repairDelayMsMax = 10_000;

interface Wait {
  readonly check: string;
  readonly what: string;
  readonly limitMs: number;
  /** A wait starts again when this value changes. */
  readonly progress?: unknown;
}

/**
 * Every operation ends, or names a blocker that no other plan avoids. A wait counts only while its group and
 * placement have a leader, and starts again in a new placement term, as placement's timeouts do.
 */
export class ProgressCheck {
  readonly #cluster: ModelledCluster;
  readonly #changedMs = new Map<GroupId, number>();
  /** The time at which any replica was last copied, added or removed. */
  #movedMs = 0;
  #sinceMs = new Map<string, number>();

  constructor(cluster: ModelledCluster) {
    this.#cluster = cluster;
    cluster.listeners.push(({ group, kind }) => {
      this.#changedMs.set(group, cluster.clock.nowMs());
      if (kind === "copied" || kind === "added" || kind === "removed") this.#movedMs = cluster.clock.nowMs();
    });
  }

  /** @throws Violation if an avoidable wait has lasted too long */
  poll(): void {
    const nowMs = this.#cluster.clock.nowMs();
    const { term, leader } = this.#cluster.group(placementGroup);
    const before = this.#sinceMs;
    this.#sinceMs = new Map();
    if (leader === undefined) return;
    for (const { check, what, limitMs, progress } of this.#waits()) {
      const key = `${term} ${what} ${progress}`;
      const sinceMs = before.get(key) ?? nowMs;
      if (nowMs - sinceMs > limitMs) throw new Violation(check, `${what} for over ${limitMs / 1000} s`);
      this.#sinceMs.set(key, sinceMs);
    }
  }

  /** Whether an operation or a job is running that nothing blocks. */
  get hasWork(): boolean {
    return this.#sinceMs.size > 0;
  }

  /** At rest, whatever still runs must name its blocker. @returns the number of blocked operations */
  checkBlockers(): number {
    const { operations, jobs } = this.#cluster.log;
    for (const { id, kind } of [...operations, ...jobs]) {
      const response = this.#cluster.admin("operations.get", { id: String(id) });
      const view =
        response.kind === "ok" ? (response.body as { state: string; blocked_by?: string }) : undefined;
      if (view === undefined || (view.state === "running" && view.blocked_by === undefined))
        throw new Violation("a blocked operation names its blocker", `${kind} ${id} names none`);
    }
    return operations.length + jobs.length;
  }

  *#waits(): Generator<Wait> {
    const { log, groups } = this.#cluster;
    for (const operation of log.operations) {
      const group = groups.get(operation.group);
      const target = groups.get(operation.target ?? operation.group);
      if (group?.leader !== undefined && target?.leader !== undefined) yield* this.#waitsOf(operation, group);
    }
    for (const job of log.jobs) {
      if (!this.#canProceed(job)) continue;
      const open = job.tasks.filter(({ state }) => state === "waiting").length;
      const what = `${job.kind} ${job.id} could proceed, but has not`;
      yield { check: "operations end", what, limitMs: stalledMsMax, progress: `${this.#movedMs} ${open}` };
    }
  }

  *#waitsOf({ id, kind, steps, at, move }: Operation, group: ModelledGroup): Generator<Wait> {
    const cluster = this.#cluster;
    const step = steps[at]?.kind;
    const name = `${kind} ${id} of group ${group.id}`;
    const progress = step === "turn" ? this.#movedMs : this.#changedMs.get(group.id);
    yield {
      check: "operations end",
      what: `${name} is at step ${at + 1} (${step})`,
      limitMs: stalledMsMax,
      progress,
    };
    if (group.frozen !== undefined)
      yield { check: "a merge fails no request", what: `shard ${group.id} is frozen`, limitMs: frozenMsMax };
    if (step !== "caughtUp" || move?.to === undefined) return;
    if (!cluster.node(move.to).isReachable)
      yield {
        check: "a move gives up a dead target",
        what: `${name} waits for n${move.to}`,
        limitMs: deadTargetMsMax,
      };
    const dead = group.on.filter((node) => node !== move.to && this.#isRecordedDown(node));
    const isRepairing = cluster.log.operations.some((other) => other.kind === "repair");
    if (kind !== "move_replica" || dead.includes(move.from ?? 0) || isRepairing) return;
    if (dead.some((node) => targetsOf(cluster, group, node).length > 0))
      yield { check: "R107", what: `${name} delays a repair`, limitMs: repairDelayMsMax };
  }

  /** A new placement leader waits `down_after_ms` again, unless its predecessor has recorded the failure. */
  #isRecordedDown(node: number): boolean {
    return this.#cluster.log.state.nodes.get(node)?.downSinceMicros !== undefined;
  }

  #canProceed({ kind, node: id }: Job): boolean {
    const cluster = this.#cluster;
    // It waits for the replicas of an absent node until that node is down.
    if (kind === "delete_keyspace")
      return [...cluster.nodes.values()].every((node) => node.isReachable || this.#isRecordedDown(node.id));
    if (id === undefined) return true;
    const node = cluster.node(id);
    if (kind === "drain") {
      const led = [...node.replicas.values()].filter((replica) => replica.group.leader === replica);
      return led.every(({ group }) =>
        group.members.some((other) => isHealthy(cluster, cluster.node(other.node.id))),
      );
    }
    const shards = shardsOn(cluster, node);
    if (shards.length === 0) return !cluster.group(placementGroup).on.includes(id);
    // A shard gives up no zone while a node that could keep it may return.
    const mayReturn = [...cluster.nodes.values()].some(
      (other) => !other.isReachable && !this.#isRecordedDown(other.id),
    );
    // A leader cannot remove itself (R10). Unless an absent voter may return, its repair yields a successor.
    const canLeave = ({ on }: ModelledGroup): boolean =>
      !mayReturn || on.length === 1 || on.some((other) => other !== id && canLead(cluster, other));
    return shards
      .filter(canLeave)
      .some((shard) =>
        targetsOf(cluster, shard, id).some((to) => !mayReturn || zoneCost(cluster, shard, id, to.id) <= 0),
      );
  }
}
