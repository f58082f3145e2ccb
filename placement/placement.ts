import {
  type Address,
  type AdminResponse,
  type ApiType,
  adminMethod,
  adminRequestCodec,
  adminResponseCodec,
  encode,
  type NodeId,
  type NodeStatus,
  nodeOf,
  nodeReportCodec,
  placementGroup,
  placementMethods,
  type ReplicaDescriptor,
  type RouteNode,
  type RouteTable,
  registerReplyCodec,
  registerRequestCodec,
  reportReplyCodec,
  type Settings,
  scrubMethod,
  scrubReplyCodec,
  scrubRequestCodec,
  type Tier,
  tokenMethods,
  tokenReplyCodec,
  tokenRequestCodec,
} from "#proto";
import type { GroupView } from "#raft/host";
import type { Sender } from "#transport";
import { handleAdmin } from "./admin/admin.ts";
import type { AdminContext } from "./admin/request/context.ts";
import { archiveViews } from "./admin/views/archive-views.ts";
import { scrubSummary } from "./admin/views/scrub-views.ts";
import { tiersView } from "./admin/views/tier-views.ts";
import { keyspaceView } from "./admin/views/views.ts";
import { Agent } from "./agent/agent.ts";
import { serveJoins } from "./agent/join.ts";
import type { PlacementDependencies } from "./dependencies.ts";
import { compactHere, readCompaction } from "./leader/compaction.ts";
import { Leader } from "./leader/leader.ts";
import { callStorage } from "./leader/node-storage.ts";
import { ReportQueue } from "./leader/report-queue.ts";
import { TokenPublisher } from "./leader/token-publisher.ts";
import type { Model } from "./model/model.ts";
import { countHosts } from "./planner/failure-domains.ts";
import { LocalCheck } from "./scrub/local-check.ts";
import { Scrubber } from "./scrub/scrubber.ts";
import { EventRing } from "./state/events.ts";
import { PlacementMachine } from "./state/machine.ts";

/**
 * Placement on one node. It runs the agent on every node, the state machine on members of group 0, and the
 * `Leader` while this node leads that group.
 */
export class Placement {
  readonly localCheck: LocalCheck;
  readonly #parts: PlacementDependencies;
  readonly #ring = new EventRing();
  readonly #agent: Agent;
  readonly #reports: ReportQueue;
  readonly #tokens: TokenPublisher;
  #machine: PlacementMachine | undefined;
  #leader: Leader | undefined;
  #scrubber: Scrubber | undefined;
  #started = false;

