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
import { respondToDamage } from "../admin/nodes/damage.ts";
import type { PendingCheck } from "../admin/request/context.ts";
import { fingerprint } from "../admin/request/fingerprint.ts";
import { groupThatNeeds } from "../checkers/damage.ts";
import { awaitsJoiningNodes } from "../checkers/keyspaces.ts";
import type { PlacementDependencies } from "../dependencies.ts";
import { LoadHistory } from "../model/load-history.ts";
import type { CopiesRead, Model } from "../model/model.ts";
import { Observer } from "../model/observer.ts";
import type { Steps } from "../model/steps.ts";
import { planOrders } from "../operators/orders.ts";
import { isFollowingPlan } from "../schedulers/drain-plan.ts";
import { PlanCache } from "../schedulers/plan-cache.ts";
import type { Command, ProposalOutcome } from "../state/commands.ts";
import type { EventRing } from "../state/events.ts";
import type { PlacementMachine } from "../state/machine.ts";
import { jobOf } from "../state/state.ts";
import { tierOfNode } from "../state/tiers.ts";
import { admitNode } from "./admission.ts";
import { ChangeEvents } from "./change-events.ts";
import { compactEverywhere } from "./compaction.ts";
import { Dispatcher } from "./dispatcher.ts";
import { PassTimer } from "./pass-timer.ts";
import { Proposer } from "./proposer.ts";
import { PlacementReader } from "./reader.ts";
import { RebalancePlanner } from "./rebalance-planner.ts";
import type { ReportQueue } from "./report-queue.ts";
import { RoutePublisher } from "./routes.ts";
import { plan, planRaise, planUpdates } from "./schedule.ts";
import { SlicedTask } from "./sliced-task.ts";
import { Waiters } from "./waiters.ts";

