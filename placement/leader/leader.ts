import {
  type Address,
  addressOf,
  buildTooOldError,
  type DamageNotice,
  encode,
  type GroupId,
  type JoinReply,
  type JoinRequest,
  type NodeId,
  type NodeReport,
  nodeOf,
  type Order,
  placementGroup,
  placementMethods,
  type RegisterReply,
  type RegisterRequest,
  type ReportReply,
  type RouteTable,
} from "#proto";
import { type Cancel, invariant } from "#runtime";
import type { Sender } from "#transport";
import type { PendingCheck } from "../admin/context.ts";
import { respondToDamage } from "../admin/damage.ts";
import { fingerprint } from "../admin/fingerprint.ts";
import { awaitsJoiningNodes } from "../checkers/keyspaces.ts";
import { whyNotReplaceable } from "../checkers/replacement.ts";
import type { PlacementDependencies } from "../dependencies.ts";
import { AgeTracker } from "../model/ages.ts";
import { isJoining, troublesOf } from "../model/conditions.ts";
import type { Liveness } from "../model/liveness.ts";
import { LoadHistory } from "../model/load-history.ts";
import { buildModel, buildNodes, type Model, type ModelInput, nameOf } from "../model/model.ts";
import { ReportStore } from "../model/reports.ts";
import { isRouterTooOld, RouterVersions } from "../model/routers.ts";
import { TemperatureTracker } from "../model/temperatures.ts";
import { TimingTracker } from "../model/timings.ts";
import { planOrders } from "../operators/orders.ts";
import { isFollowingPlan } from "../schedulers/drain-plan.ts";
import { PlanCache } from "../schedulers/plan-cache.ts";
import { checkClusterVersion } from "../state/command-versions.ts";
import { type Command, type CommandResult, encodeCommand, type ProposalOutcome } from "../state/commands.ts";
import type { EventRing } from "../state/events.ts";
import type { PlacementMachine } from "../state/machine.ts";
import { findNode, jobOf, nextNodeId } from "../state/state.ts";
import { tierOfNode } from "../state/tiers.ts";
import { compactEverywhere } from "./compaction.ts";
import { Planning } from "./planning.ts";
import { RoutePublisher } from "./routes.ts";
import { plan } from "./schedule.ts";
import { Waiters } from "./waiters.ts";

/** How often the leader checks whether a scheduling pass is needed. */
const tickMs = 250;
/** The maximum interval between passes. It grows with the shard count, so an idle leader's load does not. */
const idlePassMs = 2_000;
const idlePassMsPerShard = 3;
/** Changes within this time share one pass. It grows with the number of shards, as a pass's cost does. */
const coalesceMs = 10;
const coalesceMsPerShard = 0.25;
const coalesceMsMax = 750;
/** A large cluster is one at that limit. There, a change of rates alone waits this long for a pass. */
const trafficPassMsPerShard = 0.5;
/** Its passes also pause for this multiple of their duration, which leaves a busy thread to the requests. */
const pauseFactor = 8;
const pauseMsMax = 4_000;
/** An order is resent if no report has shown its effect within this time. */
const resendMs = 1_000;
const ordersPerReplyMax = 256;
const nudgeTimeoutMs = 1_000;
const readTimeoutMs = 700;
const retryReadMs = 100;
/** How long a request awaits a term's first reports. With the preceding read, it fits a router's timeout. */
const warmWaitMs = 700;
/** How long a request waits for its change to take effect before the leader responds anyway. */
const effectWaitMs = 1_000;

/**
 * The placement leader for one term. It receives reports, builds the model, proposes the commands that `plan`
 * returns, and sends orders to the nodes. Each term has a new instance, which inherits only the replicated
 * state.
 */