  constructor(parts: PlacementDependencies) {
    this.#parts = parts;
    this.localCheck = new LocalCheck(parts);
    this.#reports = new ReportQueue(parts.clock, parts.logger);
    this.#agent = new Agent(parts, () => this.#machine);
    this.#tokens = new TokenPublisher({
      clock: parts.clock,
      host: () => parts.host(),
      state: () => this.#machine?.state,
      activeLeader: () => (this.leads ? this.#leader : undefined),
      remoteLeader: () => this.#remoteLeader(),
    });
  }

  /** Creates the state machine of group 0 for the Raft host. */
  createStateMachine(): PlacementMachine {
    const machine: PlacementMachine = new PlacementMachine({
      engine: this.#parts.engine,
      clock: this.#parts.clock,
      steppedMs: this.#parts.steppedMs,
      onApplied: () => {
        this.#leader?.changed();
        this.#tokens.changed();
      },
      onShardsChanged: (shards) => this.#leader?.shardsChanged(shards),
      onEvent: (event) => this.#ring.add(event),
      onLeadership: (view) => this.#onOwnLeadership(view),
      onScrubMark: (mark) => this.localCheck.onMark(mark),
      onClosed: () => {
        if (this.#machine !== machine) return;
        this.#stopLeading();
        this.#machine = undefined;
      },
    });
    this.#machine = machine;
    return machine;
  }

  /** Starts serving requests and sending reports. The Raft host must exist. */
  start(): void {
    const { rpc, joins, clusterId, logger } = this.#parts;
    this.#started = true;
    rpc.serve(placementMethods.report, (from, body, reply) => this.#onReport(from, body, reply));
    rpc.serve(placementMethods.register, (from, body, reply) => this.#onRegister(from, body, reply));
    rpc.serve(placementMethods.nudge, (_from, _body, reply) => {
      reply(new Uint8Array(0));
      this.#agent.reportSoon();
    });
    rpc.serve(placementMethods.compact, (_from, body, reply) => {
      compactHere(this.#parts.host(), readCompaction(body), (count) => reply(encode([count])));
    });
    rpc.serve(scrubMethod, (_from, body, reply) =>
      this.localCheck.serve(scrubRequestCodec.decode(body), (one) => reply(scrubReplyCodec.encode(one))),
    );
    rpc.serve(adminMethod, (_from, body, reply) => this.#onAdmin(body, reply));
    rpc.serve(tokenMethods.placement, ({ address }, body, reply) =>
      this.#tokens.serve(address, tokenRequestCodec.decode(body), (one) =>
        reply(tokenReplyCodec.encode(one)),
      ),
    );
    serveJoins(joins, {
      clusterId,
      logger,
      leader: () => this.leader,
      members: () => this.#members(),
      admit: (from, request, reply) => {
        if (this.#leader === undefined) return false;
        this.#leader.onJoin(from, request, reply);
        return true;
      },
      onDamage: (notice, reply) => this.#leader?.onDamage(notice, reply),
      settings: () => ({ version: this.#agent.settingsVersion, values: this.#agent.settings }),
      clusterVersion: () => this.clusterVersion,
    });
    this.#agent.start();
    const view = this.#parts.host().view(placementGroup);
    if (view !== undefined) this.#onOwnLeadership(view);
  }

  stop(): void {
    this.#started = false;
    this.#stopLeading();
    this.localCheck.close();
    this.#tokens.stop();
    this.#reports.stop();
    this.#agent.stop();
  }

  /** Call after the role, term or known leader of any local group has changed. */
  leadershipChanged(view: GroupView): void {
    if (this.#started) this.#agent.leadershipChanged(view);
  }

  /** Notifies placement's leader that this node is shutting down, so that it orders no leader to it (R35). */
  announceStop(): void {
    if (this.#started) this.#agent.announceStop();
  }

  /** Whether the stop still has to reach placement's leader, which would otherwise count a failure (R140). */
  get isAnnouncingStop(): boolean {
    return this.#started && !this.#agent.isStopKnown;
  }

  /** Notifies placement's leader that the store is damaged. `onMayWithdraw` follows its decision (R117). */
  announceDamage(reason: string): void {
    this.#agent.announceDamage(reason);
  }

  /** The cluster settings, as last received. */
  get settings(): Settings {
    return this.#agent.settings;
  }

  /** The cluster version, which determines what may be proposed (R11). It never decreases. */
  get clusterVersion(): number {
    return this.#agent.clusterVersion;
  }

  /** This node's membership and whether its clock is skewed (R25). */
  get status(): NodeStatus {
    return this.#agent.status;
  }

  /** This node's tier, as last received. */
  get tier(): Tier {
    return this.#agent.tier;
  }

  /** The cluster's data and reads by tier. Undefined unless this node is the placement leader. */
  get tiers(): ApiType<"Tiers"> | undefined {
    const model = this.recentModel;
    return model === undefined ? undefined : tiersView(model);
  }

  /** The keyspaces with their sizes. Empty unless this node is the placement leader. */
  get keyspaces(): readonly ApiType<"Keyspace">[] {
    const model = this.recentModel;
    return model === undefined
      ? []
      : [...model.state.keyspaces.values()].map((one) => keyspaceView(model, one));
  }

  /** The records of archives. Empty unless this node is the placement leader. */
  get archives(): readonly ApiType<"Archive">[] {
    const state = this.leads ? this.#machine?.state : undefined;
    return state === undefined ? [] : archiveViews({ state, wallMicros: this.#parts.clock.wallMicros() });
  }

  /** The results of scrubs. Undefined unless this node is the placement leader. */
  get scrubs(): ApiType<"ScrubSummary"> | undefined {
    const state = this.leads ? this.#machine?.state : undefined;
    return state && scrubSummary({ state, wallMicros: this.#parts.clock.wallMicros() });
  }

  /** The placement leader, if known. */
  get leader(): NodeId | undefined {
    return this.#leader === undefined ? this.#agent.leader : this.#parts.nodeId;
  }

  /** Whether this node is the placement leader and has applied all earlier entries. */
  get leads(): boolean {
    return this.#leader?.active === true;
  }

  /** Whether this process has reached a placement quorum since it started (R30). */
  get reachedQuorum(): boolean {
    return this.#agent.reachedQuorum;
  }

  /**
   * The cluster's nodes according to the local replica of group 0, with or without a leader. Empty without a
   * replica.
   */
  get knownNodes(): readonly RouteNode[] {
    return [...(this.#machine?.state.nodes.values() ?? [])].map(({ id, name, http }) => ({ id, name, http }));
  }

  /** The number of hosts of those nodes. */
  get knownHosts(): number {
    return countHosts([...(this.#machine?.state.nodes.values() ?? [])]);
  }

  /** The members of group 0 according to its local replica. */
  get ownReplicas(): readonly ReplicaDescriptor[] {
    return this.#machine?.state.own.replicas ?? [];
  }

  /** The published route table. Defined only on the leader. */
  get routes(): RouteTable | undefined {
    return this.#leader?.table;
  }

  /** The current model of the cluster. Defined only on the leader. */
  get model(): Model | undefined {
    return this.#leader?.active === true ? this.#leader.model() : undefined;
  }

  /** Like `model`, without a long pause. In a large cluster it can be older, or missing in a new term. */
  get recentModel(): Model | undefined {
    return this.leads ? this.#leader?.recentModel() : undefined;
  }

  #members(): readonly NodeId[] {
    const own = this.#machine?.state.own.replicas.map((r) => r.nodeId) ?? [];
    return own.length > 0 ? own : this.#agent.members;
  }

  #onOwnLeadership({ role, term }: GroupView): void {
    if (!this.#started || this.#machine === undefined) return;
    if (role !== "leader") return this.#stopLeading();
    if (this.#leader?.term === term) return;
    this.#stopLeading();
    const leader = new Leader(this.#parts, this.#machine, this.#ring, this.#reports, term);
    this.#leader = leader;
    const machine = this.#machine;
    this.#scrubber = new Scrubber(this.#parts, leader, () => machine.state);
    // The host is in the middle of a turn, so the leader must call it later.
    this.#parts.clock.after(0, () => leader.start());
  }

  #stopLeading(): void {
    this.#scrubber?.stop();
    this.#scrubber = undefined;
    this.#leader?.stop();
    this.#leader = undefined;
  }

  #onReport(from: Sender, body: Uint8Array, reply: (body: Uint8Array) => void): void {
    const node = nodeOf(from.address);
    if (node === undefined) return;
    const receivedMs = this.#parts.clock.nowMs();
    this.#reports.add(from.address, body.length, () => {
      const response = this.#leader?.onReport(from, node, nodeReportCodec.decode(body), receivedMs);
      reply(reportReplyCodec.encode(response ?? this.#redirect()));
    });
  }

  #onRegister(from: Sender, body: Uint8Array, reply: (body: Uint8Array) => void): void {
    const request = registerRequestCodec.decode(body);
    reply(registerReplyCodec.encode(this.#leader?.onRegister(from, request) ?? this.#redirect()));
  }

  #onAdmin(body: Uint8Array, reply: (body: Uint8Array) => void): void {
    const request = adminRequestCodec.decode(body);
    const respond = (response: AdminResponse): void => reply(adminResponseCodec.encode(response));
    const redirect = (): void => respond(this.#redirect());
    const leader = this.#leader;
    if (leader === undefined) return redirect();
    const { audit: entries } = request;
    if (request.operation === "audit.append")
      return leader.record({ name: "audit", entries: entries ?? [] }, (result) =>
        typeof result === "string" ? redirect() : respond({ kind: "ok", status: 200, body: {} }),
      );
    leader.whenCurrent((model) => {
      if (model === undefined) return redirect();
      const context: AdminContext = {
        model,
        events: this.#ring,
        plans: leader.plans,
        planRebalance: (maySplit) => leader.rebalances.take(model, maySplit),
        planDecommission: (node) => leader.rebalances.takeDecommission(model, node),
        loads: leader.loads,
        routers: () => leader.routers,
        command: (command, done) =>
          leader.command(entries === undefined ? command : { name: "audit", entries, command }, done),
        record: leader.record.bind(leader),
        compact: leader.compact.bind(leader),
        storage: (...call) => callStorage(this.#parts, ...call),
        standbyPending: leader.standbyPending.bind(leader),
        tokens: this.#tokens,
        scrubbing: () => this.#scrubber?.reading ?? [],
        published: () => leader.table,
        waitFor: leader.waitFor.bind(leader),
      };
      handleAdmin(context, request.operation, request.parameters, respond);
    });
  }

  /** The stateless routers. Only the leader knows them. */
  get routers(): readonly Address[] {
    return this.#leader?.routers ?? [];
  }

  #redirect(): { readonly kind: "not_leader"; readonly leader?: NodeId } {
    const leader = this.#remoteLeader();
    return { kind: "not_leader", ...(leader === undefined ? {} : { leader }) };
  }

  /** Returns the placement leader, unless it is this node. */
  #remoteLeader(): NodeId | undefined {
    const { leader } = this;
    return leader === this.#parts.nodeId ? undefined : leader;
  }
}
