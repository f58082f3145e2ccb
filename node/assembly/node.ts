import { founderReplica, joinAsRouter, Placement, type PlacementDependencies } from "#placement";
import {
  type Address,
  addressOf,
  type BootId,
  type Charter,
  type ClusterId,
  decodeKey,
  defaultSettings,
  type NodeCondition,
  type NodeId,
  type NodeInfo,
  nodeStorageMethod,
  placementGroup,
  type RouteNode,
  ratesMethod,
  relayMethod,
  reservationMethods,
  type Settings,
  storageRequestCodec,
  storageStatusCodec,
  systemKeyspace,
} from "#proto";
import type { GroupView } from "#raft/host";
import { defaultLimits, defaultTiming, Host, type HostLimits, type HostTiming } from "#raft/host";
import { DemandLedger, ReservationQueue, type RouteCache, type Router, type Services } from "#router/routing";
import type { Cancel } from "#runtime";
import { allVersionBytes, initialRows, ShardService, type ShardSettings, snapshotSettingsOf } from "#shard";
import { StorageError } from "#storage";
import { JoinExchange, Mesh, Rpc } from "#transport";
import type { ClusterClock } from "../clock/cluster-clock.ts";
import { ClockSteps } from "../clock/steps.ts";
import { PermanentError } from "../config/permanent-error.ts";
import { awaitRelease, damagedText } from "../damage/release.ts";
import { clusterIdOf } from "../founding/charter.ts";
import { type Member, writeIdentity } from "../identity/identity.ts";
import { OtherClusters } from "../identity/other-clusters.ts";
import type { NodeLineageCheck } from "../lineage/check.ts";
import { CpuMeter } from "../load/cpu-meter.ts";
import { modelledCpu } from "../load/cpu-source.ts";
import { replicaLoadOf } from "../load/replica-load.ts";
import { DiskKeeper } from "./disk-keeper.ts";
import { isExpectedReplica } from "./expected-replica.ts";
import { NodeEngine } from "./node-engine.ts";
import { type AssembleOptions, supportedVersionOf } from "./options.ts";
import { Readiness } from "./readiness.ts";
import { assembleRouting, type Routing } from "./routing.ts";
import { undrainAtStart } from "./undrain.ts";

/** How long a stopping node waits for its leader transfers. */
const handOverMs = 4_000;
const handOverPollMs = 20;
/** The longest wait for placement to acknowledge a stop. It may have no quorum. */
const announceStopMs = 250;

/** The delay before a node without known peers searches again. */
const searchAgainMs = 1_000;
/** How old the size in a report to placement may be. */
const sizeAgeMsMax = 3_000;

/** How a process has come to its identity. */
export interface Entry {
  /** Nodes that may know placement's leader. */
  readonly members: readonly NodeId[];
  /** This process created the identity, so the node has never run, and no copy of its directory exists. */
  readonly isNew: boolean;
}

type Damage =
  /** The replicas still run, because a group may have no quorum without them. */
  | { readonly state: "serving"; readonly reason: string }
  /** `text` says what the replacement of the store waits for. */
  | { readonly state: "withdrawn"; readonly reason: string; readonly text: string };

/** A running node: all its components, wired together. */
export class AssembledNode {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId;
  readonly boot: BootId;
  readonly clock: ClusterClock;
  readonly engine: NodeEngine;
  readonly disk: DiskKeeper;
  readonly mesh: Mesh;
  readonly rpc: Rpc;
  readonly host: Host;
  readonly shards: ShardService;
  readonly placement: Placement;
  readonly routes: RouteCache;
  readonly router: Router;
  readonly services: Services;
  readonly cpu: CpuMeter;
  readonly #options: AssembleOptions;
  readonly #identity: Member;
  readonly #lineage: NodeLineageCheck;
  readonly #clockSteps: ClockSteps;
  readonly #routing: Routing;
  readonly #joins: JoinExchange;
  readonly #reservations: ReservationQueue;
  readonly #others: OtherClusters;
  /** The node's readiness; undefined while the host starts, which can fail and stop the node. */
  #readiness: Readiness | undefined;
  #members: readonly NodeId[];
  #size = { bytes: 0, atMs: Number.NEGATIVE_INFINITY, writtenBytes: -1 };
  #cancelSearch: Cancel = () => {};
  #cancelUndrain: Cancel = () => {};
  /** The node is shutting down and must not become a leader again. */
  #stopping = false;
  #stopped = false;
  /** Set once the store is known to be damaged. */
  #damage: Damage | undefined;
  #cancelRelease: Cancel = () => {};

