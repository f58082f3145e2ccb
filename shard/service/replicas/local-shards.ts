import type { Address } from "#proto";
import {
  type GroupId,
  type HistoryShape,
  type IdempotencyReport,
  inRange,
  type LeaseId,
  type ReplicaId,
  type ShardClocks,
  type ShardDescriptor,
} from "#proto";
import type { GroupHost, GroupView, StateMachine, StateMachineFactory } from "#raft/host";
import type { Clock } from "#runtime";
import type { Engine } from "#storage";
import type { LogCommand } from "../../apply/command.ts";
import { logCommands } from "../../apply/command-table.ts";
import {
  type CommandTable,
  commandsByTag,
  type ShardObserver,
  ShardStateMachine,
} from "../../apply/state-machine.ts";
import { stepProofMs } from "../../dedup/time-watermark.ts";
import { EndedLeases } from "../../leases/ended-leases.ts";
import { LeasedKeys } from "../../leases/leased-keys.ts";
import { HistorySurvey } from "../../stats/history-survey.ts";
import { type LoadEvents, ShardLoad } from "../../stats/load.ts";
import { ShardSize } from "../../stats/size.ts";
import { applyUs } from "../../stats/work.ts";
import { allVersionBytes } from "../../store/stored-sizes.ts";

/** A smaller lead of a shard's clock ends too soon to be reported. */
const reportedLeadMsMin = 60_000;

type Redirect = { kind: "no_replica" } | { kind: "epoch_mismatch"; current: readonly ShardDescriptor[] };

/** A local replica and its statistics. */
export interface LocalShard {
  readonly machine: ShardStateMachine;
  readonly load: ShardLoad;
  readonly size: ShardSize;
}

/** An initialised replica. */
export interface ReadyShard extends LocalShard {
  /** The shard's descriptor, as of the lookup. */
  readonly descriptor: ShardDescriptor;
}

/** A shard's report to placement. `bytes` and `keys` are estimates. */
export interface ShardReport {
  readonly descriptor: ShardDescriptor;
  readonly clockMicros: number;
  readonly bytes: number;
  readonly keys: number;
  /** The part of `bytes` that is key history. */
  readonly versionBytes?: number;
  /** One key has all the shard's rows, so its versions cannot be divided. */
  readonly isOneKey?: true;
  readonly shape?: HistoryShape;
  /** A measurement is in flight, so the next report should request the size again. */
  readonly isProvisional?: true;
}

/** The key history of a node's shards. */
export interface HistoryStats {
  /** An estimate. */
  readonly bytes: number;
  /** The shortest window of a shard that keeps history; 0 if none does. */
  readonly windowMs: number;
  /** The shards whose window the byte limit has shortened. */
  readonly limitedShards: number;
}

/** What the registry reports to the service. Most events occur while an entry is applied. */
export interface ShardEvents extends LoadEvents {
  /** An encoded key of a shard led here may have left its lease. */
  leaseLeft(lease: LeaseId, keyspace: number, key: Uint8Array): void;
  /** A shard has something new for watchers, or is closed. */
  changesReady(group: GroupId): void;
  /** A shard's transactions or its leader have changed, or it is closed. */
  locksChanged(machine: ShardStateMachine): void;
  /** A shard has open cuts or undo rows. */
  cutsRemain(group: GroupId): void;
  /** A shard's leader, or the state of its key history, has changed. */
  versionsChanged(group: GroupId): void;
  readonly onScrubMark?: ShardObserver["onScrubMark"];
}

export interface LocalShardsOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  /** This node's address. Without it, every request counts as another node's. */
  readonly address?: Address;
  /** How far `clock` has stepped forward within the last `withinMs` (R113). Defaults to 0. */
  readonly steppedMs?: (withinMs: number) => number;
  /** The log commands that this build supports. */
  readonly commands?: readonly LogCommand[];
}

/** The registry of this node's shards. It creates their state machines and tracks which are led here. */
export class LocalShards implements StateMachineFactory {
  readonly address: Address | undefined;
  readonly endedLeases: EndedLeases;
  readonly #leasedKeys = new LeasedKeys();
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #expiry: ShardObserver;
  readonly #events: ShardEvents;
  readonly #commands: CommandTable;
  readonly #steppedS: () => number;
  readonly #shards: Map<GroupId, LocalShard> = new Map();
  readonly #led: Set<GroupId> = new Set();

