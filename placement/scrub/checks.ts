import type { GroupId, NodeId, ReplicaDescriptor } from "#proto";
import { invariant } from "#runtime";
import { omitsDamagedEvidence } from "../checkers/sound-copies.ts";
import type { PlacementDependencies } from "../dependencies.ts";
import { type Model, nameOf } from "../model/model.ts";
import type { Command, ProposalOutcome } from "../state/commands.ts";
import { checkCoverage, differingKinds, scrubRowOf } from "../state/scrubs.ts";
import { type CheckResult, GroupCheck } from "./group-check.ts";

/** What checks need of the placement leader. */
export interface CheckLeader {
  readonly term: number;
  record(command: Command, done: (result: ProposalOutcome) => void): void;
}

/** A `verification` reads the copies that remain beside a damaged store (R117). */
export type Purpose = "scrub" | "verification";

export interface CheckPlan {
  readonly purpose: Purpose;
  readonly group: GroupId;
  /** At least one. */
  readonly replicas: readonly ReplicaDescriptor[];
  /** The id of the operator's run, if the check is part of one. */
  readonly run: number | undefined;
  /** A block that a node has cached before this monotonic time must be read from the disk. */
  readonly freshSinceMs: number;
}

interface Running {
  readonly purpose: Purpose;
  readonly check: GroupCheck;
}

/** Runs the checks of one placement term, and logs their results. A node takes part in one at a time. */
export class Checks {
  readonly #parts: PlacementDependencies;
  readonly #leader: CheckLeader;
  readonly #running = new Map<GroupId, Running>();
  #started = 0;

  constructor(parts: PlacementDependencies, leader: CheckLeader) {
    this.#parts = parts;
    this.#leader = leader;
  }

  get reading(): readonly { readonly shard: GroupId; readonly bytes: number }[] {
    return [...this.#running].map(([shard, { check }]) => ({ shard, bytes: check.readBytes }));
  }

  get count(): number {
    return this.#running.size;
  }

  has(group: GroupId, purpose: Purpose): boolean {
    return this.#running.get(group)?.purpose === purpose;
  }

  /** The nodes of all checks, or of those with the purpose `only`. */
  busyNodes(only?: Purpose): Set<NodeId> {
    const running = [...this.#running.values()].filter(({ purpose }) => purpose === (only ?? purpose));
    return new Set(running.flatMap(({ check }) => check.nodes));
  }

  cancel(purpose: Purpose): void {
    this.#cancelIf((running) => running.purpose === purpose);
  }

  /**
   * Starts a check, and cancels an earlier one of its group. A verification also cancels the scrubs on its
   * nodes; any other check needs idle nodes.
   * @param done - runs after the result has been logged, unless the check is cancelled
   */
  start(model: Model, plan: CheckPlan, done: (result: CheckResult, isFull: boolean) => void): void {
    const { rpc, clock } = this.#parts;
    const { purpose, group, replicas, run, freshSinceMs } = plan;
    const sharesNode = ({ check }: Running): boolean => replicas.some((r) => check.nodes.includes(r.nodeId));
    const mayYield = (other: Running): boolean => purpose === "verification" && other.purpose === "scrub";
    invariant(
      [...this.#running.values()].filter(sharesNode).every(mayYield),
      "only a verification takes the nodes of a check, and only those of a scrub (R117)",
    );
    this.#cancelIf((running, id) => id === group || sharesNode(running));
    this.#started += 1;
    const atMicros = clock.wallMicros();
    const isUrgent = purpose === "verification" || run !== undefined;
    const onResult = (found: CheckResult): void => {
      this.#recordFailure(model, group, found);
      const result = keepingEvidence(model, group, found);
      this.#recordComparison(result, atMicros, run ?? 0, (isFull) => {
        if (this.#running.get(group)?.check !== check) return;
        this.#running.delete(group);
        done(result, isFull);
      });
    };
    const check: GroupCheck = new GroupCheck({
      rpc,
      clock,
      request: { check: `${this.#leader.term}.${this.#started}`, group, isUrgent },
      freshSinceMs,
      replicas,
      nameOf: (node) => nameOf(model, node),
      done: onResult,
    });
    this.#running.set(group, { purpose, check });
    check.start();
  }

  #cancelIf(matches: (running: Running, group: GroupId) => boolean): void {
    for (const [group, running] of this.#running) {
      if (!matches(running, group)) continue;
      running.check.cancel();
      this.#running.delete(group);
    }
  }

  /** Logs a failure, unless the group's row already shows it. If the command is lost, the next check does. */
  #recordFailure({ state }: Model, group: GroupId, { problems, unreadable }: CheckResult): void {
    const row = scrubRowOf(state, group);
    const isNews = row.state === "ok" || unreadable.some((node) => row.unreadable?.includes(node) !== true);
    if (problems.length > 0 && isNews)
      this.#leader.record({ name: "scrub.fail", group, unreadable }, () => {});
  }

  #recordComparison(
    { compared }: CheckResult,
    atMicros: number,
    run: number,
    done: (isFull: boolean) => void,
  ): void {
    if (compared === undefined) return done(false);
    const comparison = { ...compared, atMicros };
    if (differingKinds(comparison).length > 0)
      this.#parts.logger.error({ comparison }, "the replicas of a shard differ");
    this.#leader.record({ name: "scrub.record", comparison, run }, (result) =>
      done(typeof result !== "string" && result.ok && result.value === checkCoverage.full),
    );
  }
}

/** Turns a further mismatch into a failed check, if its record would release a damaged store (R117). */
function keepingEvidence(model: Model, group: GroupId, result: CheckResult): CheckResult {
  const { compared } = result;
  if (compared === undefined || differingKinds(compared).length === 0) return result;
  if (!omitsDamagedEvidence(model, scrubRowOf(model.state, group), compared.replicas)) return result;
  return { ...result, compared: undefined, problems: [...result.problems, "its replicas still differ"] };
}
