import {
  changesMethod,
  cutMethod,
  defaultSettings,
  dumpMethods,
  encodeDivideVersions,
  encodeExpire,
  encodeNoop,
  encodeScrubMark,
  encodeSettle,
  encodeShortenHistory,
  encodeWatermark,
  type GroupId,
  type IdempotencyReport,
  initialIdempotencyLimits,
  type KeyspaceDescriptor,
  kvMethods,
  type MergeStep,
  placementGroup,
  purgeMethod,
  type ReplicaId,
  type ShardClocks,
  type ShardDescriptor,
  type SplitCommand,
  type Tier,
  type TxnResolver,
  versionsMethod,
} from "#proto";
import type { GroupHost, StateMachine, StateMachineFactory } from "#raft/host";
import { whenFetched } from "#storage";
import type { Rpc } from "#transport";
import type { ClockResult, ExpireApplied } from "../apply/command.ts";
import { dividingReason } from "../apply/split.ts";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import type { ExpiryLog } from "../expiry/led-shard.ts";
import { OverdueReads } from "../expiry/overdue-reads.ts";
import { ExpirySweeper } from "../expiry/sweeper.ts";
import { upcomingBytes } from "../expiry/upcoming.ts";
import type { ReportLease } from "../leases/ended-leases.ts";
import { Locking } from "../locking/locking.ts";
import type { LockStats } from "../locking/stats.ts";
import type { ReadCounts, ShardLoad } from "../stats/load.ts";
import { SplitBySize, type SplitSpec, type SplitSuggestion, splitByLoad } from "../stats/split-keys.ts";
import type { KeyOrder } from "../store/key-order.ts";
import { CutHandler, snapshotSettingsOf } from "./cuts/cut-handler.ts";
import type { CutOrigin } from "./cuts/cut-places.ts";
import { WritePauses } from "./cuts/write-pauses.ts";
import { ChangeLogCleaner } from "./maintenance/change-log-cleaner.ts";
import { CutCleaner } from "./maintenance/cut-cleaner.ts";
import { LapsedChunks } from "./maintenance/lapsed-chunks.ts";
import { LogDivider } from "./maintenance/log-divider.ts";
import type { MaintenanceContext } from "./maintenance/maintenance-queue.ts";
import { VersionKeeper } from "./maintenance/version-keeper.ts";
import { ChangesHandler } from "./reads/changes-handler.ts";
import { DumpHandler } from "./reads/dump-handler.ts";
import { GetHandler } from "./reads/get-handler.ts";
import { KeyReadAhead } from "./reads/key-read-ahead.ts";
import { PastReads } from "./reads/past-reads.ts";
import { pageLimits, ReadThrottle } from "./reads/read-throttle.ts";
import { ShardScanHandler } from "./reads/scan-handler.ts";
import { VersionsHandler } from "./reads/versions-handler.ts";
import {
  type HistoryStats,
  LocalShards,
  type LocalShardsOptions,
  type ShardEvents,
  type ShardReport,
} from "./replicas/local-shards.ts";
import {
  type MergeOutcome,
  mergeProposal,
  type Proposal,
  Proposer,
  plainProposal,
  type SplitOutcome,
  splitProposal,
  type Undecided,
} from "./replicas/proposer.ts";
import { DiskGuard } from "./writes/disk-guard.ts";
import { PurgeHandler } from "./writes/purge-handler.ts";
import type { GateRoutes } from "./writes/standby-gate.ts";
import { type ShardSettings, type WriteGate, WriteHandler } from "./writes/write-handler.ts";

export interface ShardServiceOptions extends LocalShardsOptions {
  /** Makes short scans of hash shards cheaper. Every write to `engine` must be reported to it. */
  readonly keyOrder?: KeyOrder;
  readonly rpc: Pick<Rpc, "receive">;
  readonly settings: ShardSettings;
  /** Without routes, the cluster counts as open, and not as a standby. */
  readonly routes?: GateRoutes;
  /** Without it, cuts from before a recovery stay until their TTL ends. */
  readonly origin?: CutOrigin;
  /** This node's tier. Defaults to warm. */
  readonly tier?: () => Tier;
  readonly onScrubMark?: ShardEvents["onScrubMark"];
  /** Why no leader may propose anything, while the node is behind the upgrade barrier (R141). */
  readonly barrier?: () => string | undefined;
}

