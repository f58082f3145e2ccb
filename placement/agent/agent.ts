import {
  addressOf,
  confContextCodec,
  damageReasonLengthMax,
  defaultSettings,
  type GroupId,
  type MergedInto,
  type NodeId,
  type NodeStatus,
  nodeOf,
  nodeReportCodec,
  type Order,
  placementGroup,
  placementMethods,
  type ReplicaReport,
  type ReportReply,
  reportReplyCodec,
  type Settings,
  type Tier,
  tryDecode,
} from "#proto";
import type { GroupView } from "#raft/host";
import { type Cancel, type StepLimits, StepTimeout, untilNextMultiple } from "#runtime";
import type { RpcResult } from "#transport";
import type { PlacementDependencies } from "../dependencies.ts";
import type { PlacementMachine } from "../state/machine.ts";
import { ReplicaReporter } from "./replica-reporter.ts";
import { StepWatcher } from "./step-watcher.ts";

const reportIntervalMs = 500;
/** The minimum interval between two reports. */
const reportGapMs = 20;
/** A report inspects every recently active group, so the interval grows with their number. */
const reportGapMsPerGroup = 0.5;
const reportLimits: StepLimits = { name: "a node's report", firstMs: 1_000, maxMs: 3_000 };
/** A large report waits for those of other nodes, and repeating it would add to that work. */
const reportTimeoutMsPerReplica = 1;
/** The delay before retrying a report that was not accepted. */
const retryMs = 100;
/** A node that did not respond, or is not the leader, is skipped for this long if other candidates exist. */
const avoidMs = 1_000;
/** Back-off for the campaign of a new shard's first leader, whose peers may not exist yet. */
const campaignRetryMs = [30, 60, 120, 240, 480];

/** The interval and the maximum number of polls for a freeze to reach all replicas. */
const freezePollMs = 10;
const freezePollsMax = 500;

interface Acknowledged {
  readonly term: number;
  readonly sequence: number;
}

/** Runs on every node. Sends reports to the placement leader and executes the orders in its replies. */
export class Agent {
  readonly #parts: PlacementDependencies;
  readonly #reporter: ReplicaReporter;
  readonly #steps: StepWatcher;
  readonly #reportTimeout: StepTimeout;
  #sequence = 0;
  #acknowledged: Acknowledged | undefined;
  #reachedQuorum = false;
  #inFlight = false;
  #reportAgain = false;
  #sentAtMs = Number.NEGATIVE_INFINITY;
  /** The sequence number of the first report that announces the stop. */
  #stopSequence: number | undefined;
  #damage: string | undefined;
  #stopped = false;
  #cancel: Cancel = () => {};
  /** Pending timers other than the one for the next report. */
  readonly #timers = new Set<Cancel>();
  #hint: NodeId | undefined;
  readonly #avoidUntilMs = new Map<NodeId, number>();
  #rotation = 0;
  #members: readonly NodeId[] = [];
  #nodesToCheck: readonly NodeId[] = [];
  #settings: Settings = defaultSettings;
  #settingsVersion = 0;
  #status: NodeStatus = { membership: "active", clockBad: false };
  #clusterVersion: number;
  #tier: Tier = "warm";

