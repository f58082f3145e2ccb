import {
  encodeHistoryLimits,
  encodeTrimVersions,
  type GroupId,
  type HistoryLimits,
  type KeyspaceDescriptor,
  trimSlicesMax,
} from "#proto";
import { type Clock, EarliestTimer } from "#runtime";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import { versionSlice } from "../../store/version-sweep.ts";
import type { VersionTable } from "../../versions/version-table.ts";
import { type MaintenanceContext, MaintenanceQueue } from "./maintenance-queue.ts";

/** The pause between two commands of a sweep. */
const sliceEveryMs = 5;
/** The bounds of the wait for versions to age. Each such timer visits every shard that the node leads. */
const ageWaitMs = { min: 250, max: 60_000 } as const;
/** A sweep visits this many times as much as the writes have saved meanwhile, so that it outruns them. */
const sweepLead = 4;

/** How far the wall clock has stepped forward within the last `withinMs`. */
type SteppedMs = (withinMs: number) => number;

/**
 * Proposes the entries of key history in the shards that this node leads: the limits, if they differ from the
 * routes and the settings, and the sweeps of old versions. It has no timer while no such shard has versions.
 */
export class VersionKeeper {
  readonly #shards: MaintenanceContext["shards"];
  readonly #clock: Clock;
  readonly #steppedMs: SteppedMs;
  #keyspaces: ReadonlyMap<number, KeyspaceDescriptor> = new Map();
  #keepBytes: number | undefined;
  readonly #limits: MaintenanceQueue;
  readonly #trims: MaintenanceQueue;
  /** What each table had saved at its last trim command. */
  readonly #savedBefore = new WeakMap<VersionTable, VersionTable["saved"]>();
  readonly #checkTimer: EarliestTimer;

  constructor(context: MaintenanceContext, steppedMs: SteppedMs) {
    this.#steppedMs = steppedMs;
    this.#shards = context.shards;
    this.#clock = context.clock;
    this.#limits = new MaintenanceQueue(context, {
      inFlightMax: 64,
      pauseMs: sliceEveryMs,
      commandFor: (machine) => this.#limitsCommand(machine),
      onIdle: (group) => this.check(group),
    });
    this.#trims = new MaintenanceQueue(context, {
      inFlightMax: 8,
      pauseMs: sliceEveryMs,
      commandFor: (machine) => this.#trimCommand(machine),
      onIdle: (group) => this.check(group),
    });
    this.#checkTimer = new EarliestTimer(context.clock, () => this.#checkAll());
  }

  setKeyspaces(keyspaces: readonly KeyspaceDescriptor[]): void {
    const before = this.#keyspaces;
    this.#keyspaces = new Map(keyspaces.map((keyspace) => [keyspace.id, keyspace]));
    if (keyspaces.some((keyspace) => serialOf(keyspace) !== serialOf(before.get(keyspace.id))))
      this.#checkAll();
  }

  /** @param bytes - undefined until the node has received the settings */
  setKeepBytes(bytes: number | undefined): void {
    if (bytes === this.#keepBytes) return;
    this.#keepBytes = bytes;
    this.#checkAll();
  }

  /** Call after a shard's leader or its `VersionTable` has changed. It proposes nothing in this turn. */
  check(group: GroupId): void {
    const machine = this.#shards.find(group)?.machine;
    if (machine?.leadership.isLeader !== true) return;
    if (this.#newLimits(machine) !== undefined) this.#limits.add(group);
    const waitMs = (machine.versions.trimDueMicros - this.#steadyMicros(machine.versions)) / 1_000;
    if (waitMs <= 0) this.#trims.add(group, sliceEveryMs);
    else if (Number.isFinite(waitMs))
      this.#checkTimer.schedule(Math.min(Math.max(Math.ceil(waitMs), ageWaitMs.min), ageWaitMs.max));
  }

  /**
   * Puts queued limits into the log ahead of a write, so that the first write of a keyspace has a version.
   */
  beforeWrite(group: GroupId): void {
    this.#limits.expedite(group);
  }

  close(): void {
    this.#limits.close();
    this.#trims.close();
    this.#checkTimer.close();
  }

  #checkAll(): void {
    for (const group of this.#shards.led()) this.check(group);
  }

  #limitsCommand(machine: ShardStateMachine): Uint8Array | undefined {
    const limits = this.#newLimits(machine);
    return limits && encodeHistoryLimits(limits);
  }

  #trimCommand({ versions }: ShardStateMachine): Uint8Array | undefined {
    const steadyMicros = this.#steadyMicros(versions);
    if (versions.trimDueMicros > steadyMicros) return undefined;
    const { saved } = versions;
    const before = (versions.isSweeping ? this.#savedBefore.get(versions) : undefined) ?? saved;
    this.#savedBefore.set(versions, { ...saved });
    const savedSlices = Math.max(
      (saved.rows - before.rows) / versionSlice.rows,
      (saved.bytes - before.bytes) / versionSlice.bytes,
    );
    const slices = Math.min(2 + Math.floor(sweepLead * savedSlices), trimSlicesMax);
    return encodeTrimVersions(slices, steadyMicros);
  }

  /**
   * The time by which versions age. It omits a step of the wall clock until that has lasted as long as the
   * window, when the monotonic clock too shows that all earlier versions are old enough (R113).
   */
  #steadyMicros({ limits }: VersionTable): number {
    const steppedMicros = Math.ceil(this.#steppedMs(limits?.keepMs ?? 0) * 1_000);
    return Math.max(0, this.#clock.wallMicros() - steppedMicros);
  }

  /** The limits that the shard should have, unless it has them or this node's routes are older. */
  #newLimits({ descriptor, versions: { limits } }: ShardStateMachine): HistoryLimits | undefined {
    const keyspace = descriptor && this.#keyspaces.get(descriptor.keyspace);
    const keepBytes = this.#keepBytes;
    if (keyspace === undefined || keepBytes === undefined) return undefined;
    const { history, partition } = keyspace;
    const keepMs = history?.keepMs ?? 0;
    const wanted = { serial: serialOf(keyspace), keepMs, keepBytes, partition, isCompact: true } as const;
    if (limits === undefined) return history && wanted;
    if (wanted.serial !== limits.serial) return wanted.serial > limits.serial ? wanted : undefined;
    const differs = keepBytes !== limits.keepBytes || wanted.isCompact !== limits.isCompact;
    return keepMs > 0 && differs ? wanted : undefined;
  }
}

/** After a recovery, placement's setting replaces any later one that a shard has applied and it has lost. */
function serialOf(keyspace: KeyspaceDescriptor | undefined): number {
  return Math.max(keyspace?.history?.serial ?? 0, keyspace?.recoveredMicros ?? 0);
}