  /** @param expiry - receives the events of all state machines */
  constructor(options: LocalShardsOptions, expiry: ShardObserver, events: ShardEvents) {
    const { engine, clock, steppedMs = () => 0, commands = logCommands } = options;
    this.address = options.address;
    this.#engine = engine;
    this.#clock = clock;
    this.#expiry = expiry;
    this.#events = events;
    this.#steppedS = () => Math.ceil(steppedMs(stepProofMs) / 1_000);
    this.#commands = commandsByTag(commands);
    this.endedLeases = new EndedLeases(engine, clock, {
      groups: () => this.led(),
      descriptorOf: (group) => (this.#led.has(group) ? this.find(group)?.machine.descriptor : undefined),
    });
  }

  make(group: GroupId, replica: ReplicaId): StateMachine {
    const machine = new ShardStateMachine({
      group,
      replica,
      engine: this.#engine,
      clock: this.#clock,
      steppedS: this.#steppedS,
      observer: {
        leadershipChanged: (changed, view) => this.#leadershipChanged(changed, view),
        closed: (gone) => this.#closed(gone),
        ttlSet: (changed, key, expiresMs) => this.#expiry.ttlSet(changed, key, expiresMs),
        keyRemoved: (changed, key, by) => this.endedLeases.keyRemoved(changed, key, by),
        keyWritten: (changed, keyspace, key, lease) => {
          const left = this.#leasedKeys.written(keyspace, key, lease);
          if (left !== undefined && this.#led.has(changed)) this.#events.leaseLeft(left, keyspace, key);
        },
        keyEvicted: (keyspace, key) => this.#leasedKeys.written(keyspace, key, undefined),
        keysMerged: (changed) => {
          this.#expiry.keysMerged(changed);
          this.endedLeases.search(changed);
        },
        watermarkRaised: (changed) => this.#expiry.watermarkRaised(changed),
        changesReady: (changed) => this.#events.changesReady(changed.group),
        applying: (commands, bytes) => this.#events.work(commands * applyUs(bytes / Math.max(1, commands))),
        onScrubMark: this.#events.onScrubMark,
      },
      locate: (keyspace, key) => this.#locate(keyspace, key),
      sibling: (other) => this.#shards.get(other)?.machine,
      commands: this.#commands,
    });
    machine.transactions.onChange = () => this.#events.locksChanged(machine);
    machine.versions.onChange = () => this.#events.versionsChanged(group);
    machine.cuts.onChange(() => {
      if (!machine.cuts.isClean) this.#events.cutsRemain(group);
    });
    const shard = {
      machine,
      load: new ShardLoad(this.#clock, machine, this.#events),
      size: new ShardSize(machine, this.#engine.fetches, new HistorySurvey(machine, this.#engine)),
    };
    this.#shards.set(group, shard);
    return machine;
  }

  /** Returns only an initialised replica. */
  get(group: GroupId): ReadyShard | undefined {
    const shard = this.#shards.get(group);
    const descriptor = shard?.machine.descriptor;
    if (shard === undefined || descriptor === undefined) return undefined;
    return { machine: shard.machine, load: shard.load, size: shard.size, descriptor };
  }

  /** Returns any replica and allocates nothing, because every request calls it. */
  find(group: GroupId): LocalShard | undefined {
    return this.#shards.get(group);
  }

  isOpen(machine: ShardStateMachine): boolean {
    return this.#shards.get(machine.group)?.machine === machine;
  }

  /** False once the replica is closed, and while it installs a snapshot. Both delete its rows (R4, R34). */
  hasRows(machine: ShardStateMachine, host: Pick<GroupHost, "view">): boolean {
    return this.isOpen(machine) && host.view(machine.group)?.installing === false;
  }

  /** The parts and commit records in the shards that this node leads. */
  openTransactions(): { readonly parts: number; readonly commitRecords: number } {
    const open = { parts: 0, commitRecords: 0 };
    for (const [group, { machine }] of this.#shards) {
      if (!this.#led.has(group)) continue;
      open.parts += machine.transactions.locks.size;
      open.commitRecords += machine.transactions.commits.size;
    }
    return open;
  }

  /** The local shard that holds an encoded key. A linear search, so use it only for rejections. */
  #locate(keyspace: number, key: Uint8Array): ShardDescriptor | undefined {
    for (const { machine } of this.#shards.values()) {
      const shard = machine.descriptor;
      if (shard?.keyspace === keyspace && inRange(key, shard.start, shard.end)) return shard;
    }
    return undefined;
  }

  /**
   * Rejects a request for a shard that is not on this node. It names the key's holder if that is newer than
   * the caller's `version`: a merge's target is on the same nodes as its source.
   */
  redirect(version: number, keyspace: number, key: Uint8Array): Redirect {
    const holder = this.#locate(keyspace, key);
    const isNewer = holder !== undefined && holder.epoch.version > version;
    return isNewer ? { kind: "epoch_mismatch", current: [holder] } : { kind: "no_replica" };
  }

  /** The shards that this node leads, ascending. */
  led(): readonly GroupId[] {
    return [...this.#led].sort((a, b) => a - b);
  }

  /** The shortest idempotency window of any local shard, at most `keepMs`. */
  idempotencyWindowMs(keepMs: number): number {
    let leastMs = keepMs;
    for (const { machine } of this.#shards.values()) leastMs = Math.min(leastMs, this.#retainedMs(machine));
    return leastMs;
  }

  /** Finds the shards led here in which the count limit has dropped records of callers' keys early. */
  idempotencyReport(): IdempotencyReport {
    const report = { checked: this.#led.size, shortened: 0, windowMs: 0 };
    for (const group of this.#led) {
      const machine = this.find(group)?.machine;
      if (machine === undefined) continue;
      const windowMs = Math.floor(this.#retainedMs(machine));
      if (windowMs >= machine.idempotency.limits.keepMs) continue;
      report.windowMs = report.shortened === 0 ? windowMs : Math.min(report.windowMs, windowMs);
      report.shortened += 1;
    }
    return report;
  }

  /** The clock of an idle shard stands still. */
  #retainedMs({ idempotency, clockMicros }: ShardStateMachine): number {
    return idempotency.retainedMicros(Math.max(clockMicros, this.#clock.wallMicros())) / 1_000;
  }

  /** Compares the clocks of the shards led here with this node's. */
  clocks(): ShardClocks {
    const nowMicros = this.#clock.wallMicros();
    const clocks = { checked: this.#led.size, ahead: 0, aheadMs: 0 };
    for (const group of this.#led) {
      const leadMs = Math.floor(((this.find(group)?.machine.clockMicros ?? 0) - nowMicros) / 1_000);
      if (leadMs <= reportedLeadMsMin) continue;
      clocks.ahead += 1;
      clocks.aheadMs = Math.max(clocks.aheadMs, leadMs);
    }
    return clocks;
  }

  historyStats(): HistoryStats {
    const nowMicros = this.#clock.wallMicros();
    let startMicros = 0;
    let limitedShards = 0;
    for (const {
      machine: { versions },
    } of this.#shards.values()) {
      if (versions.isActive) startMicros = Math.max(startMicros, versions.earliestMicros(nowMicros));
      if (versions.isLimitedByBytes(nowMicros)) limitedShards += 1;
    }
    const windowMs = startMicros === 0 ? 0 : Math.max(0, nowMicros - startMicros) / 1_000;
    return { bytes: allVersionBytes(this.#engine), windowMs, limitedShards };
  }

  reportOf(group: GroupId, isLimited = false): ShardReport | undefined {
    const shard = this.get(group);
    if (shard === undefined) return undefined;
    const { machine, descriptor, size } = shard;
    return {
      descriptor,
      clockMicros: machine.clockMicros,
      ...size.get(this.#clock.nowMs(), this.#led.size, isLimited),
    };
  }

  #leadershipChanged(machine: ShardStateMachine, view: GroupView): void {
    const { group } = machine;
    if (view.role === "leader") this.#led.add(group);
    else this.#led.delete(group);
    this.#expiry.leadershipChanged(machine, view);
    this.endedLeases.search(group);
    this.#events.versionsChanged(group);
    this.#events.locksChanged(machine);
  }

  #closed(machine: ShardStateMachine): void {
    this.#events.locksChanged(machine);
    // A newer replica of the same group may already be registered.
    if (!this.isOpen(machine)) return;
    this.#shards.delete(machine.group);
    this.#led.delete(machine.group);
    this.#expiry.closed(machine);
    this.#events.changesReady(machine.group);
  }
}
