import type { GroupId, NodeId } from "#proto";
import { type Clock, invariant } from "#runtime";
import type { RecentMoves } from "../state/recent-moves.ts";
import type { PlacementState } from "../state/state.ts";
import { AgeTracker } from "./ages.ts";
import { buildNodes, type NodesInput } from "./build-nodes.ts";
import { sampleShards } from "./cohorts.ts";
import { recordDepartures } from "./cooldowns.ts";
import { GroupModels } from "./group-models.ts";
import { HistoryBudgetTracker } from "./history-budgets.ts";
import { type CopiesRead, type GroupModel, type Model, representatives } from "./model.ts";
import { NeedlessPartTracker } from "./needless-parts.ts";
import { OverloadTracker } from "./overloads.ts";
import { isClockSkewed, ReportStore, skewMsMax } from "./reports.ts";
import { RouterVersions } from "./routers.ts";
import { complete, type Steps } from "./steps.ts";
import { TemperatureTracker } from "./temperatures.ts";
import { noTimings, TimingTracker } from "./timings.ts";
import type { Onset } from "./trouble.ts";

/** The longest time that a new leader waits for the first report of every node. */
const graceMsMax = 3_000;
/** The longest time that queued reports postpone a term's first model. */
const collectingMsMax = 10_000;
/** The most shards that one attempt at a model rebuilds (R13). */
const rebuildsMax = 500;
/** After this many attempts the next one has no limit, so that reports cannot outpace the model forever. */
const attemptsMax = 1_024;

export interface ObserverOptions {
  readonly self: NodeId;
  readonly term: number;
  readonly clock: Pick<Clock, "nowMs" | "wallMicros">;
  readonly state: () => PlacementState;
  readonly recent: () => RecentMoves;
  /** Whether the Raft host misses the node's heartbeats (R21). */
  readonly isSuspected: (node: NodeId) => boolean;
  readonly roundTripMs: () => number;
  readonly hasQueuedReports: () => boolean;
}

/** Holds what the leader has observed in one placement term, and builds the models from that. */
export class Observer {
  readonly reports: ReportStore;
  readonly routers: RouterVersions = new RouterVersions();
  readonly copiesRead: Map<GroupId, CopiesRead> = new Map();
  readonly #options: ObserverOptions;
  readonly groups: GroupModels;
  readonly #ages = new AgeTracker();
  readonly #overloads = new OverloadTracker();
  readonly #needlessParts = new NeedlessPartTracker();
  readonly #historyBudgets = new HistoryBudgetTracker();
  readonly #timings = new TimingTracker();
  readonly #temperatures = new TemperatureTracker();
  /** When the leader first noticed that the Raft host suspects each node. */
  readonly #lostSinceMs = new Map<NodeId, number>();
  #termStartMs = 0;
  #attempts = 0;
  /** The attempts at one model share their time, which would otherwise divide the cohorts. */
  #onset: Onset | undefined;
  #lastModel: Model | undefined;

  constructor(options: ObserverOptions) {
    this.#options = options;
    this.reports = new ReportStore(options.term);
    this.groups = new GroupModels(this.reports);
  }

  /** Call when the leader becomes active. Silences and ages count from then. */
  start(): void {
    this.#termStartMs = this.#options.clock.nowMs();
    this.#ages.update(this.#options.state(), this.#termStartMs);
  }

  get lastModel(): Model | undefined {
    return this.#lastModel;
  }

  /** Builds the current model, however many shards have changed. */
  model(): Model {
    const model = this.#build(Number.POSITIVE_INFINITY);
    invariant(model !== undefined, "a build without a limit completes");
    return model;
  }

  /** Like `model`, but does a limited part of the work, and returns undefined if some is left. */
  tryModel(): Model | undefined {
    this.#attempts += 1;
    return this.#attempts > attemptsMax ? this.model() : this.#build(rebuildsMax);
  }

