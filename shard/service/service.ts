import {
  changesMethod,
  firstRequestLimits,
  type GroupId,
  kvMethods,
  type MergeStep,
  placementGroup,
  type ReplicaId,
  type ShardDescriptor,
  type ShardRates,
  type SplitCommand,
  viewMethods,
} from "#proto";
import type { GroupHost, StateMachine, StateMachineFactory } from "#raft/host";
import type { Clock, Logger } from "#runtime";
import type { Engine } from "#storage";
import type { Rpc } from "#transport";
import type { LogCommand } from "../apply/command.ts";
import { watermarkSince } from "../apply/command-table.ts";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import { OverdueReads } from "../expiry/overdue-reads.ts";
import { ExpirySweeper } from "../expiry/sweeper.ts";
import { type SplitSuggestion, type SplitWish, splitByLoad, splitBySize } from "../stats/split-keys.ts";
import { ChangesDoor } from "./changes-handler.ts";
import { ReadDoor } from "./get-handler.ts";
import { LocalShards, type ShardReport } from "./local-shards.ts";
import {
  expireOrder,
  floorOrder,
  type MergeOutcome,
  mergeOrder,
  OrderDoor,
  type ShardOrder,
  type SplitOutcome,
  splitOrder,
  type Undecided,
  watermarkOrder,
} from "./proposer.ts";
import { ReadPace } from "./read-throttle.ts";
import { ScanDoor } from "./scan-handler.ts";
import { ViewDoor } from "./snapshot-handler.ts";
import { type ShardSettings, WriteDoor, type WriteGate } from "./write-handler.ts";

export interface ShardServiceOptions {
  readonly engine: Engine;
  readonly rpc: Pick<Rpc, "receive">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly settings: ShardSettings;
  /** What all nodes of the cluster know (R11); 1 where nobody says. */
  readonly clusterVersion?: () => number;
  /** What this node knows of what may stand in a shard's log. */
  readonly commands?: readonly LogCommand[];
}

/**
 * A node's side of the shards: makes their state machines for the host, and answers routers. Deadlines are
 * the routers' own; here nothing waits longer than the host makes it wait.
 */
export class ShardService implements StateMachineFactory {
  readonly #options: ShardServiceOptions;
  readonly #shards: LocalShards;
  readonly #expiry: ExpirySweeper;
  #settings: ShardSettings;
  #orders: OrderDoor | undefined;
  #changes: ChangesDoor | undefined;
  #views: ViewDoor | undefined;
  #clockBad = false;
  #draining = false;

