import {
  type AdminResponse,
  adminMethod,
  decodeAdminRequest,
  decodeNodeReport,
  decodeRegisterRequest,
  encode,
  encodeAdminResponse,
  encodeRegisterReply,
  encodeReportReply,
  type NodeId,
  type NodeStatus,
  nodeOf,
  placementGroup,
  placementMethods,
  type ReplicaDescriptor,
  type RouteNode,
  type RouteTable,
  type Settings,
} from "#proto";
import type { GroupView, StateMachine } from "#raft/host";
import type { Sender } from "#transport";
import { handleAdmin } from "./admin/admin.ts";
import { Agent } from "./agent/agent.ts";
import { serveJoins } from "./agent/join.ts";
import type { PlacementParts } from "./dependencies.ts";
import { compactHere, readCompaction } from "./leader/compaction.ts";
import { Leader } from "./leader/leader.ts";
import type { Model } from "./model/model.ts";
import { EventRing, type PlacementEvent } from "./state/events.ts";
import { PlacementMachine } from "./state/machine.ts";

/**
 * One node's placement: group 0's state machine where this node is a member, the leader's work while it
 * leads, and on every node the agent that reports and carries out orders.
 */
export class Placement {
  readonly #parts: PlacementParts;
  readonly #ring = new EventRing();
  readonly #agent: Agent;
  #machine: PlacementMachine | undefined;
  #leader: Leader | undefined;
  #started = false;

  constructor(parts: PlacementParts) {
    this.#parts = parts;
    this.#agent = new Agent(parts, () => this.#machine);
  }

  /** Group 0's state machine, for the host's factory. */
  make(): StateMachine {
    const machine: PlacementMachine = new PlacementMachine({
      engine: this.#parts.engine,
      clock: this.#parts.clock,
      onApplied: () => this.#leader?.changed(),
      onEvent: (event) => this.#ring.add(event),
      onLeadership: (view) => this.#onOwnLeadership(view),
      onClosed: () => {
        if (this.#machine !== machine) return;
        this.#stopLeading();
        this.#machine = undefined;
      },
    });
    this.#machine = machine;
    return machine;
  }

  /** Begins to serve and to report; the host must be there. */
  start(): void {
    const { rpc, joins, clusterId, logger, routes } = this.#parts;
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
    rpc.serve(adminMethod, (_from, body, reply) => this.#onAdmin(body, reply));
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
      routes: () => this.#leader?.table ?? routes.table(),
      settings: () => ({ version: this.#agent.settingsVersion, values: this.#agent.settings }),
    });
    this.#agent.start();
    const view = this.#parts.host().view(placementGroup);
    if (view !== undefined) this.#onOwnLeadership(view);
  }

  stop(): void {
    this.#started = false;
    this.#stopLeading();
    this.#agent.stop();
  }

  /** To be told of every group's change of role, term or known leader. */
  leadershipChanged(view: GroupView): void {
    if (this.#started) this.#agent.leadershipChanged(view);
  }

  /** Live settings, as last told. */
  get settings(): Settings {
    return this.#agent.settings;
  }

  /** What may be proposed in this cluster (R11). It only grows. */
  get clusterVersion(): number {
    return this.#agent.clusterVersion;
  }

  /** How placement sees this node; `clockBad` is R25's. */
  get standing(): NodeStatus {
    return this.#agent.standing;
  }

  /** Placement's leader, as far as known here. */
  get leader(): NodeId | undefined {
    return this.#leader === undefined ? this.#agent.leader : this.#parts.nodeId;
  }

  /** Does this node lead placement and know the present state? */
  get leads(): boolean {
    return this.#leader?.active === true;
  }

  /** Has this process been in touch with a quorum of placement since its start (R30)? */
  get reachedQuorum(): boolean {
    return this.#agent.reachedQuorum;
  }

  /** The cluster's nodes as of this node's replica of group 0, led or not; none without one. */
  get knownNodes(): readonly RouteNode[] {
    return [...(this.#machine?.state.nodes.values() ?? [])].map(({ id, name, http }) => ({ id, name, http }));
  }

  /** Group 0's own replicas, as of the one here. */
  get ownReplicas(): readonly ReplicaDescriptor[] {
    return this.#machine?.state.own.replicas ?? [];
  }

  /** On the leader: the routes it publishes. */
  get routes(): RouteTable | undefined {
    return this.#leader?.table;
  }

  /** On the leader: the cluster as it sees it now. */
  get model(): Model | undefined {
    return this.#leader?.active === true ? this.#leader.model() : undefined;
  }

  /** Events of this process; what the log causes is seen on every member of group 0. */
  onEvent(listener: (event: PlacementEvent) => void): () => void {
    return this.#ring.listen(listener);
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
    const leader = new Leader(this.#parts, this.#machine, this.#ring, term);
    this.#leader = leader;
    // The host is in the middle of a turn: what the leader asks of it comes after.
    this.#parts.clock.after(0, () => leader.start());
  }

  #stopLeading(): void {
    this.#leader?.stop();
    this.#leader = undefined;
  }

  #onReport(from: Sender, body: Uint8Array, reply: (body: Uint8Array) => void): void {
    const node = nodeOf(from.address);
    const report = decodeNodeReport(body);
    if (node === undefined) return;
    if (this.#leader !== undefined) {
      reply(encodeReportReply(this.#leader.onReport(from, node, report)));
      return;
    }
    const leader = this.#remoteLeader();
    reply(encodeReportReply({ kind: "not_leader", ...(leader === undefined ? {} : { leader }) }));
  }

  #onRegister(from: Sender, body: Uint8Array, reply: (body: Uint8Array) => void): void {
    const request = decodeRegisterRequest(body);
    if (this.#leader !== undefined) {
      reply(encodeRegisterReply(this.#leader.onRegister(from, request)));
      return;
    }
    const leader = this.#remoteLeader();
    reply(encodeRegisterReply({ kind: "not_leader", ...(leader === undefined ? {} : { leader }) }));
  }

  #onAdmin(body: Uint8Array, reply: (body: Uint8Array) => void): void {
    const request = decodeAdminRequest(body);
    const respond = (response: AdminResponse): void => reply(encodeAdminResponse(response));
    const redirect = (): void => {
      const leader = this.#remoteLeader();
      respond({ kind: "not_leader", ...(leader === undefined ? {} : { leader }) });
    };
    const leader = this.#leader;
    if (leader === undefined) return redirect();
    leader.whenCurrent((model) => {
      if (model === undefined) return redirect();
      const context = {
        model,
        events: this.#ring,
        plans: leader.plans,
        command: leader.command.bind(leader),
        compact: leader.compact.bind(leader),
        waitFor: leader.waitFor.bind(leader),
      };
      handleAdmin(context, request.operation, request.parameters, respond);
    });
  }

  /** The leader, where it is another node. */
  #remoteLeader(): NodeId | undefined {
    const { leader } = this;
    return leader === this.#parts.nodeId ? undefined : leader;
  }
}
