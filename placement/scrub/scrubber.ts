import { type GroupId, placementGroup, type ReplicaDescriptor } from "#proto";
import { type Cancel, invariant, untilNextMultiple } from "#runtime";
import { omitsDamagedEvidence } from "../checkers/sound-copies.ts";
import type { PlacementDependencies } from "../dependencies.ts";
import { isVoter, type Model, nameOf } from "../model/model.ts";
import type { ScrubRow, ScrubRun } from "../state/records.ts";
import { descriptorOf, scrubAgeMs, scrubRowsOf } from "../state/scrubs.ts";
import type { PlacementState } from "../state/state.ts";
import { type CheckLeader, Checks } from "./checks.ts";
import { Verifier, type VerifierLeader } from "./verifier.ts";

const tickMsMax = 1_000;
/**
 * The pause between the starts of two background checks, unless `scrub_interval_ms` is very short. It bounds
 * the cost of many small shards, because each check wakes its group and writes two entries.
 */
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
/** The most groups with busy nodes that one search of the queue skips. A search follows every check. */
const waitingMax = 1_000;
/** The most due groups that are queued. Only a few background checks start before the next list. */
const backgroundQueueMax = 1_000;
/** Background checks empty a node's caches at most this often in one `scrub_interval_ms`. */
const dropsPerInterval = 7;
const skipsListedMax = 100;

/** What the scrubber needs of the placement leader. */
export interface ScrubLeader extends CheckLeader, VerifierLeader {
  readonly active: boolean;
  readonly isBehindBarrier: boolean;
}

/** The scrubber checks the groups that are due, unless an operator has requested a run. */
type Mode =
  { readonly kind: "background" } | { readonly kind: "run"; readonly id: number; readonly sinceMs: number };