  /** @param machine - returns the local state machine of group 0, if this node has a replica of it */
  constructor(parts: PlacementDependencies, machine: () => PlacementMachine | undefined) {
    this.#parts = parts;
    this.#reportTimeout = new StepTimeout(parts.clock, reportLimits);
    this.#clusterVersion = parts.clusterVersion;
    this.#reporter = new ReplicaReporter(parts, (group) =>
      group === placementGroup ? machine()?.state.own : parts.shards.descriptorOf(group),
    );
    this.#steps = new StepWatcher(parts, (group) => {
      this.#reporter.touch(group);
      this.reportSoon();
    });
  }

  start(): void {
    this.#report();
  }

  announceStop(): void {
    this.#stopSequence ??= this.#sequence + 1;
    this.reportSoon();
  }

  /** Whether placement's leader has accepted a report that announces the stop. */
  get isStopKnown(): boolean {
    return this.#stopSequence !== undefined && (this.#acknowledged?.sequence ?? 0) >= this.#stopSequence;
  }

  announceDamage(reason: string): void {
    this.#damage = reason.slice(0, damageReasonLengthMax);
    this.reportSoon();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
    this.#steps.stop();
    for (const cancel of this.#timers) cancel();
  }

  get settings(): Settings {
    return this.#settings;
  }

  get settingsVersion(): number {
    return this.#settingsVersion;
  }

  /** This node's membership and whether its clock is skewed (R25), as last received. */
  get status(): NodeStatus {
    return this.#status;
  }

  /** This node's tier, as last received. Placement decides it, because the admin API can change labels. */
  get tier(): Tier {
    return this.#tier;
  }

  /** The highest cluster version received, including by earlier processes of this node (R11). */
  get clusterVersion(): number {
    return this.#clusterVersion;
  }

  /** Whether a placement leader, and thus a quorum, has accepted a report of this process (R30). */
  get reachedQuorum(): boolean {
    return this.#reachedQuorum;
  }

  /** The nodes of the placement group, as last received. */
  get members(): readonly NodeId[] {
    return this.#members;
  }

  /** The placement leader, if known. */
  get leader(): NodeId | undefined {
    return this.#parts.host().view(placementGroup)?.leaderNode ?? this.#hint;
  }

  /** Sends the next report as early as possible. */
  reportSoon(): void {
    if (this.#stopped) return;
    if (this.#inFlight) {
      this.#reportAgain = true;
      return;
    }
    const scaledMs = Math.min(this.#reporter.pending * reportGapMsPerGroup, reportIntervalMs);
    const waitMs = this.#sentAtMs + Math.max(reportGapMs, scaledMs) - this.#parts.clock.nowMs();
    this.#cancel();
    this.#cancel = this.#parts.clock.after(Math.max(0, waitMs), () => this.#report());
  }

  /** Call after the role, term or known leader of a local group has changed. */
  leadershipChanged(view: GroupView): void {
    // A report from before placement had this leader may have gone to a node that was down or starting.
    if (view.group === placementGroup && view.leaderNode !== undefined) this.#inFlight = false;
    if (view.role === "leader" && view.conf.learners.length > 0) this.#steps.watch(view.group);
    this.#reporter.touch(view.group);
    this.reportSoon();
  }

  // ── Reports ──

  #report(): void {
    if (this.#stopped) return;
    const { clock, rpc, host, condition, routes, info, events } = this.#parts;
    events.onReportDue();
    const to = this.#target();
    if (to === undefined) return this.#scheduleReport();
    const base = this.#acknowledged;
    this.#sequence += 1;
    const sequence = this.#sequence;
    const { replicas, removed } = this.#reporter.collect(base === undefined);
    const body = nodeReportCodec.encode({
      sequence,
      baseTerm: base?.term ?? 0,
      baseSequence: base?.sequence ?? 0,
      ...(base === undefined ? { info } : {}),
      wallMicros: this.#parts.systemMicros(),
      ...condition(),
      routes: routes.version(),
      settingsVersion: this.#settingsVersion,
      absent: this.#nodesToCheck.filter((node) => host().suspected(node)),
      replicas,
      removed,
      ...(this.#stopSequence === undefined ? {} : { isStopping: true }),
      ...(this.#damage === undefined ? {} : { damage: this.#damage }),
    });
    this.#sentAtMs = clock.nowMs();
    this.#inFlight = true;
    const firstMs = reportLimits.firstMs + reportTimeoutMsPerReplica * replicas.length;
    const attempt = this.#reportTimeout.begin(Number.POSITIVE_INFINITY, firstMs);
    rpc.call(addressOf(to), placementMethods.report, body, attempt.limitMs, (result) => {
      const isAwaited = this.#inFlight && sequence === this.#sequence;
      if (this.#stopped || !isAwaited) return;
      this.#inFlight = false;
      attempt.end(result.ok);
      this.#onResult(to, sequence, replicas, removed, result);
    });
  }

  #scheduleReport(waitMs = reportIntervalMs): void {
    this.#cancel();
    this.#cancel = this.#parts.clock.after(waitMs, () => this.#report());
  }

  /**
   * Chooses the recipient of a report: the leader of the local replica of group 0, then hints, then other
   * nodes in rotation.
   */
  #target(): NodeId | undefined {
    const { host, routes, seeds, clock, nodeId } = this.#parts;
    const nowMs = clock.nowMs();
    const ranked = [host().view(placementGroup)?.leaderNode, this.#hint, routes.placementLeader()].filter(
      (node) => node !== undefined,
    );
    const known = [...this.#members, ...seeds().flatMap((address) => nodeOf(address) ?? []), nodeId];
    const others = [...new Set(known)];
    const rotated = others.map((_, i) => others[(i + this.#rotation) % others.length] as NodeId);
    this.#rotation += 1;
    const candidates = [...ranked, ...rotated];
    return candidates.find((node) => (this.#avoidUntilMs.get(node) ?? 0) <= nowMs) ?? candidates[0];
  }

  #onResult(
    to: NodeId,
    sequence: number,
    replicas: readonly ReplicaReport[],
    removed: readonly GroupId[],
    result: RpcResult,
  ): void {
    const reply = result.ok ? this.#decode(to, result.body) : undefined;
    if (reply?.kind === "ok") {
      this.#hint = to;
      this.#avoidUntilMs.delete(to);
      this.#onAccepted(reply, sequence, replicas, removed);
    } else if (reply?.kind === "not_a_member") {
      this.#parts.events.onRemoved(reply.detail);
    } else {
      this.#avoidUntilMs.set(to, this.#parts.clock.nowMs() + avoidMs);
      const leader = reply?.leader;
      const isNewHint = leader !== undefined && leader !== to;
      if (this.#hint === to || isNewHint) this.#hint = isNewHint ? leader : undefined;
      // A leader hint is followed at once. Other candidates are tried after the retry delay.
      if (isNewHint) this.#reportAgain = true;
    }
    const reportAgain = this.#reportAgain;
    this.#reportAgain = false;
    if (reportAgain) this.reportSoon();
    else if (reply?.kind !== "ok") this.#scheduleReport(retryMs);
    // The reports of idle nodes share a wake-up. Those of busy ones are large, and would delay each other.
    else if (replicas.length > 0) this.#scheduleReport();
    else this.#scheduleReport(untilNextMultiple(this.#parts.clock, reportIntervalMs));
  }

  #decode(from: NodeId, body: Uint8Array): ReportReply | undefined {
    return tryDecode(reportReplyCodec.decode, body, (err) =>
      this.#parts.logger.warn({ from, err }, "dropped a malformed report reply"),
    );
  }

  #onAccepted(
    reply: Extract<ReportReply, { kind: "ok" }>,
    sequence: number,
    replicas: readonly ReplicaReport[],
    removed: readonly GroupId[],
  ): void {
    const sameTerm = this.#acknowledged === undefined || this.#acknowledged.term === reply.term;
    if (reply.wantFull || !sameTerm) {
      this.#acknowledged = undefined;
      this.#reportAgain = true;
    } else {
      this.#reporter.acknowledged(replicas, removed, this.#acknowledged === undefined);
      this.#acknowledged = { term: reply.term, sequence };
      this.#reachedQuorum = true;
    }
    this.#members = reply.members;
    this.#nodesToCheck = reply.ask;
    this.#tier = reply.cold === true ? "cold" : "warm";
    this.#reporter.reportsTemperatures = reply.wantTemperatures === true;
    if (reply.clusterVersion > this.#clusterVersion) {
      this.#clusterVersion = reply.clusterVersion;
      this.#parts.events.onClusterVersion(reply.clusterVersion);
    }
    if (reply.settings !== undefined) {
      this.#settings = reply.settings.values;
      this.#settingsVersion = reply.settings.version;
      // An admin request may be waiting for this node to confirm the settings.
      this.#reportAgain = true;
      this.#parts.events.onSettings(this.#settings);
    }
    const { membership, clockBad } = reply.standing;
    if (membership !== this.#status.membership || clockBad !== this.#status.clockBad) {
      this.#status = reply.standing;
      this.#parts.events.onNodeStatus(reply.standing);
    }
    for (const order of reply.orders) this.#execute(order);
    if (reply.mayWithdraw === true) this.#parts.events.onMayWithdraw();
  }

  // ── Orders ──

  #execute(order: Order): void {
    const host = this.#parts.host();
    switch (order.kind) {
      case "create":
        this.#create(order);
        return;
      case "transfer":
        host.transferLeader(order.group, order.to);
        return;
      case "conf": {
        const { changes, joint, context } = order.change;
        const transition = joint ? "explicit" : "auto";
        const change = { transition, changes, context: confContextCodec.encode(context) } as const;
        host.proposeConfChange(order.group, change, (outcome) => {
          const { group } = order;
          this.#parts.logger.info({ group, changes, outcome: outcome.kind }, "proposed a membership change");
          this.#steps.watch(group);
          this.#reporter.touch(group);
          this.reportSoon();
        });
        return;
      }
      case "suggest": {
        this.#reporter.suggest(order.group, order);
        this.reportSoon();
        return;
      }
      case "split":
        this.#parts.orders.split(order.group, order.split, (outcome) => {
          const { group } = order;
          this.#parts.logger.info({ group, outcome }, "proposed a split");
          for (const child of order.split.children) this.#reporter.touch(child.id);
          this.#reporter.touch(group);
          this.reportSoon();
        });
        return;
      case "merge":
        this.#parts.orders.merge(order.group, order.step, (outcome) => {
          const { group, step } = order;
          this.#parts.logger.info({ group, step: step.kind, outcome }, "proposed a merge step");
          if (step.kind === "freeze" || step.kind === "merge") this.#reporter.reportSnapshots(group);
          this.#reportFreeze(group, 0);
        });
        return;
      case "shorten": {
        const { group, sinceMicros } = order;
        this.#parts.orders.shortenHistory(group, sinceMicros, () => {
          this.#parts.logger.info({ group, sinceMicros }, "proposed to shorten key history for its budget");
          this.#reporter.touch(group);
          this.reportSoon();
        });
        return;
      }
      default: {
        // The order names one replica. It must not destroy a newer replica of the same group.
        if (host.view(order.group)?.replica !== order.replicaId) return;
        const { group, replicaId, reason, into } = order;
        if (into !== undefined && this.#isNeededBy(into)) return;
        this.#parts.logger.warn({ group, replicaId, reason }, "destroying a replica");
        host.destroy(group, () => this.reportSoon());
      }
    }
  }

  /**
   * Whether the local replica of a merge target has yet to apply the merge, and so still needs the source's
   * rows (R34). An uninitialised target replica does not need them: it was added after the merge and will
   * receive a snapshot.
   */
  #isNeededBy(into: MergedInto): boolean {
    const target = this.#parts.shards.descriptorOf(into.group);
    return target !== undefined && target.epoch.version < into.version;
  }

  #schedule(waitMs: number, callback: () => void): void {
    const cancel = this.#parts.clock.after(waitMs, () => {
      this.#timers.delete(cancel);
      callback();
    });
    this.#timers.add(cancel);
  }

  /** Reports now, and again once the last replica acknowledges the freeze. Writes are blocked meanwhile. */
  #reportFreeze(group: GroupId, attempt: number): void {
    if (this.#stopped) return;
    if (attempt > 0 && attempt < freezePollsMax && this.#reporter.isFreezing(group)) {
      this.#schedule(freezePollMs, () => this.#reportFreeze(group, attempt + 1));
      return;
    }
    this.#reporter.touch(group);
    this.reportSoon();
    if (attempt === 0) this.#schedule(freezePollMs, () => this.#reportFreeze(group, 1));
  }

  #create(order: Extract<Order, { kind: "create" }>): void {
    const { shard, keyspace, replicaId, index, term, campaign } = order;
    const host = this.#parts.host();
    if (host.view(shard.id) !== undefined) return;
    // A deposed leader may still order a replica that the node had in a store that it has replaced (R105).
    if (replicaId < (this.#parts.orders.replicaIdMin ?? 0)) return;
    const voters = shard.replicas.map((r) => r.replicaId).sort((a, b) => a - b);
    host.create(
      {
        group: shard.id,
        replica: replicaId,
        conf: { voters, outgoing: [], learners: [], learnersNext: [], autoLeave: false },
        index,
        term,
        rows: this.#parts.orders.initialRows(shard, keyspace),
      },
      (result) => {
        this.#parts.logger.debug({ group: shard.id, replicaId, result }, "created an initial replica");
        this.#reporter.touch(shard.id);
        this.reportSoon();
        if (result === "created" && campaign) this.#campaign(shard.id, 0);
      },
    );
  }

  #campaign(group: GroupId, attempt: number): void {
    const host = this.#parts.host();
    if (this.#stopped || host.view(group)?.leaderReplica !== undefined) return;
    host.campaign(group);
    const waitMs = campaignRetryMs[attempt];
    if (waitMs !== undefined) this.#schedule(waitMs, () => this.#campaign(group, attempt + 1));
  }
}