/**
 * Creates the state machines of a node's shards and serves routers' requests for them. Routers enforce their
 * own deadlines; a request waits here only as long as the host makes it.
 */
export class ShardService implements StateMachineFactory {
  readonly locking: Locking;
  readonly pauses: WritePauses;
  readonly readCounts: ReadCounts = { hot: 0, warm: 0, cold: 0 };
  #workUs = 0;
  /** Undefined until the service has its host. */
  pastReads: PastReads | undefined;
  readonly #options: ShardServiceOptions;
  readonly #shards: LocalShards;
  readonly #expiry: ExpirySweeper;
  readonly #changeLogCleaner: ChangeLogCleaner;
  readonly #cutCleaner: CutCleaner;
  readonly #versionKeeper: VersionKeeper;
  readonly #logDivider: LogDivider;
  #settings: ShardSettings;
  #proposer: Proposer | undefined;
  #host: GroupHost | undefined;
  #diskGuard: DiskGuard | undefined;
  #changes: ChangesHandler | undefined;
  #lapsedChunks: LapsedChunks | undefined;
  #dumps: DumpHandler | undefined;
  #readAhead: KeyReadAhead | undefined;
  #throttles: readonly ReadThrottle[] = [];
  #reportDetached: ShardEvents["leaseLeft"] | undefined;
  #clockBad = false;
  #isClosed = false;
  #draining = false;