  /**
   * Adds what needs a visit of each shard: `needlessParts`, and the `tierUnits` of a large model, which
   * otherwise are those of the last call.
   */
  *forFullPass(model: Model): Steps<Model> {
    const tierUnits = isLarge(model) ? yield* this.#temperatures.update(model) : model.tierUnits;
    return { ...model, tierUnits, needlessParts: this.#needlessParts.update(model) };
  }

  /**
   * Estimates the nodes of the next model, without visiting all shards. The witnesses are those of the last
   * model, so the result may start a pass but must decide nothing (R32).
   */
  estimateNodes(): Model["nodes"] {
    return nodesOf(this.#input(), this.#lastModel === undefined ? [] : representatives(this.#lastModel));
  }

  /** Whether the next model will be warm. */
  get isWarm(): boolean {
    return isWarm(this.#input(), nodesOf(this.#input(), []));
  }

  /** Whether the term's first reports are still queued, which makes their nodes look silent. */
  get isCollecting(): boolean {
    const { clock, hasQueuedReports } = this.#options;
    const isEarly = this.#lastModel === undefined && clock.nowMs() - this.#termStartMs < collectingMsMax;
    return isEarly && hasQueuedReports();
  }

  isClockBad(node: NodeId): boolean {
    const { nodes, settings } = this.#options.state();
    const live = this.reports.clockOffsets(
      nodes.keys(),
      this.#options.clock.nowMs() - settings.suspect_after_ms,
    );
    return isClockSkewed(node, live, nodes, skewMsMax(settings, this.#options.roundTripMs()));
  }

  /** The nodes that have not reported for `suspect_after_ms`. */
  #silentNodes(): NodeId[] {
    const { nodes, settings } = this.#options.state();
    const sinceMs = this.#options.clock.nowMs() - settings.suspect_after_ms;
    return [...nodes.keys()].filter(
      (id) => (this.reports.get(id)?.lastSeenMs ?? this.#termStartMs) <= sinceMs,
    );
  }

  /** The nodes for which `reporter` is to report whether it can reach them. */
  nodesToCheck(reporter: NodeId): NodeId[] {
    return [...new Set([...this.#silentNodes(), ...this.#timings.targetsOf(reporter)])];
  }

  #build(limit: number): Model | undefined {
    const input = this.#input();
    const { nowMs, self, state, ages } = input;
    const up = [...nodesOf(input, []).values()].filter(({ liveness }) => liveness === "up");
    this.#onset ??= { sinceMs: nowMs, orEarlier: this.#lastModel === undefined };
    const groups = this.groups.update(state, new Set(up.map(({ row }) => row.id)), this.#onset, limit);
    if (groups === undefined) return undefined;
    this.#attempts = 0;
    this.#onset = undefined;
    const nodes = nodesOf(input, representatives(groups));
    const model: Model = {
      nowMs,
      wallMicros: this.#options.clock.wallMicros(),
      self,
      settings: state.settings,
      state,
      ages,
      recent: this.#options.recent(),
      warm: isWarm(input, nodes),
      roundTripMs: input.roundTripMs,
      routersSupport: this.routers.supported(nowMs, this.#termStartMs),
      nodes,
      ...groups,
      tierUnits: new Map(),
      timings: noTimings,
      historyBudgets: this.#historyBudgets.update({
        nowMs,
        nodes,
        shards: groups.shards,
        settings: state.settings,
      }),
      copiesRead: this.copiesRead,
    };
    recordDepartures(model);
    this.#lastModel = {
      ...model,
      tierUnits: isLarge(model) ? this.#temperatures.units : complete(this.#temperatures.update(model)),
      overloads: this.#overloads.update(model),
      timings: this.#timings.update(model),
    };
    return this.#lastModel;
  }

  #input(): NodesInput {
    const nowMs = this.#options.clock.nowMs();
    const state = this.#options.state();
    return {
      nowMs,
      self: this.#options.self,
      termStartMs: this.#termStartMs,
      state,
      reports: this.reports,
      roundTripMs: this.#options.roundTripMs(),
      ages: this.#ages.update(state, nowMs),
      linkLost: (node) => this.#isLinkLost(node),
    };
  }

  /**
   * Whether the Raft host misses a node's heartbeats (R21) and the node has not reported since. A report
   * overrides the suspicion, because the node may have no reason to send heartbeats: a replaced local replica
   * still counts it as a peer.
   */
  #isLinkLost(node: NodeId): boolean {
    const { clock, isSuspected } = this.#options;
    if (!isSuspected(node)) {
      this.#lostSinceMs.delete(node);
      return false;
    }
    const sinceMs = this.#lostSinceMs.getOrInsertComputed(node, () => clock.nowMs());
    return (this.reports.get(node)?.lastSeenMs ?? Number.NEGATIVE_INFINITY) <= sinceMs;
  }
}

/** @param shards - provide the witnesses of the nodes that are not up */
function nodesOf(input: NodesInput, shards: readonly GroupModel[]): Model["nodes"] {
  return buildNodes(input, [input.state.own, ...shards.map(({ descriptor }) => descriptor)]);
}

function isLarge({ shards }: Model): boolean {
  return shards.size > sampleShards;
}

function isWarm({ nowMs, termStartMs, state }: NodesInput, nodes: Model["nodes"]): boolean {
  if (nowMs - termStartMs >= Math.min(state.settings.suspect_after_ms, graceMsMax)) return true;
  // Only nodes that are up are worth waiting for. A node whose link is lost will not report.
  return [...nodes.values()].every(({ reported, liveness }) => reported !== undefined || liveness !== "up");
}