  constructor(
    options: AssembleOptions & { readonly clock: ClusterClock },
    identity: Member,
    lineage: NodeLineageCheck,
    { members, isNew }: Entry,
  ) {
    const { clock, logger, wire } = options;
    this.#options = options;
    this.#identity = identity;
    this.#lineage = lineage;
    this.#members = members;
    this.nodeId = identity.nodeId;
    this.clusterId = identity.clusterId;
    this.boot = lineage.boot;
    const ballast = options.disk?.ballast;
    this.engine = new NodeEngine({ engine: options.engine, history: lineage.history, ballast, clock });
    this.clock = clock;
    this.#clockSteps = new ClockSteps(this.engine, clock);
    const timing = { ...defaultTiming, ...options.timing };
    this.mesh = this.#makeMesh(timing);
    this.rpc = new Rpc({ transport: this.mesh, boot: this.boot, clock, logger });
    const self = addressOf(this.nodeId);
    this.#joins = new JoinExchange({ clusterName: options.cluster, self, wire, logger });
    this.#routing = this.#makeRouting();
    this.routes = this.#routing.routes;
    this.router = this.#routing.router;
    this.services = this.#routing.services;
    this.#reservations = this.#serveRouters();
    // No limits until the real settings arrive: the defaults could make shards drop idempotency records or
    // versions early.
    const settings = {
      ...shardSettings(defaultSettings),
      requestLimits: undefined,
      historyKeepBytes: undefined,
    };
    const { engine, rpc } = this;
    this.shards = new ShardService({
      engine,
      address: self,
      keyOrder: engine.keyOrder,
      routes: this.routes,
      rpc,
      clock,
      settings,
      barrier: this.#routing.barrier.reason,
      steppedMs: (withinMs) => this.#clockSteps.steppedMs(withinMs),
      origin: {
        clusterId: this.clusterId,
        recoveredMicros: (keyspace) => this.routes.keyspaceById(keyspace)?.descriptor.recoveredMicros,
      },
      tier: () => this.placement.tier,
      onScrubMark: (mark) => this.placement.localCheck.onMark(mark),
    });
    const source = options.cpu ?? modelledCpu();
    this.cpu = new CpuMeter({ clock, source, shards: this.shards, router: this.router });
    this.placement = new Placement(this.#placementParts());
    this.host = this.#makeHost(timing, isNew);
    this.disk = new DiskKeeper({ ...options.disk, engine, host: this.host, clock, logger });
    this.#others = new OtherClusters({
      identity,
      placement: this.placement,
      engine,
      mesh: this.mesh,
      joins: this.#joins,
      clock,
      logger,
      halt: () => this.kill(),
      onFatal: options.onFatal,
    });
    this.#start();
  }

  /** The version that every node supports. It limits what may be proposed, and never decreases (R11). */
  readonly clusterVersion = (): number => this.placement.clusterVersion;

  /** Registers what this node does for all routers, besides serving its shards. */
  #serveRouters(): ReservationQueue {
    const { rpc, router, routes } = this;
    const { clock } = this.#options;
    const routers = (): Address[] => [
      ...routes.nodes.map(({ id }) => addressOf(id)),
      ...this.placement.routers,
    ];
    const queue = new ReservationQueue({ clock, rpc, routers });
    rpc.serve(ratesMethod, new DemandLedger(clock).serve);
    rpc.receive(relayMethod, (...request) => router.relay(...request));
    rpc.serve(reservationMethods.reserve, queue.serve);
    this.services.cachePeers.routers = () => this.placement.routers;
    return queue;
  }

  /** While placement has no quorum, a node that is none of its members may be the only source (R72). */
  #makeRouting(): Routing {
    const seeds = (): Address[] => [
      ...this.#seeds(),
      ...this.placement.knownNodes.map(({ id }) => addressOf(id)),
    ];
    const { nodeId, mesh, rpc, clusterVersion } = this;
    const knownNodes = (): readonly RouteNode[] => this.placement.knownNodes;
    const wake = (): void => this.host.wake();
    return assembleRouting({ ...this.#options, nodeId, mesh, rpc, seeds, clusterVersion, knownNodes, wake });
  }

  #makeMesh(timing: HostTiming): Mesh {
    const { cluster, wire, bulkWire, clock, logger, transportLimits } = this.#options;
    return new Mesh({
      clusterName: cluster,
      clusterId: this.clusterId,
      self: addressOf(this.nodeId),
      boot: this.boot,
      wire,
      ...(bulkWire === undefined ? {} : { bulkWire }),
      clock,
      logger,
      lineage: this.#lineage,
      heartbeatMs: timing.heartbeatMs,
      absence: { leaseMs: timing.leaseMs, minConnectionAgeMs: timing.electionMinMs },
      ...(transportLimits === undefined ? {} : { limits: transportLimits }),
    });
  }

  #makeHost(timing: HostTiming, isFirstRun: boolean): Host {
    const { clock, random, logger, overrides } = this.#options;
    return new Host({
      nodeId: this.nodeId,
      boot: this.boot,
      isFirstRun,
      engine: this.engine,
      transport: this.mesh,
      clock,
      random,
      logger,
      timing,
      limits: this.#hostLimits(),
      isClockCompared: () => this.clock.isCompared,
      isCpuBound: () => this.cpu.isCpuBound,
      isCold: () => this.placement.tier === "cold",
      factory: {
        make: (group, replica) => {
          const machine =
            group === placementGroup ? this.placement.createStateMachine() : this.shards.make(group, replica);
          return machine === undefined ? undefined : (overrides?.wrapMachine?.(machine, group) ?? machine);
        },
        expects: (group, replica, sender) =>
          replica >= (this.#identity.resets?.replicaIdMin ?? 0) &&
          isExpectedReplica(this, group, replica, sender),
      },
      onFatal: (error) => this.#fatal(error),
      onLeadershipChange: (view) => this.#leadershipChanged(view),
      ...(overrides?.makeCore === undefined ? {} : { makeCore: overrides.makeCore }),
    });
  }

  /** The snapshot rate is a getter, because the setting can change during a transfer. */
  #hostLimits(): HostLimits {
    const fixed = this.#options.limits?.snapshotBytesPerS;
    const rate = (): number => fixed ?? this.placement.settings.move_bytes_per_s;
    const limits = { ...defaultLimits, ...this.#options.limits };
    return Object.defineProperty(limits, "snapshotBytesPerS", { get: rate, enumerable: true });
  }

  #leadershipChanged(view: GroupView): void {
    this.placement.leadershipChanged(view);
    // Update the route now, instead of waiting for placement to learn of the leader and publish it.
    const { group, leaderNode } = view;
    if (group !== placementGroup && leaderNode !== undefined) this.routes.setLeader(group, leaderNode);
  }

  #placementParts(): PlacementDependencies {
    const { clock, logger } = this.#options;
    return {
      clusterId: this.clusterId,
      nodeId: this.nodeId,
      boot: this.boot,
      host: () => this.host,
      engine: this.engine,
      transport: this.mesh,
      rpc: this.rpc,
      joins: this.#joins,
      clock,
      logger,
      systemMicros: () => this.clock.system.wallMicros(),
      steppedMs: (withinMs) => this.#clockSteps.steppedMs(withinMs),
      info: this.#info(),
      clusterVersion: this.#identity.clusterVersion,
      condition: () => this.#condition(),
      shards: {
        descriptorOf: (group) => this.shards.machineOf(group)?.descriptor,
        statsOf: (group, isLimited) => this.shards.reportOf(group, isLimited),
        hasSizeLimit: (keyspace) => this.routes.keyspaceById(keyspace)?.descriptor.sizeLimit !== undefined,
        ratesOf: (group) => replicaLoadOf(this, group),
        frozenOf: (group) => this.shards.machineOf(group)?.frozen,
        cutsOf: (group) => this.shards.machineOf(group)?.cuts.all,
        historySerialOf: (group) => this.shards.machineOf(group)?.versions.limits?.serial,
        historyOf: (group, storedBytes) =>
          this.shards.machineOf(group)?.versions.report(this.clock.wallMicros(), storedBytes),
        suggestSplit: (group, spec, done) => this.shards.suggestSplit(group, spec, done),
      },
      orders: {
        replicaIdMin: this.#identity.resets?.replicaIdMin,
        initialRows: (shard) => initialRows(shard),
        split: (group, split, done) => this.shards.split(group, split, done),
        merge: (group, step, done) => this.shards.merge(group, step, done),
        shortenHistory: (group, sinceMicros, done) => this.shards.shortenHistory(group, sinceMicros, done),
        markScrub: (group, check, done) => this.shards.markScrub(group, check, done),
      },
      routes: {
        version: () => this.routes.version,
        placementLeader: () => this.routes.placementLeader,
        take: (delta) => this.routes.applyDelta(delta),
        published: () => this.routes.publishedRoutes(),
      },
      seeds: () => this.#seeds(),
      events: {
        onReportDue: () => this.#sampleCpu(),
        onSettings: (settings) => this.#configure(settings),
        onNodeStatus: (standing) => {
          this.shards.setClockBad(standing.clockBad);
          this.#updateDraining();
        },
        onClusterVersion: (clusterVersion) => {
          this.#followBarrier();
          writeIdentity(this.engine, { ...this.#identity, clusterVersion }, (error) => {
            if (error !== undefined) this.#fatal(error);
          });
        },
        onMayWithdraw: () => this.withdraw(),
        onRemoved: (detail) => this.#fatal(new PermanentError(detail)),
      },
    };
  }

  #info(): NodeInfo {
    const { name, http, labels, pid, version, clock } = this.#options;
    const startedAtMs = Math.floor(clock.wallMicros() / 1000);
    return { name, http, labels, pid, version, startedAtMs, supports: supportedVersionOf(this.#options) };
  }

  /** Each packet and response says whether the node is saturated, so that callers spread reads (R125). */
  #sampleCpu(): void {
    this.cpu.sample();
    this.mesh.setSaturated(this.cpu.isSaturated);
    this.router.load.isSaturated = this.cpu.isSaturated;
  }

  #condition(): NodeCondition {
    const { freeBytes, totalBytes, marginBytes, diskId } = this.engine.diskSpace();
    const { row, block } = this.engine.caches.usage();
    const natsDenial = this.#options.natsDenial?.();
    return {
      diskFreeBytes: freeBytes,
      diskTotalBytes: totalBytes,
      ...(marginBytes === undefined ? {} : { diskMarginBytes: marginBytes }),
      ...(diskId === undefined ? {} : { diskId }),
      garbageBytes: Math.round(this.engine.maintenance.reclamation().garbageBytes),
      bytes: this.#storedBytes(),
      fsyncP99Ms: this.engine.syncP99Ms,
      ...(this.host.ailment && { ailment: this.host.ailment }),
      cpu: this.cpu.average,
      ...(this.host.slowness && { slowness: this.host.slowness }),
      ...(natsDenial !== undefined && { natsDenial }),
      shardClocks: this.shards.clocks,
      idempotency: this.shards.idempotencyReport,
      cachedBytes: Math.round(row.usedBytes + (block?.usedBytes ?? 0)),
    };
  }

  /** The estimate reads up to 256 rows, and is only displayed, so not every report makes a new one. */
  #storedBytes(): number {
    const nowMs = this.#options.clock.nowMs();
    const { writtenBytes } = this.engine;
    if (writtenBytes !== this.#size.writtenBytes && nowMs - this.#size.atMs >= sizeAgeMsMax) {
      const { bytes } = this.engine.approximateSize({ family: "data", start: new Uint8Array(0) });
      this.#size = { bytes: bytes + allVersionBytes(this.engine), atMs: nowMs, writtenBytes };
    }
    return this.#size.bytes;
  }

  /** The nodes to request routes from. */
  #seeds(): readonly Address[] {
    const own = this.host.view(placementGroup) === undefined ? [] : [this.nodeId];
    return [...this.#members, ...this.routes.nodes.map((node) => node.id), ...own].map(addressOf);
  }

  #configure(settings: Settings): void {
    this.shards.configure(shardSettings(settings));
    this.#routing.configure(settings);
  }

  get #isBehindBarrier(): boolean {
    return this.#routing.barrier.reason() !== undefined;
  }

  /**
   * Behind the barrier, the node leaves its groups to older nodes, which can serve them. It settles no
   * transaction, because the shards of other nodes would propose the steps (R141).
   */
  #followBarrier(): void {
    this.#updateDraining();
    if (!this.#isBehindBarrier) this.shards.setResolver(this.router.resolver);
  }

  #updateDraining(): void {
    const { clockBad, membership } = this.placement.status;
    const draining = clockBad || membership === "draining" || this.#stopping;
    this.shards.setDraining(draining);
    if (draining || this.isDamaged || this.#isBehindBarrier) this.host.drain();
    else this.host.undrain();
  }

  #start(): void {
    this.#lineage.onFatal({ halt: () => this.#halt(), report: this.#options.onFatal });
    this.clock.follow(() => ({
      nodes: Math.max(this.routes.nodes.length, this.placement.knownNodes.length),
      // A replica of placement that lacks nodes may also lack their hosts.
      hosts: this.placement.knownNodes.length < this.routes.nodes.length ? 0 : this.placement.knownHosts,
      skewMsMax: this.settings.max_clock_skew_ms,
    }));
    this.routes.onChange(() => this.#reapLeases());
    this.routes.onChange(() =>
      this.shards.keyspacesChanged(this.routes.keyspaces().map((k) => k.descriptor)),
    );
    this.routes.serve();
    this.routes.start();
    this.mesh.handle("event", (from, body) => this.routes.onEvent(from, body));
    this.host.start();
    const { nodeId, host, routes, mesh, engine } = this;
    if (!this.#stopped) {
      this.#readiness = new Readiness({ nodeId, host, routes, mesh, engine, clock: this.#options.clock });
      this.#followBarrier();
      this.#routing.barrier.start();
    }
    this.shards.start(this.host);
    this.placement.start();
    this.disk.start();
    this.rpc.serve(nodeStorageMethod, (_from, body, reply) =>
      this.disk.serve(storageRequestCodec.decode(body), (status) => reply(storageStatusCodec.encode(status))),
    );
    this.#others.start();
    if (this.#options.undrain === true)
      this.#cancelUndrain = undrainAtStart({
        ...this.#options,
        router: this.router,
        services: this.services,
      });
    this.#findMembers();
    if (this.#identity.charter !== undefined) this.#createPlacement(this.#identity.charter);
  }

  /** The internal keyspace is created on first use, so its id is known only once it appears in the routes. */
  #reapLeases(): void {
    const system = this.routes.keyspace(systemKeyspace)?.descriptor;
    if (system === undefined) return;
    const { reaper, pruner } = this.services.leases;
    this.shards.reportEndedLeases(system.id, (lease, end) => reaper.add(lease, end));
    this.shards.reportDetachedKeys((lease, id, encoded) => {
      const keyspace = this.routes.keyspaceById(id)?.descriptor;
      if (keyspace === undefined) return;
      const key = Buffer.from(decodeKey(encoded, keyspace.partition));
      pruner.memberLeft(lease, { keyspace: keyspace.name, key });
    });
  }

  /**
   * A restarted node knows no peers if it has no replica of placement, or if that replica was replaced. It
   * then discovers members as a new router does, until it has routes.
   */
  #findMembers(): void {
    const { clock } = this.#options;
    const self = addressOf(this.nodeId);
    if (this.#stopped || this.routes.loaded || this.#seeds().some((seed) => seed !== self)) return;
    const parts = { joins: this.#joins, clock };
    this.#cancelSearch = joinAsRouter(parts, Number.POSITIVE_INFINITY, (welcome) => {
      if (welcome === undefined) return;
      if (welcome.clusterId === this.clusterId) this.#members = welcome.members;
      this.#cancelSearch = clock.after(searchAgainMs, () => this.#findMembers());
    });
  }

  /**
   * Does nothing on later starts, when the host finds the replica or its destruction record (R30). After a
   * recovery, the charter no longer describes the cluster.
   */
  #createPlacement(charter: Charter): void {
    const { clusterId, cluster: clusterName } = this.#identity;
    const init = founderReplica({ clusterId, clusterName }, charter, this.nodeId);
    if (init === undefined || clusterIdOf(charter) !== clusterId) return;
    // The coordinator is a member before all others, so the second voter finds a quorum at once.
    const isSecond = init.conf.voters[1] === init.replica;
    this.host.create(init, (result) => {
      if (result === "created" && isSecond) this.host.campaign(placementGroup);
    });
  }

  /** Whether the node has joined and caught up (R72). */
  ready(): boolean {
    return this.notReadyReasons().length === 0;
  }

  /** Why the node is not ready; empty if it is. */
  notReadyReasons(): readonly string[] {
    if (this.#stopped || this.#readiness === undefined) return ["the node has stopped"];
    if (this.#damage?.state === "withdrawn") return [this.#damage.text];
    if (this.isDamaged) return [damagedText("its replicas run until every group has a quorum without them")];
    if (this.#stopping) return ["the node is stopping"];
    const barrier = this.#routing.barrier.reason();
    if (barrier !== undefined) return [barrier];
    const reasons = this.#readiness.reasons();
    return reasons.length > 0 ? reasons : this.services.tokens.notReadyReasons();
  }

  /** Whether the node is ready, and knows a leader of each of its groups. Tests await it after a fault. */
  get isSettled(): boolean {
    const { host } = this;
    return this.ready() && host.groups().every((group) => host.view(group)?.leaderReplica !== undefined);
  }

  get settings(): Settings {
    return this.placement.settings;
  }

  get isDamaged(): boolean {
    return this.#damage !== undefined;
  }

  get isWithdrawn(): boolean {
    return this.#damage?.state === "withdrawn";
  }

  /** How often the node has replaced a damaged store. */
  get resets(): number {
    return this.#identity.resets?.count ?? 0;
  }

  /**
   * Call when the store reports damage. The node gives up its leaderships, and withdraws when placement finds
   * that its groups have a quorum without it, or when a replica cannot continue (R117).
   */
  noteDamage(reason: string): void {
    if (this.#stopped || this.isDamaged) return;
    this.#damage = { state: "serving", reason };
    this.#lineage.keepInMemory();
    this.placement.announceDamage(reason);
    // The read that has found the damage is still on the stack.
    this.#options.clock.soon(() => {
      if (!this.#stopped && !this.isWithdrawn) this.host.drain();
    });
  }

  /**
   * Stops all replicas, if the store is damaged (R104). The router continues with the other nodes. After
   * placement has decided about the store, `onFatal` receives `damaged`, and the caller must stop the node.
   */
  withdraw(): void {
    if (this.#stopped || this.#damage?.state !== "serving") return;
    const { clock, onFatal } = this.#options;
    const { reason } = this.#damage;
    const onWaiting = (text: string): void => {
      this.#damage = { state: "withdrawn", reason, text };
    };
    onWaiting(damagedText());
    // The read that has found the damage is still on the stack.
    clock.soon(() => {
      if (this.#stopped) return;
      const groups = this.host.groups();
      this.#endReplicas(() => {
        this.host.kill();
        for (const group of groups) this.shards.machineOf(group)?.closed();
      });
      this.engine.fetches.cancelAll();
      this.mesh.heartbeat([], () => undefined);
      const parts = { ...this.#options, identity: this.#identity, reason, onWaiting };
      this.#cancelRelease = awaitRelease(parts, () => onFatal(new StorageError("damaged", reason)));
    });
  }

  /** Transfers leadership. Calls `done` when none is left that can be transferred, or after four seconds. */
  handOver(done: () => void): void {
    const { clock } = this.#options;
    if (this.isWithdrawn) return done();
    const startMs = clock.nowMs();
    this.#stopping = true;
    this.placement.announceStop();
    this.#updateDraining();
    const poll = (): void => {
      const waitedMs = clock.nowMs() - startMs;
      const isAnnouncing = this.placement.isAnnouncingStop && waitedMs < announceStopMs;
      const isTransferring = this.host.leadersToTransfer > 0 && waitedMs < handOverMs;
      if (this.#stopped || !(isAnnouncing || isTransferring)) done();
      else clock.after(handOverPollMs, poll);
    };
    poll();
  }

  /**
   * Stops the node after its commit steps, and with `handOver` after transferring leadership. Calls `done`
   * when all activity has stopped. The caller closes the engine and the wires.
   */
  stop(options: { readonly handOver: boolean }, done: () => void): void {
    const end = (): void => {
      this.#end(() => {
        this.host.stop();
        this.#lineage.stop();
      });
      done();
    };
    const drain = (): void => this.router.transactions.sender.drain(end);
    if (options.handOver && !this.#stopped) this.handOver(drain);
    else drain();
  }

  /** Stops like a crash: no callback runs and no message is sent afterwards. */
  kill(): void {
    this.#halt();
    this.#lineage.kill();
  }

  #halt(): void {
    this.#end(() => this.host.kill());
  }

  #end(endHost: () => void): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#cancelRelease();
    this.clock.close();
    this.#routing.barrier.close();
    this.routes.close();
    this.services.close();
    this.router.close();
    this.#reservations.close();
    this.#endReplicas(endHost);
    this.rpc.close();
    void this.mesh.close();
  }

  /** Stops all that uses the store, or that speaks for the cluster. It may run twice. */
  #endReplicas(endHost: () => void): void {
    this.#cancelSearch();
    this.#cancelUndrain();
    this.#clockSteps.close();
    this.#readiness?.stop();
    this.#others.stop();
    this.disk.stop();
    this.placement.stop();
    endHost();
    this.shards.close();
    this.#joins.close();
  }

  #fatal(error: Error): void {
    if (this.#stopped) return;
    if (this.isDamaged && StorageError.is(error)) return this.withdraw();
    this.kill();
    this.#options.onFatal(error);
  }
}

function shardSettings(settings: Settings): ShardSettings {
  return {
    maxValueBytes: settings.max_value_bytes,
    maxInflightBytes: settings.max_inflight_bytes,
    watch: { keepMs: settings.watch_keep_ms, keepBytes: settings.watch_keep_bytes },
    snapshots: snapshotSettingsOf(settings),
    historyKeepBytes: settings.history_keep_bytes,
    requestLimits: {
      keepMs: settings.idempotency_keep_ms,
      keepPerShard: settings.idempotency_keep_per_shard,
      keysMax: settings.max_idempotency_keys_per_shard,
    },
  };
}