  constructor(options: ShardServiceOptions) {
    this.#options = options;
    this.#settings = options.settings;
    const { engine, clock } = options;
    const expiryLog: ExpiryLog = {
      expire: (group, command, done) => {
        const machine = this.machineOf(group);
        if (machine !== undefined && this.#diskGuard?.admitExpiry(machine) === false) done(undefined);
        else
          this.#proposeExpiry<ExpireApplied>(group, encodeExpire(command), (applied) =>
            done(applied?.expired),
          );
      },
      watermark: (group, command, done) =>
        this.#proposeExpiry(group, encodeWatermark(command), (applied) => done(applied?.clockMicros)),
    };
    this.#expiry = new ExpirySweeper(engine, clock, expiryLog, upcomingBytes(engine.caches));
    const events: ShardEvents = {
      read: (missedMemory) => {
        this.readCounts[missedMemory ? (options.tier?.() ?? "warm") : "hot"] += 1;
      },
      work: (us) => {
        this.#workUs += us;
      },
      leaseLeft: (lease, keyspace, key) => this.#reportDetached?.(lease, keyspace, key),
      changesReady: (group) => this.#changes?.changesReady(group),
      locksChanged: (machine) => this.locking.changed(machine),
      cutsRemain: (group) => this.#cutCleaner.watch(group),
      versionsChanged: (group) => {
        this.#versionKeeper.check(group);
        this.#logDivider.check(group);
      },
      onScrubMark: options.onScrubMark,
    };
    const { steppedMs = () => 0 } = options;
    this.#shards = new LocalShards(options, this.#expiry, events);
    this.pauses = new WritePauses(clock);
    const maintenance: MaintenanceContext = {
      shards: this.#shards,
      clock,
      propose: (group, command, done) =>
        this.#proposeMaintenance(group, command, (applied) => done(applied !== undefined)),
    };
    this.#changeLogCleaner = new ChangeLogCleaner(maintenance);
    this.#cutCleaner = new CutCleaner(maintenance, options.origin);
    this.#logDivider = new LogDivider(maintenance);
    this.#versionKeeper = new VersionKeeper(maintenance, steppedMs);
    this.#versionKeeper.setKeepBytes(this.#settings.historyKeepBytes);
    this.locking = new Locking(
      engine,
      { clock, roundTripMs: () => this.#host?.roundTripMs ?? 0 },
      (group, command, done) => maintenance.propose(group, encodeSettle(command), done),
      (machine) => this.#shards.isOpen(machine),
    );
  }

  /** Registers the handlers. The constructor cannot, because the host needs this object as its factory. */
  start(host: GroupHost): void {
    const { rpc, engine, clock } = this.#options;
    const proposer = new Proposer(host, this.#shards, this.#options.barrier);
    this.#host = host;
    this.#proposer = proposer;
    this.#diskGuard = new DiskGuard(host, engine, clock);
    const gate: WriteGate = {
      settings: () => this.#settings,
      closedReason: (shard) => this.#closedReason(shard),
      beforeWrite: (group, command) => {
        this.#versionKeeper.beforeWrite(group);
        this.#expiry.beforeWrite(group, command);
      },
      routes: this.#options.routes,
      pauses: this.pauses,
      disk: this.#diskGuard,
    };
    const writes = new WriteHandler(host, this.#shards, gate, clock, this.locking);
    const readThrottle = new ReadThrottle(clock);
    const versionThrottle = new ReadThrottle(clock, pageLimits);
    const scanThrottle = new ReadThrottle(clock, pageLimits);
    this.#throttles = [readThrottle, versionThrottle, scanThrottle];
    const overdue = new OverdueReads(clock, this.#expiry);
    this.pastReads = new PastReads(host, this.#shards, clock, (group, floorMicros, done) =>
      this.#proposeMaintenance(group, encodeNoop(floorMicros), (applied) => done(applied?.clockMicros)),
    );
    const delays = { clock, overdue, locks: this.locking.reads, past: this.pastReads };
    const versions = new VersionsHandler(host, engine, this.#shards, versionThrottle, delays);
    const reads = new GetHandler(host, engine, this.#shards, readThrottle, delays);
    const scans = new ShardScanHandler(host, engine, this.#shards, scanThrottle, delays);
    const { keyOrder } = this.#options;
    this.#readAhead = keyOrder && new KeyReadAhead(keyOrder, engine, clock);
    scans.readAhead = this.#readAhead;
    const dumps = new DumpHandler(host, engine, this.#shards, readThrottle, delays);
    this.#dumps = dumps;
    const changes = new ChangesHandler(host, this.#shards, proposer, {
      clock,
      fetches: engine.fetches,
      retention: () => this.#settings.watch,
      clockBad: () => this.#clockBad,
    });
    this.#changes = changes;
    this.#lapsedChunks = new LapsedChunks(host, engine, this.#shards, clock);
    const cuts = new CutHandler({
      shards: this.#shards,
      locks: this.locking.writes,
      pauses: this.pauses,
      settings: () => this.#settings.snapshots ?? snapshotSettingsOf(defaultSettings),
      propose: this.#proposeMaintenance,
      origin: this.#options.origin,
      beforeHold: gate.beforeWrite,
    });
    const purges = new PurgeHandler({
      clock,
      shards: this.#shards,
      host,
      locks: this.locking.reads,
      gate,
      propose: this.#proposeMaintenance,
    });
    rpc.receive(purgeMethod, (...request) => purges.handle(...request));
    rpc.receive(cutMethod, (...request) => cuts.handle(...request));
    rpc.receive(kvMethods.write, (...request) => writes.handle(...request));
    rpc.receive(kvMethods.rebuildWrite, (...request) => writes.handle(...request, true));
    rpc.receive(kvMethods.read, (...request) => reads.handle(...request));
    rpc.receive(kvMethods.scan, (...request) => scans.handle(...request));
    rpc.receive(versionsMethod, (...request) => versions.handle(...request));
    rpc.receive(changesMethod, (...request) => changes.handle(...request));
    rpc.receive(dumpMethods.open, (...request) => dumps.handle(...request));
    rpc.receive(dumpMethods.next, (...request) => dumps.next(...request));
  }

  close(): void {
    this.#isClosed = true;
    this.#expiry.close();
    this.pauses.close();
    this.#changeLogCleaner.close();
    this.#cutCleaner.close();
    this.#versionKeeper.close();
    this.#logDivider.close();
    this.#shards.endedLeases.close();
    this.locking.settler.close();
    this.#changes?.close();
    this.#lapsedChunks?.close();
    this.#dumps?.close();
    this.#readAhead?.close();
    for (const throttle of this.#throttles) throttle.close();
  }

  make(group: GroupId, replica: ReplicaId): StateMachine | undefined {
    return group === placementGroup ? undefined : this.#shards.make(group, replica);
  }

  /**
   * Starts to report the ended leases of the shards led here.
   * @param keyspace - the internal one's id
   */
  reportEndedLeases(keyspace: number, report: ReportLease): void {
    this.#shards.endedLeases.start(keyspace, report);
  }

  /** Starts to report the encoded keys that leave a lease in the shards led here. `report` must copy them. */
  reportDetachedKeys(report: ShardEvents["leaseLeft"]): void {
    this.#reportDetached = report;
  }

  /** Updates live settings. */
  configure(settings: Partial<ShardSettings>): void {
    this.#settings = { ...this.#settings, ...settings };
    this.#versionKeeper.setKeepBytes(this.#settings.historyKeepBytes);
  }

  /** Passes the keyspaces of the node's routes, whose history settings the shards led here follow. */
  keyspacesChanged(keyspaces: readonly KeyspaceDescriptor[]): void {
    this.#versionKeeper.setKeyspaces(keyspaces);
  }

  /** Lets leaders settle the transactions of failed coordinators through the node's router. */
  setResolver(resolver: TxnResolver): void {
    this.locking.settler.resolver = resolver;
  }

  /** Counters since the node started, and the transactions that are open in the shards that it leads. */
  get lockStats(): Readonly<LockStats> & { readonly parts: number; readonly commitRecords: number } {
    return { ...this.locking.stats, ...this.#shards.openTransactions() };
  }

  /** While this node's clock is skewed, it proposes nothing (R25). */
  setClockBad(bad: boolean): void {
    this.#clockBad = bad;
  }

  /** A draining node proposes nothing in shards that another voter could lead. */
  setDraining(draining: boolean): void {
    this.#draining = draining;
  }

  /** Expired keys that this node has deleted as leader since it started. */
  get expiredKeys(): number {
    return this.#expiry.expired;
  }

  get idempotencyReport(): IdempotencyReport {
    return this.#shards.idempotencyReport();
  }

  /** How far back idempotency records are complete, in ms; the minimum over all local shards. */
  get idempotencyWindowMs(): number {
    return this.#shards.idempotencyWindowMs(
      (this.#settings.requestLimits ?? initialIdempotencyLimits).keepMs,
    );
  }

  /** The clocks of the shards led here, compared with this node's. */
  get clocks(): ShardClocks {
    return this.#shards.clocks();
  }

  /** The key history of the local shards, as of now. */
  get historyStats(): HistoryStats {
    return this.#shards.historyStats();
  }

  /** The write pauses of the shards led here, and the most open snapshots of any local shard. */
  get snapshotStats(): Pick<WritePauses, "seconds" | "lapsed"> & { readonly open: number } {
    const { seconds, lapsed } = this.pauses;
    return { seconds, lapsed, open: this.#cutCleaner.openMost };
  }

  machineOf(group: GroupId): ShardStateMachine | undefined {
    return this.#shards.get(group)?.machine;
  }

  /** The shards that this node leads, ascending. */
  ledShards(): readonly GroupId[] {
    return this.#shards.led();
  }

  /** Undefined unless this node has an initialised replica. */
  reportOf(group: GroupId, isLimited = false): ShardReport | undefined {
    return this.#shards.reportOf(group, isLimited);
  }

  /** The requests that the local replica has served, leader or not. */
  loadOf(group: GroupId): ShardLoad | undefined {
    return this.#shards.find(group)?.load;
  }

  /** The estimated work of all replicas since the start, in µs. */
  get workUs(): number {
    return this.#workUs;
  }

  /**
   * Splits a shard that this node leads. A retry after `unknown` is safe, because a split changes the epoch
   * that it expects (R6). The shard's version log is divided first (R142).
   */
  split(group: GroupId, request: SplitCommand, done: (outcome: SplitOutcome) => void): void {
    const proposal = splitProposal(request);
    const shard = this.#shards.get(group);
    const isDivided = (): boolean => shard?.machine.versions.log.isDividedAt(request.boundaries) !== false;
    if (shard === undefined || isDivided() || proposal.resultIfVoid?.(shard) !== undefined)
      return this.#proposeDrained(group, proposal, done);
    this.#propose(group, plainProposal(encodeDivideVersions(request.boundaries)), (outcome) => {
      if (!("clockMicros" in outcome)) return done(outcome);
      this.#logDivider.afterDivision(group, (isInTime) => {
        if (isInTime && isDivided()) this.#proposeDrained(group, proposal, done);
        else done({ kind: "refused", reason: dividingReason });
      });
    });
  }

  /** Proposes a merge step in a shard that this node leads. A retry is safe. */
  merge(group: GroupId, step: MergeStep, done: (outcome: MergeOutcome) => void): void {
    if (step.kind === "freeze") this.#proposeDrained(group, mergeProposal(step), done);
    else this.#propose(group, mergeProposal(step), done);
  }

  /** Proposes the mark of a check in a shard that this node leads (R106). `done` runs on failure too. */
  markScrub(group: GroupId, check: string, done: () => void): void {
    this.#proposeMaintenance(group, encodeScrubMark(check), done);
  }

  /** Raises the start of the window in a shard that this node leads (R119). `done` runs on failure too. */
  shortenHistory(group: GroupId, sinceMicros: number, done: () => void): void {
    this.#proposeMaintenance(group, encodeShortenHistory(sinceMicros), done);
  }

  /** Proposes a command that is void while the shard has parts (R53). New prepares cannot starve it. */
  #proposeDrained<Result>(
    group: GroupId,
    proposal: Proposal<Result>,
    done: (outcome: Result | Undecided) => void,
  ): void {
    const shard = this.#shards.get(group);
    const propose = (): void => this.#propose(group, proposal, done);
    if (shard?.machine.leadership.isLeader !== true || proposal.resultIfVoid?.(shard) !== undefined)
      propose();
    else this.locking.writes.drain(shard.machine, propose);
  }

  /** Expiry changes data, so it waits for the end of a pause as writes do. */
  #proposeExpiry<Applied extends ClockResult>(
    group: GroupId,
    command: Uint8Array,
    done: (applied: Applied | undefined) => void,
  ): void {
    const paused = this.pauses.queueOf(group);
    if (paused === undefined) this.#proposeMaintenance(group, command, done);
    else paused.push(() => this.#proposeMaintenance(group, command, done));
  }

  /** Proposes a maintenance command. `done` receives undefined if it may not have been applied. */
  readonly #proposeMaintenance = <Applied extends ClockResult>(
    group: GroupId,
    command: Uint8Array,
    done: (applied: Applied | undefined) => void,
  ): void => {
    const descriptor = this.#shards.get(group)?.descriptor;
    if (descriptor === undefined || this.#closedReason(descriptor) !== undefined) return done(undefined);
    this.#propose(group, plainProposal<Applied>(command), (outcome) =>
      done("clockMicros" in outcome ? outcome : undefined),
    );
  };

  #propose<Result>(
    group: GroupId,
    proposal: Proposal<Result>,
    done: (outcome: Result | Undecided) => void,
  ): void {
    if (this.#proposer === undefined) done({ kind: "refused", reason: "the node is starting" });
    else this.#proposer.propose(group, proposal, done);
  }

  /** Suggests boundaries that divide a local shard evenly, by bytes or by recent requests. */
  suggestSplit(
    group: GroupId,
    spec: SplitSpec & { readonly by: "size" | "load" },
    done: (suggestion: SplitSuggestion) => void,
  ): void {
    const { engine, clock } = this.#options;
    let bySize: SplitBySize | undefined;
    const step = (): SplitSuggestion | undefined => {
      const shard = this.#shards.get(group);
      if (shard === undefined) return { kind: "blocked", reason: "this node has no replica of the shard" };
      const { descriptor, load } = shard;
      if (spec.by === "load") return splitByLoad(load.sample.keys, descriptor, spec);
      if (bySize?.shard !== descriptor) bySize = new SplitBySize(engine, descriptor, spec);
      return bySize.step();
    };
    const takeTurn = (): void => {
      if (this.#isClosed) return;
      whenFetched(engine.fetches, "split keys", step, (suggestion) => {
        if (suggestion === undefined) clock.after(0, takeTurn);
        else done(suggestion);
      });
    };
    takeTurn();
  }

  #closedReason(shard: ShardDescriptor): string | undefined {
    const barrier = this.#options.barrier?.();
    if (barrier !== undefined) return barrier;
    if (this.#clockBad) return "this node's clock is skewed";
    const isAlone = shard.replicas.filter((replica) => replica.role !== "learner").length <= 1;
    return this.#draining && !isAlone ? "this node is draining" : undefined;
  }
}