const nudgeTimeoutMs = 1_000;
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
  readonly #observer: Observer;
  readonly #timer: PassTimer;
  /** A plan reads the live state, so it is cancelled before that changes. */
  readonly #planning: SlicedTask;
  readonly #publishing: SlicedTask;
  readonly #proposer: Proposer;
  readonly #dispatcher = new Dispatcher();
  readonly #routes: RoutePublisher;
  readonly #events: ChangeEvents;
  readonly #waiters: Waiters;
  /** The plans that dry runs returned in this term. */
  readonly plans: PlanCache;
  readonly rebalances: RebalancePlanner;
  readonly loads: LoadHistory = new LoadHistory();
  readonly #reader: PlacementReader;
  #active = false;
  #stopped = false;
  #announced: string | undefined;
  #cancelStart: Cancel = () => {};

  constructor(
    parts: PlacementDependencies,
    machine: PlacementMachine,
    ring: EventRing,
    queue: ReportQueue,
    term: number,
  ) {
    this.#parts = parts;
    this.#machine = machine;
    this.#ring = ring;
    this.term = term;
    this.#reader = new PlacementReader(parts);
    this.#observer = new Observer({
      self: parts.nodeId,
      term,
      clock: parts.clock,
      state: () => machine.state,
      recent: () => machine.recent,
      isSuspected: (node) => parts.host().suspected(node),
      roundTripMs: () => parts.host().roundTripMs,
      hasQueuedReports: () => !queue.isEmpty,
    });
    this.#timer = new PassTimer({
      clock: parts.clock,
      state: () => machine.state,
      nodes: () => this.#observer.estimateNodes(),
      pass: () => this.#pass(),
    });
    this.#proposer = new Proposer(parts, machine, {
      onProposal: () => this.#planning.cancel(),
      onOutcome: (isApplied) => (isApplied ? this.#timer.changed() : this.#timer.markDirty()),
      onIdle: () => this.#waiters.wake(),
    });
    this.#events = new ChangeEvents(ring);
    this.#waiters = new Waiters(parts.clock);
    this.#planning = new SlicedTask(parts.clock);
    this.#publishing = new SlicedTask(parts.clock);
    this.plans = new PlanCache(term, (text) => fingerprint([parts.clusterId, text]));
    this.rebalances = new RebalancePlanner(parts.clock, this.plans);
    this.#routes = new RoutePublisher({
      clusterId: parts.clusterId,
      term,
      self: parts.nodeId,
      clock: parts.clock,
      transport: parts.transport,
      sink: parts.routes,
    });
  }

  /** Activates the leader after all entries of earlier terms have been applied locally. */
  start(): void {
    if (this.#stopped) return;
    const { clock } = this.#parts;
    this.#reader.read((isCurrent) => {
      if (this.#stopped) return;
      if (isCurrent) this.#activate();
      else this.#cancelStart = clock.after(retryReadMs, () => this.start());
    });
  }

  stop(): void {
    this.#stopped = true;
    this.#active = false;
    this.#cancelStart();
    this.#timer.stop();
    this.#proposer.stop();
    this.#planning.cancel();
    this.#publishing.cancel();
    this.rebalances.stop();
    this.#waiters.stop();
  }

  get active(): boolean {
    return this.#active;
  }

  /** Whether the leader only works towards the raise of the cluster version (R141). */
  get isBehindBarrier(): boolean {
    return this.#proposer.barrier !== undefined;
  }

  get table(): RouteTable | undefined {
    return this.#routes.table;
  }

  /** The stateless routers that are subscribed to the routes. */
  get routers(): readonly Address[] {
    return this.#routes.routers;
  }

  get hasWithdrawnNodes(): boolean {
    return [...this.#observer.reports.damaged.keys()].some((node) => this.#machine.state.nodes.has(node));
  }

  get copiesRead(): Map<GroupId, CopiesRead> {
    return this.#observer.copiesRead;
  }

  #activate(): void {
    const { nodeId, logger } = this.#parts;
    this.#active = true;
    this.#observer.start();
    logger.info({ term: this.term }, "became placement leader");
    for (const node of this.#machine.state.nodes.keys()) if (node !== nodeId) this.#nudge(addressOf(node));
    this.#timer.start();
  }

  /** Builds the current model, however long that takes. */
  model(): Model {
    return this.#observer.model();
  }

  /** The current model, or the last one if too many shards have changed to build it without a pause. */
  recentModel(): Model | undefined {
    return this.tryModel() ?? this.#observer.lastModel;
  }

  /** If the model needs more work, a pass continues it in the next turn of the event loop (R13). */
  tryModel(): Model | undefined {
    if (this.#timer.isLarge && (!this.#observer.isWarm || this.#observer.isCollecting)) {
      // The missing reports would change most shards again.
      this.changed();
      return undefined;
    }
    const model = this.#observer.tryModel();
    if (model === undefined) this.#timer.passAfter(0);
    return model;
  }

  /** Schedules a pass after an applied entry. */
  changed(): void {
    this.#timer.changed();
  }

  shardsChanged(shards: readonly GroupId[]): void {
    this.#observer.groups.rowsChanged(shards);
  }

  #pass(): void {
    const startMs = this.#parts.clock.nowMs();
    const model = this.tryModel();
    if (model === undefined) return;
    this.#timer.observed(model);
    if (this.#publishing.isRunning) this.changed();
    else {
      const rebuilt = this.#observer.groups.takeRebuilt();
      this.#publishing.run(
        this.#publish(model, rebuilt, this.#routes.update(model, rebuilt)),
        startMs,
        () => {},
      );
    }
    // By the next poll, reports may have outdated the model again, or the plan's commands may be in flight.
    this.#waiters.wake();
    this.#plan(model, startMs);
    if (this.isBehindBarrier) return;
    const orders = this.#deferPlacementDestroys(planOrders(model));
    for (const node of this.#dispatcher.replace(orders)) this.#nudge(addressOf(node));
    if (awaitsJoiningNodes(model)) this.changed();
  }

  *#publish(model: Model, rebuilt: ReadonlySet<GroupId>, routeUpdate: Steps): Steps {
    yield* routeUpdate;
    this.#announceChanges(model);
    yield* this.#events.emit(model, rebuilt);
    yield* this.loads.record(model);
  }

  #plan(model: Model, startMs: number): void {
    // A running plan must be allowed to finish, and does not see the changes since its start.
    if (this.#planning.isRunning) return this.#timer.markDirty();
    // While proposals are in flight, the model is about to change, so planning would use stale state.
    if (!this.#proposer.isIdle) return;
    const isFull = this.#timer.isFullPassDue;
    this.#planning.run(this.#stepsOfPlan(model, isFull), startMs, (commands, costMs) => {
      this.#timer.planned(isFull, costMs);
      invariant(this.#proposer.isIdle, "a proposal cancels the plan that has not seen it");
      for (const command of commands) this.#proposer.propose(command);
    });
  }

  *#stepsOfPlan(model: Model, isFull: boolean): Steps<readonly Command[]> {
    if (this.isBehindBarrier) return planRaise(model);
    if (!isFull) return yield* planUpdates(model);
    return yield* plan(yield* this.#observer.forFullPass(model), () => this.rebalances.isBusy);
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

  /** Proposes a command for an admin request. */
  command(command: Command, done: (result: ProposalOutcome) => void): void {
    this.#proposer.propose(command, done);
  }

  /** Proposes a command that no plan depends on: see `Proposer.record`. */
  record(command: Command, done: (result: ProposalOutcome) => void): void {
    if (this.#active) this.#proposer.record(command, done);
    else done("never");
  }

  /** Compacts the logs of these shards' replicas. */
  compact(shards: readonly GroupId[], done: (count: number) => void): void {
    compactEverywhere(this.#parts.rpc, this.model(), shards, done);
  }

  // ── Reports ──

  onReport(from: Sender, node: NodeId, report: NodeReport, receivedMs: number): ReportReply {
    if (!this.#active) return { kind: "not_leader", leader: this.#parts.nodeId };
    const { state } = this.#machine;
    const row = state.nodes.get(node);
    if (row === undefined)
      return { kind: "not_a_member", detail: `node ${node} is not a member of this cluster` };
    const { supports } = report.info ?? this.#observer.reports.get(node)?.info ?? row;
    const tooOld = buildTooOldError(supports, this.#proposer.clusterVersion);
    if (tooOld !== undefined) return { kind: "not_a_member", detail: tooOld };
    const gapMs = state.settings.suspect_after_ms;
    const { wantFull, changed, isOnlyTraffic } = this.#observer.reports.take(
      node,
      from.boot,
      report,
      this.#parts.clock.nowMs(),
      gapMs,
      receivedMs,
    );
    if (isOnlyTraffic) this.#timer.trafficChanged();
    else if (changed) this.changed();
    this.#routes.onVersionReported(from.address, report.routes);
    const current = report.settingsVersion === state.settingsVersion;
    return {
      kind: "ok",
      term: this.term,
      wantFull,
      standing: {
        membership: this.#isDrainDeferred(node) ? "active" : row.membership,
        clockBad: this.#observer.isClockBad(node),
      },
      clusterVersion: this.#proposer.clusterVersion,
      ...(current ? {} : { settings: { version: state.settingsVersion, values: state.settings } }),
      ask: this.#observer.nodesToCheck(node),
      members: state.own.replicas.map((r) => r.nodeId),
      orders: wantFull ? [] : this.#dispatcher.take(node, this.#parts.clock.nowMs()),
      ...(tierOfNode(state, node) === "cold" ? { cold: true } : {}),
      ...([...state.keyspaces.values()].some(({ tier }) => tier === "auto")
        ? { wantTemperatures: true }
        : {}),
      ...(report.damage !== undefined && this.#mayWithdraw(node) ? { mayWithdraw: true } : {}),
    };
  }

  /** A permission is remembered, so that two damaged nodes do not rely on each other (R117). */
  #mayWithdraw(node: NodeId): boolean {
    const { withdrawing } = this.#observer.reports;
    if (withdrawing.has(node)) return true;
    const model = this.tryModel();
    if (model?.warm !== true || groupThatNeeds(model, node, withdrawing) !== undefined) return false;
    withdrawing.add(node);
    return true;
  }

  /**
   * A node drains itself only after the steps of a requested plan. The job comes from the state, which is
   * never behind.
   */
  #isDrainDeferred(node: NodeId): boolean {
    const { state } = this.#machine;
    const { lastModel } = this.#observer;
    if (state.nodes.get(node)?.membership !== "draining" || lastModel === undefined) return false;
    return isFollowingPlan(lastModel, jobOf(state, node));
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

  onJoin(
    from: Address,
    request: Extract<JoinRequest, { kind: "node" }>,
    reply: (reply: JoinReply) => void,
  ): void {
    if (!this.#active) return;
    const context = { state: this.#machine.state, proposer: this.#proposer, model: () => this.model() };
    admitNode(
      { ...context, clusterId: this.#parts.clusterId, self: this.#parts.nodeId },
      from,
      request,
      reply,
    );
  }

  onDamage(notice: DamageNotice, reply: (reply: JoinReply) => void): void {
    const { nodeId: node, name } = notice;
    this.whenCurrent((model) => {
      // A removed member of group 0 is needed until that group's membership is settled (R10).
      if (model === undefined || this.#parts.host().view(placementGroup)?.settled !== true) return;
      const markDamaged = (damage: string): void => {
        this.#observer.reports.damaged.set(node, damage);
        const reason = `${name} has a damaged store: ${damage}`;
        this.#ring.add({ atMicros: model.wallMicros, kind: "node_damaged", reason, node });
        this.changed();
      };
      reply(respondToDamage(model, notice, markDamaged));
    });
  }

  onRegister(from: Sender, request: RegisterRequest): RegisterReply {
    if (!this.#active) return { kind: "not_leader" };
    this.#recordRouter(from.address, request.supports);
    this.#routes.onVersionReported(from.address, request.routes);
    const { settings, settingsVersion } = this.#machine.state;
    const current = request.settingsVersion === settingsVersion;
    const update = current ? {} : { settings: { version: settingsVersion, values: settings } };
    return { kind: "ok", ...update, clusterVersion: this.#proposer.clusterVersion };
  }

  /** Records a router's build, and tells the operator once if it is older than this node's (R58). */
  #recordRouter(address: Address, supports: number): void {
    const { clock } = this.#parts;
    const isNew = this.#observer.routers.record(address, supports, clock.nowMs());
    const own = this.#machine.state.nodes.get(this.#parts.nodeId)?.supports ?? 1;
    if (!isNew || supports >= own) return;
    const effect =
      supports < this.#proposer.clusterVersion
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
      return this.#active && this.#proposer.isIdle && this.#observer.isWarm ? this.tryModel() : undefined;
    };
    this.#reader.read((isCurrent) => {
      if (isCurrent) this.#waiters.until(find, warmWaitMs, done);
      else done(undefined);
    });
  }

  /** Waits until `missing` returns undefined or the wait times out. `done` receives its last result. */
  waitFor(missing: PendingCheck, done: (missing: string | undefined) => void): void {
    const find = (): true | undefined => {
      const model = this.tryModel();
      return model !== undefined && missing(model) === undefined ? true : undefined;
    };
    this.#waiters.until(find, effectWaitMs, (found) => {
      if (found === true) return done(undefined);
      const model = this.tryModel();
      if (model !== undefined) return done(missing(model));
      // An outdated model can name what is missing, but cannot confirm that nothing is.
      done(missing(this.#observer.lastModel ?? this.model()) ?? "placement is still processing reports");
    });
  }

  standbyPending(model: Model): string | undefined {
    return this.#routes.standbyPending(model);
  }
}
