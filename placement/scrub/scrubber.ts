import { type GroupId, hasFeature, placementGroup, type ReplicaDescriptor } from "#proto";
import type { Cancel } from "#runtime";
import type { PlacementDependencies } from "../dependencies.ts";
import { isVoter, type Model, nameOf } from "../model/model.ts";
import type { ScrubRow, ScrubRun } from "../state/records.ts";
import { descriptorOf, scrubAgeMs, scrubRowsOf } from "../state/scrubs.ts";
import type { PlacementState } from "../state/state.ts";
import { type CheckLeader, Checks } from "./checks.ts";
import { Verifier, type VerifierLeader } from "./verifier.ts";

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
export interface ScrubLeader extends CheckLeader, VerifierLeader {
  readonly active: boolean;
}

interface Failure {
  readonly attempts: number;
  readonly atMs: number;
  readonly reason: string;
}

/**
 * Schedules the scrubs of one placement term: those of an operator's run, or else those that are due, by the
 * time since their last attempt. The results are in placement's log, so the next leader continues from them.
 */
export class Scrubber {
  readonly #parts: PlacementDependencies;
  readonly #leader: ScrubLeader;
  readonly #state: () => PlacementState;
  readonly #checks: Checks;
  readonly #verifier: Verifier;
  readonly #failures = new Map<GroupId, Failure>();
  /** The run that the checks, failures and queue belong to; undefined in the background. */
  #run: ScrubRun | undefined;
  #runSinceMs = 0;
  #queue = new Set<GroupId>();
  /** Built with the queue. */
  #model: Model | undefined;
  #listedMs = Number.NEGATIVE_INFINITY;
  #startedMs = Number.NEGATIVE_INFINITY;
  #cancelTick: Cancel;

  constructor(parts: PlacementDependencies, leader: ScrubLeader, state: () => PlacementState) {
    this.#parts = parts;
    this.#leader = leader;
    this.#state = state;
    this.#checks = new Checks(parts, leader);
    this.#verifier = new Verifier(parts.clock, leader, this.#checks);
    this.#cancelTick = parts.clock.after(this.#tickMs, () => this.#tick());
  }

  stop(): void {
    this.#cancelTick();
    this.#verifier.stop();
    this.#switchTo(undefined);
  }

  /** The checks in flight. */
  get reading(): readonly { readonly shard: GroupId; readonly bytes: number }[] {
    return this.#checks.reading;
  }

  get #tickMs(): number {
    return Math.min(tickMsMax, this.#state().settings.scrub_interval_ms / listTicks || tickMsMax);
  }

  #tick(): void {
    this.#cancelTick = this.#parts.clock.after(this.#tickMs, () => this.#tick());
    if (this.#isEnabled) this.#verifier.tick();
    this.#advance();
  }

  get #isEnabled(): boolean {
    return this.#leader.active && hasFeature(this.#state().cluster?.version, "scrub");
  }

  #advance(): void {
    if (!this.#isEnabled) return;
    const { scrubRun, settings } = this.#state();
    const run = scrubRun?.state === "running" ? scrubRun : undefined;
    if (run === undefined && settings.scrub_interval_ms === 0) return this.#switchTo(undefined);
    if (run?.id !== this.#run?.id) this.#switchTo(run);
    const nowMs = this.#parts.clock.nowMs();
    const gapMs = Math.min(backgroundGapMsMax, settings.scrub_interval_ms / listTicks);
    if (run === undefined && nowMs - this.#startedMs < gapMs) return;
    const isRoundOver = run !== undefined && this.#queue.size + this.#checks.count === 0;
    if (isRoundOver || nowMs - this.#listedMs >= listTicks * this.#tickMs) this.#list();
    if (this.#model !== undefined) this.#startChecks(this.#model);
  }

  #switchTo(run: ScrubRun | undefined): void {
    this.#checks.cancel("scrub");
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
    const ready = wanted.filter(({ id }) => !this.#checks.has(id, "scrub") && !isPaused(id));
    // A failed check goes to the end of the queue, or many of them would keep all others waiting.
    const wallMicros = this.#parts.clock.wallMicros();
    const waitedMs = (row: ScrubRow): number => {
      const failure = this.#failures.get(row.id);
      return failure === undefined ? scrubAgeMs(row, wallMicros) : nowMs - failure.atMs;
    };
    const ordered = run === undefined ? longestWaiting(ready, waitedMs, backgroundQueueMax) : ready;
    this.#queue = new Set(ordered.map(({ id }) => id));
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
    const isDue = (row: ScrubRow): boolean => {
      if (row.unreadable !== undefined) return true;
      return scrubAgeMs(row, wallMicros) >= (row.state === "unchecked" ? uncheckedMs : intervalMs);
    };
    return scrubRowsOf(state).filter((row) => isDue(row) && !this.#hasDamagedEvidence(row));
  }

  /** After a repair, a check could pass without the copy that differed, which would release it (R117). */
  #hasDamagedEvidence({ state, mismatch }: ScrubRow): boolean {
    if (state !== "mismatch") return false;
    const nodes = this.#leader.recentModel()?.nodes;
    return mismatch?.replicas.some(({ nodeId }) => nodes?.get(nodeId)?.damage !== undefined) === true;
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
    const busy = this.#checks.busyNodes();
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
    const { clock } = this.#parts;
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
    const nowMs = clock.nowMs();
    this.#startedMs = nowMs;
    const dropMs = this.#state().settings.scrub_interval_ms / dropsPerInterval;
    const freshSinceMs = run === undefined ? nowMs - dropMs : this.#runSinceMs;
    const plan = { purpose: "scrub", group, replicas, run: run?.id, freshSinceMs } as const;
    this.#checks.start(model, plan, ({ problems }, isFull) => {
      if (isFull) this.#failures.delete(group);
      else this.#fail(group, [...absent, ...problems]);
      if (run !== undefined) this.#advance();
    });
    return true;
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

/** Returns the rows that have waited longest, in order. Sorting only the times of the others is faster. */
function longestWaiting(
  rows: readonly ScrubRow[],
  waitedMs: (row: ScrubRow) => number,
  count: number,
): ScrubRow[] {
  const leastMs = new Float64Array(rows.map(waitedMs)).sort().at(-count) ?? 0;
  const candidates = rows.filter((row) => waitedMs(row) >= leastMs);
  return candidates.sort((a, b) => waitedMs(b) - waitedMs(a)).slice(0, count);
}