export class Leader {
  readonly term: number;
  readonly #parts: PlacementDependencies;
  readonly #machine: PlacementMachine;
  readonly #ring: EventRing;
  readonly #reports: ReportStore;
  readonly #ages = new AgeTracker();
  readonly #timings = new TimingTracker();
  readonly #temperatures = new TemperatureTracker();
  readonly #routes: RoutePublisher;
  readonly #routers = new RouterVersions();
  /** The plans that dry runs returned in this term. */
  readonly plans: PlanCache;
  readonly loads: LoadHistory = new LoadHistory();
  #lastModel: Model | undefined;
  #troubles: Model["troubles"] | undefined;
  #active = false;
  #stopped = false;
  #termStartMs = 0;
  /** The number of proposals in flight. */
  #outstanding = 0;
  readonly #waiters: Waiters;
  readonly #planning: Planning;
  #passAtMs = Number.NEGATIVE_INFINITY;
  #passTookMs = 0;
  #dirty = true;
  #hasNewTraffic = false;
  #lastNodesFingerprint = "";
  #announced: string | undefined;
  #orders: ReadonlyMap<NodeId, readonly Order[]> = new Map();
  readonly #sentAtMs = new Map<string, number>();
  readonly #liveness = new Map<NodeId, Liveness>();
  /** When the leader first noticed that the Raft host suspects each node. */
  readonly #lostSinceMs = new Map<NodeId, number>();
  readonly #leaders = new Map<GroupId, NodeId>();
  #cancelTick: Cancel = () => {};
  #cancelPass: Cancel | undefined;

