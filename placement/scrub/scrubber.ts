import { type GroupId, placementGroup, type ReplicaDescriptor, scrubSince } from "#proto";
import type { Cancel } from "#runtime";
import type { PlacementDependencies } from "../dependencies.ts";
import { isVoter, type Model, nameOf } from "../model/model.ts";
import type { Command, ProposalOutcome } from "../state/commands.ts";
import type { ScrubRow, ScrubRun } from "../state/records.ts";
import { descriptorOf, differingKinds, scrubAgeMs, scrubRowsOf } from "../state/scrubs.ts";
import type { PlacementState } from "../state/state.ts";
import { type CheckResult, GroupCheck } from "./group-check.ts";

const tickMsMax = 1_000;
/** A check wakes its group and writes two entries. This gap bounds the cost of many small shards. */
const backgroundGapMsMax = 3_000;
/** How many ticks a list of due groups is used for. Making it visits every shard. */
const listTicks = 10;
/** A new or moved shard is due after at most this time. */
const uncheckedMsMax = 3_600_000;
/** The longest delay before a background check that failed is repeated. */
const retryMsMax = 600_000;
/** A run tries a group this often, which outlasts an election or a split. */
const attemptsMax = 5;
const attemptPauseMs = 1_000;
/** The search for idle nodes follows every check of a run, so it passes over only this many groups. */
const waitingMax = 1_000;
/** Only a few background checks start before the next list. */
const backgroundQueueMax = 1_000;
/** Background checks empty a node's caches at most this often in one `scrub_interval_ms`. */
const dropsPerInterval = 7;
const skipsListedMax = 100;

/** What the scrubber needs of the placement leader. */
export interface ScrubLeader {
  readonly term: number;
  readonly active: boolean;
  recentModel(): Model | undefined;
  record(command: Command, done: (result: ProposalOutcome) => void): void;
}

interface Failure {
  readonly attempts: number;
  readonly atMs: number;
  readonly reason: string;
}

/**
 * Schedules the checks of one placement term: those of an operator's run, or else those that are due, oldest
 * first. A node takes part in one check at a time. The results are in placement's log, so the next leader
 * continues from them.
 */
export class Scrubber {
  readonly #parts: PlacementDependencies;
  readonly #leader: ScrubLeader;
  readonly #state: () => PlacementState;
  readonly #running = new Map<GroupId, GroupCheck>();
  readonly #failures = new Map<GroupId, Failure>();
  /** The run that the checks, failures and queue belong to; undefined in the background. */
  #run: ScrubRun | undefined;
  #runSinceMs = 0;
  #queue = new Set<GroupId>();
  /** Built with the queue. */
  #model: Model | undefined;
  #listedMs = Number.NEGATIVE_INFINITY;
  #checks = 0;
  #startedMs = Number.NEGATIVE_INFINITY;
  #cancelTick: Cancel;

  constructor(parts: PlacementDependencies, leader: ScrubLeader, state: () => PlacementState) {
    this.#parts = parts;
    this.#leader = leader;
    this.#state = state;
    this.#cancelTick = parts.clock.after(this.#tickMs, () => this.#tick());
  }

  stop(): void {
    this.#cancelTick();
    this.#switchTo(undefined);
  }

  /** The checks in flight. */
  get reading(): readonly { readonly shard: GroupId; readonly bytes: number }[] {
    return [...this.#running].map(([shard, check]) => ({ shard, bytes: check.readBytes }));
  }

  get #tickMs(): number {
    return Math.min(tickMsMax, this.#state().settings.scrub_interval_ms / listTicks || tickMsMax);
  }

  #tick(): void {
    this.#cancelTick = this.#parts.clock.after(this.#tickMs, () => this.#tick());
    this.#advance();
  }