  constructor(options: ShardServiceOptions) {
    this.#options = options;
    this.#settings = options.settings;
    const { engine, clock, commands } = options;
    this.#expiry = new ExpirySweeper(engine, clock, {
      expire: (group, command, done) => this.#propose(group, expireOrder(command), done),
      watermark: (group, command, done) => this.#propose(group, watermarkOrder(command), done),
    });
    this.#shards = new LocalShards(engine, clock, this.#expiry, commands);
  }

  /** Begins to answer. The host needs this factory and this service needs the host: hence two steps. */
  start(host: GroupHost): void {
    const { rpc, engine, clock, clusterVersion = () => 1 } = this.#options;
    const orders = new OrderDoor(host, this.#shards, clusterVersion);
    this.#orders = orders;
    const gate: WriteGate = {
      settings: () => this.#settings,
      closedBecause: (shard) => this.#closedBecause(shard),
      clusterVersion,
      beforeWrite: (group) => this.#expiry.beforeWrite(group),
    };
    const writes = new WriteDoor(host, this.#shards, gate, clock);
    const readPace = new ReadPace(clock);
    const overdue = new OverdueReads(clock, this.#expiry, () => clusterVersion() >= watermarkSince);
    const reads = new ReadDoor(host, engine, this.#shards, readPace, overdue);
    const scans = new ScanDoor(host, engine, this.#shards, new ReadPace(clock), overdue);
    const views = new ViewDoor(host, engine, this.#shards, readPace, overdue, clock);
    this.#views = views;
    const changes = new ChangesDoor(host, this.#shards, orders, {
      clock,
      keeping: () => this.#settings.watch,
      clockBad: () => this.#clockBad,
    });
    this.#changes = changes;
    this.#shards.onNews = (group) => changes.hasNews(group);
    rpc.receive(kvMethods.write, (...request) => writes.handle(...request));
    rpc.receive(kvMethods.read, (...request) => reads.handle(...request));
    rpc.receive(kvMethods.scan, (...request) => scans.handle(...request));
    rpc.receive(changesMethod, (...request) => changes.handle(...request));
    rpc.receive(viewMethods.open, (...request) => views.handle(...request));
    rpc.receive(viewMethods.next, (...request) => views.next(...request));
  }

  close(): void {
    this.#expiry.close();
    this.#changes?.close();
    this.#views?.close();
  }

  make(group: GroupId, replica: ReplicaId): StateMachine | undefined {
    return group === placementGroup ? undefined : this.#shards.make(group, replica);
  }

  /** New values of live settings. */
  configure(settings: Partial<ShardSettings>): void {
    this.#settings = { ...this.#settings, ...settings };
  }

  /** R25: while this node's clock is declared bad it proposes nothing. */
  setClockBad(bad: boolean): void {
    this.#clockBad = bad;
  }

  /** A draining node proposes nothing in shards that another voter could lead. */
  setDraining(draining: boolean): void {
    this.#draining = draining;
  }

  /** Keys that went at the end of their TTL from shards led here, since the start. */
  get expiredKeys(): number {
    return this.#expiry.expired;
  }

  /** How far back all requests under ids are known here, ms: in the shard where that is least. */
  get requestsKeptMs(): number {
    return this.#shards.requestsKeptMs((this.#settings.requestLimits ?? firstRequestLimits).keepMs);
  }

  machineOf(group: GroupId): ShardStateMachine | undefined {
    return this.#shards.get(group)?.machine;
  }

  /** Shards led here, ascending. */
  ledShards(): readonly GroupId[] {
    return this.#shards.led();
  }

  /** Of any shard with a replica here; undefined before its first rows have come. */
  reportOf(group: GroupId): ShardReport | undefined {
    return this.#shards.reportOf(group);
  }

  /** What the replica here serves, leader or not; undefined while it has no load. */
  ratesOf(group: GroupId): ShardRates | undefined {
    return this.#shards.find(group)?.load.rates();
  }

  /** Moves an idle shard's clock on (R24). `done` hears where it stands, undefined when it did not move. */
  floor(group: GroupId, done: (clockMicros: number | undefined) => void): void {
    this.#propose(group, floorOrder, done);
  }

  /**
   * Splits a shard led here, on placement's order. Asked again after `unknown` it does no harm: the epoch it
   * expects is gone once it was applied (R6).
   */
  split(group: GroupId, request: SplitCommand, done: (outcome: SplitOutcome) => void): void {
    this.#carryOut(group, splitOrder(request), done);
  }

  /** One step of a merge in the log of a shard led here, on placement's order. Asked again it does no harm. */
  merge(group: GroupId, step: MergeStep, done: (outcome: MergeOutcome) => void): void {
    this.#carryOut(group, mergeOrder(step), done);
  }

  /** What a node wants of its own accord. `done` hears undefined where it was not, or perhaps not, applied. */
  #propose(group: GroupId, order: ShardOrder<number>, done: (result: number | undefined) => void): void {
    const descriptor = this.#shards.get(group)?.descriptor;
    if (descriptor === undefined || this.#closedBecause(descriptor) !== undefined) return done(undefined);
    this.#carryOut(group, order, (outcome) => done(typeof outcome === "number" ? outcome : undefined));
  }

  #carryOut<Result>(
    group: GroupId,
    order: ShardOrder<Result>,
    done: (outcome: Result | Undecided) => void,
  ): void {
    if (this.#orders === undefined) done({ kind: "refused", reason: "the node is starting" });
    else this.#orders.carryOut(group, order, done);
  }

  /**
   * Where to split a shard with a replica here: into parts of about equal bytes, or of equal shares of the
   * requests lately served here.
   */
  suggestSplit(group: GroupId, wish: SplitWish & { readonly by: "size" | "load" }): SplitSuggestion {
    const shard = this.#shards.get(group);
    if (shard === undefined) return { kind: "blocked", reason: "this node has no replica of the shard" };
    const { descriptor, load } = shard;
    return wish.by === "size"
      ? splitBySize(this.#options.engine, descriptor, wish)
      : splitByLoad(load.sample.keys, descriptor, wish);
  }

  #closedBecause(shard: ShardDescriptor): string | undefined {
    if (this.#clockBad) return "this node's clock is skewed";
    const isAlone = shard.replicas.filter((replica) => replica.role !== "learner").length <= 1;
    return this.#draining && !isAlone ? "this node is draining" : undefined;
  }
}