  constructor(parts: PlacementDependencies, machine: PlacementMachine, ring: EventRing, term: number) {
    this.#parts = parts;
    this.#machine = machine;
    this.#ring = ring;
    this.term = term;
    this.#reports = new ReportStore(term);
    this.#waiters = new Waiters(parts.clock);
    this.#planning = new Planning(parts.clock);
    this.plans = new PlanCache(term, (text) => fingerprint([parts.clusterId, text]));
    this.#routes = new RoutePublisher({
      clusterId: parts.clusterId,
      term,
      self: parts.nodeId,
      clock: parts.clock,
      transport: parts.transport,
      take: (table) => parts.routes.take(table),
    });
  }

  /** Activates the leader after all entries of earlier terms have been applied locally. */
  start(): void {
    if (this.#stopped) return;
    const { host, clock } = this.#parts;
    host().read(placementGroup, { lease: false, timeoutMs: readTimeoutMs }, (outcome) => {
      if (this.#stopped) return;
      if (outcome.kind === "ready") this.#activate();
      else this.#cancelTick = clock.after(retryReadMs, () => this.start());
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#active = false;
    this.#cancelTick();
    this.#cancelPass?.();
    this.#planning.cancel();
    this.#waiters.stop();
  }

  get active(): boolean {
    return this.#active;
  }

  get table(): RouteTable | undefined {
    return this.#routes.table;
  }

  /** The stateless routers that are subscribed to the routes. */
  get routers(): readonly Address[] {
    return this.#routes.routers;
  }

  #activate(): void {
    const { clock, nodeId, logger } = this.#parts;
    this.#active = true;
    this.#termStartMs = clock.nowMs();
    logger.info({ term: this.term }, "became placement leader");
    for (const node of this.#machine.state.nodes.keys()) if (node !== nodeId) this.#nudge(addressOf(node));
    this.#tick();
    this.changed();
  }

  #tick(): void {
    const { clock } = this.#parts;
    this.#cancelTick = clock.after(tickMs, () => {
      if (this.#stopped) return;
      this.#tick();
      const idleMs = clock.nowMs() - this.#passAtMs;
      if (idleMs < this.#coalesceMs) return;
      const msPerShard = this.#hasNewTraffic ? trafficPassMsPerShard : idlePassMsPerShard;
      if (
        this.#dirty ||
        idleMs >= Math.max(idlePassMs, msPerShard * this.#machine.state.shards.size) ||
        this.#hasRunning() ||
        this.#nodesFingerprint() !== this.#lastNodesFingerprint
      ) {
        this.#pass();
      }
    });
  }

  #hasRunning(): boolean {
    for (const row of this.#machine.state.operations.values()) if (row.state === "running") return true;
    return false;
  }

  /** Summarises the states of all nodes in a string, to detect changes. */
  #nodesFingerprint(): string {
    let seen = "";
    for (const [id, node] of buildNodes(this.#input())) {
      seen += `${id}${node.liveness}${Number(node.settled)}${Number(node.clockBad)} `;
    }
    return seen;
  }

  #input(): ModelInput {
    const { clock, nodeId } = this.#parts;
    return {
      nowMs: clock.nowMs(),
      wallMicros: clock.wallMicros(),
      self: nodeId,
      termStartMs: this.#termStartMs,
      state: this.#machine.state,
      reports: this.#reports,
      linkLost: (node) => this.#isLinkLost(node),
    };
  }

  /**
   * Whether the Raft host misses a node's heartbeats (R21) and the node has not reported since. A report
   * overrides the suspicion, because the node may have no reason to send heartbeats: a replaced local replica
   * still counts it as a peer.
   */
  #isLinkLost(node: NodeId): boolean {
    const { clock, host } = this.#parts;
    if (!host().suspected(node)) {
      this.#lostSinceMs.delete(node);
      return false;
    }
    const sinceMs = this.#lostSinceMs.get(node) ?? clock.nowMs();
    this.#lostSinceMs.set(node, sinceMs);
    return (this.#reports.get(node)?.lastSeenMs ?? Number.NEGATIVE_INFINITY) <= sinceMs;
  }

  model(): Model {
    const input = this.#input();
    const model = buildModel(
      { ...input, ages: this.#ages.update(input.state, input.nowMs) },
      this.#lastModel,
    );
    this.#lastModel = model;
    const routersSupport = this.#routers.supported(input.nowMs, this.#termStartMs);
    this.#troubles = troublesOf(model, this.#troubles);
    return {
      ...model,
      routersSupport,
      tierUnits: this.#temperatures.update(model),
      troubles: this.#troubles,
      timings: this.#timings.update(model),
    };
  }

  /** Schedules a pass after a report or an applied entry. Changes in quick succession share one pass. */
  changed(): void {
    this.#dirty = true;
    if (!this.#active || this.#cancelPass !== undefined) return;
    this.#cancelPass = this.#parts.clock.after(this.#coalesceMs, () => {
      this.#cancelPass = undefined;
      this.#pass();
    });
  }

  get #coalesceMs(): number {
    if (!this.#isLarge) return Math.max(coalesceMs, coalesceMsPerShard * this.#machine.state.shards.size);
    const pauseMs = pauseFactor * (this.#passTookMs + this.#planning.laterSlicesMs);
    return Math.min(Math.max(coalesceMsMax, pauseMs), pauseMsMax);
  }

  get #isLarge(): boolean {
    return coalesceMsPerShard * this.#machine.state.shards.size >= coalesceMsMax;
  }

  #pass(): void {
    if (this.#stopped || !this.#active) return;
    this.#cancelPass?.();
    this.#cancelPass = undefined;
    this.#passAtMs = this.#parts.clock.nowMs();
    // A running plan must be allowed to finish, and does not see the changes since its start.
    this.#dirty = this.#planning.isRunning;
    this.#hasNewTraffic = false;
    const model = this.model();
    this.#lastNodesFingerprint = this.#nodesFingerprint();
    this.#emitEvents(model);
    this.loads.record(model);
    this.#routes.update(model);
    this.#announceChanges(model);
    // While proposals are in flight, the model is about to change, so planning would use stale state.
    if (this.#outstanding === 0 && !this.#planning.isRunning) {
      this.#planning.run(plan(model), this.#passAtMs, (commands) => {
        invariant(this.#outstanding === 0, "a proposal cancels the plan that has not seen it");
        for (const command of commands) this.#propose(command);
      });
    }
    this.#orders = this.#deferPlacementDestroys(planOrders(model));
    this.#nudgeForNew();
    if (awaitsJoiningNodes(model)) this.changed();
    this.#passTookMs = this.#parts.clock.nowMs() - this.#passAtMs;
  }

  /**
   * Withholds destroy orders for group 0 until its membership is settled. A removed member is needed until
   * then (R10).
   */
  #deferPlacementDestroys(orders: Map<NodeId, Order[]>): Map<NodeId, Order[]> {
    if (this.#parts.host().view(placementGroup)?.settled !== false) return orders;
    this.changed();
    const waits = (order: Order): boolean => order.kind === "destroy" && order.group === placementGroup;
    return new Map([...orders].map(([node, list]) => [node, list.filter((order) => !waits(order))]));
  }

  get #clusterVersion(): number {
    return this.#machine.state.cluster?.version ?? 1;
  }

  #propose(command: Command, done?: (result: ProposalOutcome) => void): void {
    const versionError = checkClusterVersion(command, this.#clusterVersion);
    if (versionError !== undefined) return done?.({ ok: false, detail: versionError });
    this.#planning.cancel();
    this.#outstanding += 1;
    this.#parts.host().propose(placementGroup, encodeCommand(command), (outcome) => {
      invariant(this.#outstanding > 0, "a proposal has one outcome");
      this.#outstanding -= 1;
      const result = outcome.kind === "applied" ? (outcome.result as CommandResult) : undefined;
      if (this.#stopped) return done?.(result ?? (outcome.kind === "unknown" ? "unknown" : "never"));
      if (result?.ok !== true) {
        const why = result?.ok === false ? result.detail : outcome.kind;
        this.#parts.logger.info({ command: command.name, why }, "placement command was not applied");
      }
      this.#dirty = true;
      if (result?.ok === true) this.changed();
      done?.(result ?? (outcome.kind === "unknown" ? "unknown" : "never"));
      if (this.#outstanding === 0) this.#waiters.wake();
    });
  }

  /** Proposes a command for an admin request. */
  command(command: Command, done: (result: ProposalOutcome) => void): void {
    this.#propose(command, done);
  }

  /**
   * Proposes audit records or an archiver's report. They do not count as proposals in flight, or a steady
   * flow of them would keep the leader from planning and from serving admin requests.
   */
  record(command: Command, done: (result: ProposalOutcome) => void): void {
    if (!this.#active || checkClusterVersion(command, this.#clusterVersion) !== undefined)
      return done("never");
    this.#parts.host().propose(placementGroup, encodeCommand(command), (outcome) => {
      if (outcome.kind === "applied") done(outcome.result as CommandResult);
      else done(outcome.kind === "unknown" ? "unknown" : "never");
    });
  }

  /** Compacts the logs of these shards' replicas. */
  compact(shards: readonly GroupId[], done: (count: number) => void): void {
    compactEverywhere(this.#parts.rpc, this.model(), shards, done);
  }

  // ── Reports ──

  onReport(from: Sender, node: NodeId, report: NodeReport): ReportReply {
    if (!this.#active) return { kind: "not_leader", leader: this.#parts.nodeId };
    const { state } = this.#machine;
    const row = state.nodes.get(node);
    if (row === undefined)
      return { kind: "not_a_member", detail: `node ${node} is not a member of this cluster` };
    const { supports } = report.info ?? this.#reports.get(node)?.info ?? row;
    const tooOld = buildTooOldError(supports, this.#clusterVersion);
    if (tooOld !== undefined) return { kind: "not_a_member", detail: tooOld };
    const nowMs = this.#parts.clock.nowMs();
    const gapMs = state.settings.suspect_after_ms;
    const { wantFull, changed, isOnlyTraffic } = this.#reports.take(node, from.boot, report, nowMs, gapMs);
    if (isOnlyTraffic && this.#isLarge) this.#hasNewTraffic = true;
    else if (changed) this.changed();
    this.#routes.onVersionReported(from.address, report.routes);
    const current = report.settingsVersion === state.settingsVersion;
    return {
      kind: "ok",
      term: this.term,
      wantFull,
      standing: {
        membership: this.#isDrainDeferred(node) ? "active" : row.membership,
        clockBad: this.#isClockBad(node),
      },
      clusterVersion: this.#clusterVersion,
      ...(current ? {} : { settings: { version: state.settingsVersion, values: state.settings } }),
      ask: this.#silentNodes(nowMs),
      members: state.own.replicas.map((r) => r.nodeId),
      orders: wantFull ? [] : this.#takeOrders(node, nowMs),
      ...(tierOfNode(state, node) === "cold" ? { cold: true } : {}),
      ...([...state.keyspaces.values()].some(({ tier }) => tier === "auto")
        ? { wantTemperatures: true }
        : {}),
    };
  }

  /**
   * A node drains itself only after the steps of a requested plan. The job comes from the state, which is
   * never behind.
   */
  #isDrainDeferred(node: NodeId): boolean {
    const { state } = this.#machine;
    if (state.nodes.get(node)?.membership !== "draining" || this.#lastModel === undefined) return false;
    return isFollowingPlan(this.#lastModel, jobOf(state, node));
  }

  #isClockBad(node: NodeId): boolean {
    return buildNodes(this.#input()).get(node)?.clockBad ?? false;
  }

  #silentNodes(nowMs: number): NodeId[] {
    const afterMs = this.#machine.state.settings.suspect_after_ms;
    return [...this.#machine.state.nodes.keys()].filter(
      (id) => nowMs - (this.#reports.get(id)?.lastSeenMs ?? this.#termStartMs) >= afterMs,
    );
  }

  #takeOrders(node: NodeId, nowMs: number): Order[] {
    const due: Order[] = [];
    for (const order of this.#orders.get(node) ?? []) {
      if (due.length >= ordersPerReplyMax) break;
      const key = orderKey(node, order);
      if (nowMs - (this.#sentAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < resendMs) continue;
      this.#sentAtMs.set(key, nowMs);
      due.push(order);
    }
    return due;
  }

  /** Prompts each node that has new orders to report at once. */
  #nudgeForNew(): void {
    const wanted = new Set<string>();
    for (const [node, orders] of this.#orders) {
      let isNew = false;
      for (const order of orders) {
        const key = orderKey(node, order);
        wanted.add(key);
        isNew ||= !this.#sentAtMs.has(key);
      }
      if (isNew) this.#nudge(addressOf(node));
    }
    for (const key of this.#sentAtMs.keys()) if (!wanted.has(key)) this.#sentAtMs.delete(key);
  }

  /** Prompts all nodes and routers to fetch changed settings, or to confirm a standby's state, at once. */
  #announceChanges({ state: { settingsVersion, standby, nodes } }: Model): void {
    const current = `${settingsVersion} ${standby.on} ${standby.isClosed}`;
    if (this.#announced === current) return;
    this.#announced = current;
    for (const address of [...[...nodes.keys()].map(addressOf), ...this.#routes.routers])
      this.#nudge(address);
  }

  #nudge(to: Address): void {
    this.#parts.rpc.call(to, placementMethods.nudge, encode([this.term]), nudgeTimeoutMs, () => {});
  }

  // ── Joining nodes and routers ──

  /** @param from - a node address requests that exact id, because NATS permissions may allow it no other */
  onJoin(
    from: Address,
    request: Extract<JoinRequest, { kind: "node" }>,
    reply: (reply: JoinReply) => void,
  ): void {
    if (!this.#active) return;
    const { clusterId } = this.#parts;
    const { kind: _, name: node, replaces, ...fields } = request;
    const wanted = nodeOf(from);
    if (wanted !== undefined) {
      // Ids are assigned in sequence, so the next id is known only while no proposal is in flight.
      if (this.#outstanding > 0) return;
      const next = this.#nextIdOf(fields.nonce);
      if (wanted > next) return reply({ kind: "member", clusterId, leader: this.#parts.nodeId });
      if (wanted < next) return reply({ kind: "refused", clusterId, detail: idTakenMessage(wanted, next) });
    }
    const holder = replaces === true ? findNode(this.#machine.state, node) : undefined;
    if (holder !== undefined && holder.nonce !== fields.nonce) {
      if (this.#outstanding > 0) return;
      const detail =
        buildTooOldError(fields.supports, this.#clusterVersion) ??
        whyNotReplaceable(holder, () => this.model());
      if (detail !== undefined) return reply({ kind: "waiting", clusterId, detail });
      const reason = `${node} was deleted while down: an empty data directory is joining under its name`;
      // The node's next request finds the name free.
      return this.#propose({ name: "node.delete", id: holder.id, force: true, reason });
    }
    this.#propose({ name: "node.join", node, ...fields }, (result) => {
      // The outcome is unknown. The node retries, and its nonce gets the same id.
      if (typeof result === "string") return;
      if (!result.ok) return reply({ kind: "refused", clusterId, detail: result.detail });
      // The node reports to the first member. If that were the dead one, its repair would wait for a timeout.
      const { nodeId } = this.#parts;
      const members = [...new Set([nodeId, ...this.#machine.state.own.replicas.map((r) => r.nodeId)])];
      reply({
        kind: "joined",
        clusterId,
        nodeId: result.value,
        members,
        clusterVersion: this.#clusterVersion,
      });
    });
  }

  onDamage(notice: DamageNotice, reply: (reply: JoinReply) => void): void {
    const { nodeId: node, name } = notice;
    this.whenCurrent((model) => {
      // A removed member of group 0 is needed until that group's membership is settled (R10).
      if (model === undefined || this.#parts.host().view(placementGroup)?.settled !== true) return;
      const markDamaged = (damage: string): void => {
        this.#reports.damaged.set(node, damage);
        const reason = `${name} has a damaged store: ${damage}`;
        this.#ring.add({ atMicros: model.wallMicros, kind: "node_damaged", reason, node });
        this.changed();
      };
      reply(respondToDamage(model, notice, markDamaged));
    });
  }

  /** Returns the id that a node with this nonce has or would get. */
  #nextIdOf(nonce: string): NodeId {
    const { state } = this.#machine;
    return [...state.nodes.values()].find((row) => row.nonce === nonce)?.id ?? nextNodeId(state);
  }

  onRegister(from: Sender, request: RegisterRequest): RegisterReply {
    if (!this.#active) return { kind: "not_leader" };
    this.#recordRouter(from.address, request.supports);
    this.#routes.onVersionReported(from.address, request.routes);
    const { settings, settingsVersion } = this.#machine.state;
    const current = request.settingsVersion === settingsVersion;
    const update = current ? {} : { settings: { version: settingsVersion, values: settings } };
    return { kind: "ok", ...update, clusterVersion: this.#clusterVersion };
  }

  /** Records a router's build, and tells the operator once if it is older than this node's (R58). */
  #recordRouter(address: Address, supports: number): void {
    const { clock } = this.#parts;
    const isNew = this.#routers.record(address, supports, clock.nowMs());
    const own = this.#machine.state.nodes.get(this.#parts.nodeId)?.supports ?? 1;
    if (!isNew || !isRouterTooOld(supports, own)) return;
    const effect = isRouterTooOld(supports, this.#clusterVersion)
      ? "fails requests that need the cluster's version"
      : "keeps the cluster version from rising";
    const reason = `router ${address} has an older build, which ${effect}: upgrade it`;
    this.#ring.add({ atMicros: clock.wallMicros(), kind: "router_outdated", reason });
  }

  /**
   * Provides a model that reflects every earlier decision. It waits for proposals in flight, because a plan
   * that missed them would move the same shards elsewhere. It also waits until the model is warm, so that a
   * missing report is meaningful. `done` receives undefined on timeout or loss of leadership.
   */
  whenCurrent(done: (model: Model | undefined) => void): void {
    const find = (): Model | undefined => {
      // An earlier waiter may have proposed a command from its callback.
      const model = this.#active && this.#outstanding === 0 ? this.model() : undefined;
      return model?.warm === true ? model : undefined;
    };
    this.#parts.host().read(placementGroup, { lease: false, timeoutMs: readTimeoutMs }, (outcome) => {
      if (outcome.kind === "ready") this.#waiters.until(find, warmWaitMs, done);
      else done(undefined);
    });
  }

  /** Waits until `missing` returns undefined or the wait times out. `done` receives its last result. */
  waitFor(missing: PendingCheck, done: (missing: string | undefined) => void): void {
    const find = (): true | undefined => (missing(this.model()) === undefined ? true : undefined);
    this.#waiters.until(find, effectWaitMs, (found) => {
      done(found === true ? undefined : missing(this.model()));
    });
  }

  standbyPending(model: Model): string | undefined {
    return this.#routes.standbyPending(model);
  }

  // ── Events ──

  #emitEvents(model: Model): void {
    for (const [id, node] of model.nodes) {
      const { liveness, reported, row } = node;
      const before = this.#liveness.get(id);
      if (before === liveness || (before === undefined && isJoining(model, node))) continue;
      this.#liveness.set(id, liveness);
      // At the start of a term, a node that is up is not an event.
      if (before === undefined && liveness === "up") continue;
      const silentMs = Math.round(model.nowMs - (reported?.lastSeenMs ?? this.#termStartMs));
      const isDisconnected = silentMs < model.settings.suspect_after_ms;
      const silence = isDisconnected ? "has disconnected" : `has not reported for ${silentMs} ms`;
      const reason = `${row.name} ${liveness === "up" ? "is reporting again" : silence}`;
      this.#ring.add({ atMicros: model.wallMicros, kind: `node_${liveness}`, reason, node: id });
    }
    for (const [id, { leader }] of model.shards) {
      if (leader === undefined) continue;
      const before = this.#leaders.get(id);
      if (before === leader.nodeId) continue;
      this.#leaders.set(id, leader.nodeId);
      if (before === undefined) continue;
      const reason = `the leader changed from ${nameOf(model, before)} to ${nameOf(model, leader.nodeId)} in term ${leader.term}`;
      this.#ring.add({
        atMicros: model.wallMicros,
        kind: "leader_change",
        reason,
        shard: id,
        node: leader.nodeId,
      });
    }
  }
}

function orderKey(node: NodeId, order: Order): string {
  switch (order.kind) {
    case "transfer":
      return `${node} transfer ${order.group} ${order.to}`;
    case "conf": {
      const changes = order.change.changes.map((c) => `${c.kind}${c.id}`).join();
      return `${node} conf ${order.group} ${order.change.context.expectedConfVersion} ${changes}`;
    }
    case "create":
      return `${node} create ${order.shard.id} ${order.replicaId}`;
    case "suggest":
      return `${node} suggest ${order.group} ${order.by} ${order.ways}`;
    case "merge":
      return `${node} merge ${order.group} ${order.step.kind} ${order.step.operation}`;
    case "split":
      return `${node} split ${order.group} ${order.split.expected.version} ${order.split.expected.confVersion}`;
    default:
      return `${node} destroy ${order.group} ${order.replicaId}`;
  }
}

function idTakenMessage(wanted: NodeId, next: NodeId): string {
  return `node id ${wanted} was assigned to another node and ids are never reused: this node can join with id ${next}`;
}