  #advance(): void {
    const { cluster, scrubRun, settings } = this.#state();
    if (!this.#leader.active || (cluster?.version ?? 1) < scrubSince) return;
    const run = scrubRun?.state === "running" ? scrubRun : undefined;
    if (run === undefined && settings.scrub_interval_ms === 0) return this.#switchTo(undefined);
    if (run?.id !== this.#run?.id) this.#switchTo(run);
    const nowMs = this.#parts.clock.nowMs();
    const gapMs = Math.min(backgroundGapMsMax, settings.scrub_interval_ms / listTicks);
    if (run === undefined && nowMs - this.#startedMs < gapMs) return;
    const isRoundOver = run !== undefined && this.#queue.size + this.#running.size === 0;
    if (isRoundOver || nowMs - this.#listedMs >= listTicks * this.#tickMs) this.#list();
    if (this.#model !== undefined) this.#startChecks(this.#model);
  }

  #switchTo(run: ScrubRun | undefined): void {
    for (const check of this.#running.values()) check.cancel();
    this.#running.clear();
    this.#failures.clear();
    this.#run = run;
    this.#runSinceMs = this.#parts.clock.nowMs();
    this.#listedMs = Number.NEGATIVE_INFINITY;
  }

  #list(): void {
    const run = this.#run;
    const state = this.#state();
    const nowMs = this.#parts.clock.nowMs();
    this.#listedMs = nowMs;
    for (const id of this.#failures.keys()) if (!descriptorOf(state, id)) this.#failures.delete(id);
    const wanted = run === undefined ? this.#dueRows() : this.#openRows(run);
    const pauseMs = run ? attemptPauseMs : Math.min(retryMsMax, state.settings.scrub_interval_ms);
    const isPaused = (id: GroupId): boolean => {
      const failure = this.#failures.get(id);
      return failure !== undefined && nowMs - failure.atMs < pauseMs;
    };
    const ready = wanted.filter(({ id }) => !this.#running.has(id) && !isPaused(id));
    this.#queue = new Set(
      (run === undefined ? oldest(ready, backgroundQueueMax) : ready).map(({ id }) => id),
    );
    const model = this.#queue.size === 0 ? undefined : this.#leader.recentModel();
    this.#model = model?.warm === true ? model : undefined;
    if (this.#model === undefined) this.#queue.clear();
    if (run !== undefined && wanted.length === 0) this.#endRun(run);
  }

  #dueRows(): ScrubRow[] {
    const state = this.#state();
    const wallMicros = this.#parts.clock.wallMicros();
    const intervalMs = state.settings.scrub_interval_ms;
    const uncheckedMs = Math.min(intervalMs, uncheckedMsMax);
    return scrubRowsOf(state).filter(
      (row) => scrubAgeMs(row, wallMicros) >= (row.state === "unchecked" ? uncheckedMs : intervalMs),
    );
  }

  #openRows(run: ScrubRun): ScrubRow[] {
    const rows = scrubRowsOf(this.#state(), run.shard);
    return rows.filter((row) => row.run !== run.id && this.#attemptsOf(row.id) < attemptsMax);
  }

  #attemptsOf(group: GroupId): number {
    return this.#failures.get(group)?.attempts ?? 0;
  }

  #endRun({ id, shard }: ScrubRun): void {
    const skips = [...this.#failures].map(([group, { reason }]) => ({ shard: group, reason }));
    if (shard !== undefined && descriptorOf(this.#state(), shard) === undefined)
      skips.push({ shard, reason: "it was merged or deleted" });
    this.#leader.record(
      { name: "scrub.end", id, state: "done", skips: skips.slice(0, skipsListedMax) },
      () => {},
    );
  }

  #startChecks(model: Model): void {
    const busy = new Set([...this.#running.values()].flatMap((check) => check.nodes));
    let waiting = 0;
    for (const group of this.#queue) {
      if (busy.size >= model.nodes.size || waiting >= waitingMax) return;
      const voters = descriptorOf(this.#state(), group)?.replicas.filter(isVoter) ?? [];
      if (!voters.some(({ nodeId }) => busy.has(nodeId))) {
        this.#queue.delete(group);
        if (!this.#start(model, group, voters)) continue;
        if (this.#run === undefined) return;
      } else {
        waiting += 1;
        // The first group that waits reserves its nodes, so that later ones cannot starve it.
        if (waiting > 1) continue;
      }
      for (const { nodeId } of voters) busy.add(nodeId);
    }
  }

  /** @returns whether the check has started */
  #start(model: Model, group: GroupId, voters: readonly ReplicaDescriptor[]): boolean {
    const { rpc, clock } = this.#parts;
    const run = this.#run;
    const working = (group === placementGroup ? model.placement : model.shards.get(group))?.working;
    const replicas = voters.filter(({ replicaId }) => working?.has(replicaId));
    const absent = voters
      .filter((voter) => !replicas.includes(voter))
      .map(({ nodeId }) => `the replica on ${nameOf(model, nodeId)} is unavailable`);
    // The available replicas are read once, when the others have had time to return.
    const acceptsPart = this.#attemptsOf(group) === attemptsMax - 1;
    if (replicas.length === 0 || (absent.length > 0 && !acceptsPart)) {
      this.#fail(group, absent);
      return false;
    }
    this.#checks += 1;
    this.#startedMs = clock.nowMs();
    const atMicros = clock.wallMicros();
    const check: GroupCheck = new GroupCheck({
      rpc,
      clock,
      freshSinceMs: run
        ? this.#runSinceMs
        : clock.nowMs() - this.#state().settings.scrub_interval_ms / dropsPerInterval,
      request: { check: `${this.#leader.term}.${this.#checks}`, group, isUrgent: run !== undefined },
      replicas,
      nameOf: (node) => nameOf(model, node),
      done: (result) =>
        this.#record(result, atMicros, (isFull) => {
          if (this.#running.get(group) !== check) return;
          this.#running.delete(group);
          if (isFull) this.#failures.delete(group);
          else this.#fail(group, [...absent, ...result.problems]);
          if (run !== undefined) this.#advance();
        }),
    });
    this.#running.set(group, check);
    check.start();
    return true;
  }

  #record({ compared }: CheckResult, atMicros: number, done: (isFull: boolean) => void): void {
    if (compared === undefined) return done(false);
    const comparison = { ...compared, atMicros };
    if (differingKinds(comparison).length > 0)
      this.#parts.logger.error({ comparison }, "the replicas of a shard differ");
    this.#leader.record({ name: "scrub.record", comparison, run: this.#run?.id ?? 0 }, (result) =>
      done(typeof result !== "string" && result.ok && result.value === 1),
    );
  }

  #fail(group: GroupId, problems: readonly string[]): void {
    const reason = problems.join("; ") || "its range or its members changed during the check";
    this.#failures.set(group, {
      attempts: this.#attemptsOf(group) + 1,
      atMs: this.#parts.clock.nowMs(),
      reason,
    });
  }
}

/** Returns the oldest rows in order. Sorting only the times of the others is many times faster. */
function oldest(rows: readonly ScrubRow[], count: number): ScrubRow[] {
  const times = new Float64Array(rows.map(({ sinceMicros }) => sinceMicros)).sort();
  const lastMicros = times[count - 1] ?? Number.POSITIVE_INFINITY;
  const candidates = rows.filter(({ sinceMicros }) => sinceMicros <= lastMicros);
  return candidates.sort((a, b) => a.sinceMicros - b.sinceMicros).slice(0, count);
}