const background: Mode = { kind: "background" };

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
  /** The mode that the checks, failures and queue belong to. */
  #mode = background;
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
    this.#switchTo(background);
  }

  /** The checks in flight. */
  get reading(): readonly { readonly shard: GroupId; readonly bytes: number }[] {
    return this.#checks.reading;
  }

  get #tickMs(): number {
    return Math.min(tickMsMax, this.#state().settings.scrub_interval_ms / listTicks || tickMsMax);
  }

  #tick(): void {
    this.#cancelTick = this.#parts.clock.after(untilNextMultiple(this.#parts.clock, this.#tickMs), () =>
      this.#tick(),
    );
    if (this.#isEnabled) this.#verifier.tick();
    this.#advance();
  }

  get #isEnabled(): boolean {
    return this.#leader.active && !this.#leader.isBehindBarrier;
  }

  #advance(): void {
    if (!this.#isEnabled) return;
    const { scrubRun, settings } = this.#state();
    if (scrubRun?.state === "running") this.#advanceRun(scrubRun);
    else if (settings.scrub_interval_ms > 0) this.#advanceBackground(settings.scrub_interval_ms);
    else this.#switchTo(background);
  }

  #advanceRun(run: ScrubRun): void {
    if (this.#mode.kind !== "run" || this.#mode.id !== run.id)
      this.#switchTo({ kind: "run", id: run.id, sinceMs: this.#parts.clock.nowMs() });
    const isRoundOver = this.#queue.size + this.#checks.count === 0;
    if (isRoundOver || this.#isListOld) {
      const open = this.#openRows(run);
      this.#replaceQueue(this.#readyAmong(open, attemptPauseMs));
      if (open.length === 0) this.#endRun(run);
    }
    this.#startChecks();
  }

  #advanceBackground(intervalMs: number): void {
    if (this.#mode.kind !== "background") this.#switchTo(background);
    const { clock } = this.#parts;
    const nowMs = clock.nowMs();
    if (nowMs - this.#startedMs < Math.min(backgroundGapMsMax, intervalMs / listTicks)) return;
    if (this.#isListOld) {
      const ready = this.#readyAmong(this.#dueRows(), Math.min(retryMsMax, intervalMs));
      const wallMicros = clock.wallMicros();
      // A failed check goes to the end of the queue, or many of them would keep all others waiting.
      const waitedMs = (row: ScrubRow): number => {
        const failure = this.#failures.get(row.id);
        return failure === undefined ? scrubAgeMs(row, wallMicros) : nowMs - failure.atMs;
      };
      this.#replaceQueue(longestWaiting(ready, waitedMs, backgroundQueueMax));
    }
    this.#startChecks();
  }

  #switchTo(mode: Mode): void {
    this.#checks.cancel("scrub");
    this.#failures.clear();
    this.#mode = mode;
    this.#listedMs = Number.NEGATIVE_INFINITY;
  }

  get #isListOld(): boolean {
    return this.#parts.clock.nowMs() - this.#listedMs >= listTicks * this.#tickMs;
  }

  /** The rows whose groups have no scrub in flight, and none that has failed within `pauseMs`. */
  #readyAmong(rows: readonly ScrubRow[], pauseMs: number): ScrubRow[] {
    const nowMs = this.#parts.clock.nowMs();
    return rows.filter(({ id }) => {
      const failure = this.#failures.get(id);
      const isPaused = failure !== undefined && nowMs - failure.atMs < pauseMs;
      return !isPaused && !this.#checks.has(id, "scrub");
    });
  }

  /** Also forgets the failures of the groups that no longer exist. */
  #replaceQueue(rows: readonly ScrubRow[]): void {
    const state = this.#state();
    for (const id of this.#failures.keys()) if (!descriptorOf(state, id)) this.#failures.delete(id);
    this.#listedMs = this.#parts.clock.nowMs();
    const model = rows.length === 0 ? undefined : this.#leader.recentModel();
    this.#model = model?.warm === true ? model : undefined;
    this.#queue = new Set(this.#model === undefined ? [] : rows.map(({ id }) => id));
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
    return scrubRowsOf(state).filter((row) => isDue(row) && !this.#keepsDamagedStore(row));
  }

  /** After a repair, a background check could omit the damaged copy and pass, so none is started. */
  #keepsDamagedStore(row: ScrubRow): boolean {
    const model = row.state === "mismatch" ? this.#leader.recentModel() : undefined;
    return model !== undefined && omitsDamagedEvidence(model, row, []);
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

  #startChecks(): void {
    const model = this.#model;
    if (model === undefined) return;
    const busy = this.#checks.busyNodes();
    let waiting = 0;
    for (const group of this.#queue) {
      if (busy.size >= model.nodes.size || waiting >= waitingMax) return;
      const voters = descriptorOf(this.#state(), group)?.replicas.filter(isVoter) ?? [];
      if (!voters.some(({ nodeId }) => busy.has(nodeId))) {
        this.#queue.delete(group);
        if (!this.#start(model, group, voters)) continue;
        if (this.#mode.kind === "background") return;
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
    const mode = this.#mode;
    const attempts = this.#attemptsOf(group);
    invariant(!this.#checks.has(group, "scrub"), "a group is not queued while it is scrubbed");
    invariant(mode.kind !== "run" || attempts < attemptsMax, "a run gives up a group after its last attempt");
    const working = (group === placementGroup ? model.placement : model.shards.get(group))?.working;
    const replicas = voters.filter(({ replicaId }) => working?.has(replicaId));
    const absent = voters
      .filter((voter) => !replicas.includes(voter))
      .map(({ nodeId }) => `the replica on ${nameOf(model, nodeId)} is unavailable`);
    // The last attempt reads the available replicas alone. The earlier ones wait for the others to return.
    const acceptsPart = attempts === attemptsMax - 1;
    if (replicas.length === 0 || (absent.length > 0 && !acceptsPart)) {
      this.#fail(group, absent);
      return false;
    }
    const nowMs = clock.nowMs();
    this.#startedMs = nowMs;
    const dropMs = this.#state().settings.scrub_interval_ms / dropsPerInterval;
    const ofMode =
      mode.kind === "run"
        ? { run: mode.id, freshSinceMs: mode.sinceMs }
        : { run: undefined, freshSinceMs: nowMs - dropMs };
    const plan = { purpose: "scrub", group, replicas, ...ofMode } as const;
    this.#checks.start(model, plan, ({ problems }, isFull) => {
      invariant(this.#mode === mode, "a change of mode cancels the scrubs in flight");
      if (isFull) this.#failures.delete(group);
      else this.#fail(group, [...absent, ...problems]);
      if (mode.kind === "run") this.#advance();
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

/**
 * Returns the `count` rows that have waited longest, in order. The cutoff is found in a typed array, which
 * sorts much faster than the rows.
 */
function longestWaiting(
  rows: readonly ScrubRow[],
  waitedMs: (row: ScrubRow) => number,
  count: number,
): ScrubRow[] {
  const leastMs = new Float64Array(rows.map(waitedMs)).sort().at(-count) ?? 0;
  const candidates = rows.filter((row) => waitedMs(row) >= leastMs);
  return candidates.sort((a, b) => waitedMs(b) - waitedMs(a)).slice(0, count);
}
