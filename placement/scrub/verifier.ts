import { type GroupId, placementGroup } from "#proto";
import type { Clock } from "#runtime";
import { needsReading } from "../checkers/sound-copies.ts";
import { type CopiesRead, isVoter, type Model } from "../model/model.ts";
import { differingKinds } from "../state/scrubs.ts";
import type { Checks } from "./checks.ts";
import type { CheckResult } from "./group-check.ts";

/** The pause before a group is read again doubles between these limits. */
const pauseMsMin = 1_000;
const pauseMsMax = 600_000;
/** A block that was cached after the damage was reported counts as read from the disk for this long. */
const cacheAgeMsMax = 600_000;
/** The most groups with busy nodes that one search of the queue skips. A search follows every check. */
const waitingMax = 1_000;

/** What the verifier needs of the placement leader. */
export interface VerifierLeader {
  /** Whether a node has stopped its replicas because of damage. It needs no model. */
  readonly hasWithdrawnNodes: boolean;
  /** The results, which later models contain. */
  readonly copiesRead: Map<GroupId, CopiesRead>;
  recentModel(): Model | undefined;
  changed(): void;
}

/**
 * Reads the other copies of each group that has a voter on a damaged store, before that voter is given up
 * (R117). Its checks take precedence over scrubs, and run even if those are turned off.
 */
export class Verifier {
  readonly #clock: Clock;
  readonly #leader: VerifierLeader;
  readonly #checks: Checks;
  readonly #pauses = new Map<GroupId, { readonly ms: number; readonly untilMs: number }>();
  #queue = new Set<GroupId>();
  /** When the first of the present damaged stores was noticed. */
  #sinceMs: number | undefined;

  constructor(clock: Clock, leader: VerifierLeader, checks: Checks) {
    this.#clock = clock;
    this.#leader = leader;
    this.#checks = checks;
  }

  /** Call periodically. */
  tick(): void {
    if (!this.#leader.hasWithdrawnNodes) return this.stop();
    const nowMs = this.#clock.nowMs();
    this.#sinceMs ??= nowMs;
    const model = this.#leader.recentModel();
    if (model?.warm !== true) return;
    if (this.#queue.size === 0) {
      const wanted = [model.placement, ...model.shards.values()].filter((group) =>
        needsReading(model, group),
      );
      const ready = wanted.filter(({ id }) => (this.#pauses.get(id)?.untilMs ?? nowMs) <= nowMs);
      this.#queue = new Set(ready.map(({ id }) => id).filter((id) => !this.#checks.has(id, "verification")));
    }
    this.#startChecks(model);
  }

  stop(): void {
    this.#checks.cancel("verification");
    this.#leader.copiesRead.clear();
    this.#pauses.clear();
    this.#queue.clear();
    this.#sinceMs = undefined;
  }

  #startChecks(model: Model): void {
    const nowMs = this.#clock.nowMs();
    const freshSinceMs = Math.max(this.#sinceMs ?? nowMs, nowMs - cacheAgeMsMax);
    const busy = this.#checks.busyNodes("verification");
    let waiting = 0;
    for (const id of this.#queue) {
      if (waiting >= waitingMax) return;
      const group = id === placementGroup ? model.placement : model.shards.get(id);
      if (group === undefined || !needsReading(model, group)) {
        this.#queue.delete(id);
        continue;
      }
      const replicas = group.descriptor.replicas.filter((r) => isVoter(r) && group.working.has(r.replicaId));
      if (replicas.some(({ nodeId }) => busy.has(nodeId))) {
        waiting += 1;
        continue;
      }
      this.#queue.delete(id);
      for (const { nodeId } of replicas) busy.add(nodeId);
      const plan = { purpose: "verification", group: id, replicas, run: undefined, freshSinceMs } as const;
      this.#checks.start(model, plan, (result) => this.#onResult(id, result));
    }
  }

  #onResult(group: GroupId, { compared, problems }: CheckResult): void {
    const atMs = this.#clock.nowMs();
    const agree = compared !== undefined && differingKinds(compared).length === 0;
    const whole = new Set(agree ? compared.replicas.map(({ replicaId }) => replicaId) : []);
    this.#leader.copiesRead.set(group, { atMs, version: compared?.version, whole, problems });
    this.#leader.changed();
    const lastMs = problems.length === 0 ? 0 : (this.#pauses.get(group)?.ms ?? 0);
    const ms = Math.min(Math.max(2 * lastMs, pauseMsMin), pauseMsMax);
    this.#pauses.set(group, { ms, untilMs: atMs + ms });
    const model = this.#leader.recentModel();
    if (model !== undefined) this.#startChecks(model);
  }
}
