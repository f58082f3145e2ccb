import {
  encodeHistoryLimits,
  encodeTrimVersions,
  type GroupId,
  type HistoryLimits,
  type KeyspaceDescriptor,
  trimSlicesMax,
} from "#proto";
import { type Clock, EarliestTimer } from "#runtime";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import { versionSlice } from "../store/version-sweep.ts";
import type { VersionTable } from "../versions/version-table.ts";
import type { LocalShards } from "./local-shards.ts";

type Propose = (group: GroupId, command: Uint8Array, done: (isApplied: boolean) => void) => void;

/** Limits the commands in flight, so that ten thousand shards neither wake nor sweep in one turn (R13). */
const inFlightMax = { limits: 64, trim: 8 } as const;
type Task = keyof typeof inFlightMax;
/** The pause between two commands of a sweep. */
const sliceEveryMs = 5;
/** The delay after a command was not applied. */
const retryMs = 250;
/** The bounds of the wait for versions to age. Each such timer visits every shard that the node leads. */
const ageWaitMs = { min: 250, max: 60_000 } as const;
/** A sweep visits this many times as much as the writes have saved meanwhile, so that it outruns them. */
const sweepLead = 4;

/**
 * Proposes the entries of key history in the shards that this node leads: the limits, if they differ from the
 * routes and the settings, and the sweeps of old versions. It has no timer while no such shard has versions.
 */
export class VersionKeeper {
  readonly #shards: LocalShards;
  readonly #clock: Clock;
  readonly #propose: Propose;
  #keyspaces: ReadonlyMap<number, KeyspaceDescriptor> = new Map();
  #keepBytes: number | undefined;
  /** The shards that may need a command, in round-robin order. */
  readonly #queued = { limits: new Set<GroupId>(), trim: new Set<GroupId>() };
  readonly #inFlight = { limits: new Set<GroupId>(), trim: new Set<GroupId>() };
  /** What each table had saved at its last trim command. */
  readonly #savedBefore = new WeakMap<VersionTable, VersionTable["saved"]>();
  readonly #workTimer: EarliestTimer;
  readonly #checkTimer: EarliestTimer;

  constructor(shards: LocalShards, clock: Clock, propose: Propose) {
    this.#shards = shards;
    this.#clock = clock;
    this.#propose = propose;
    this.#workTimer = new EarliestTimer(clock, () => this.#work());
    this.#checkTimer = new EarliestTimer(clock, () => this.#checkAll());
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
    const machine = this.#led(group);
    if (machine === undefined) return;
    if (this.#newLimits(machine) !== undefined) this.#enqueue("limits", group, 0);
    const waitMs = (machine.versions.trimDueMicros - this.#clock.wallMicros()) / 1_000;
    if (waitMs <= 0) this.#enqueue("trim", group, sliceEveryMs);
    else if (Number.isFinite(waitMs))
      this.#checkTimer.schedule(Math.min(Math.max(Math.ceil(waitMs), ageWaitMs.min), ageWaitMs.max));
  }

  /**
   * Puts queued limits into the log ahead of a write, so that the first write of a keyspace has a version.
   */
  beforeWrite(group: GroupId): void {
    if (this.#queued.limits.size > 0 && this.#queued.limits.has(group)) this.#start("limits", group);
  }

  close(): void {
    this.#workTimer.close();
    this.#checkTimer.close();
  }

  #checkAll(): void {
    for (const group of this.#shards.led()) this.check(group);
  }

  #enqueue(task: Task, group: GroupId, delayMs: number): void {
    if (this.#inFlight[task].has(group)) return;
    this.#queued[task].add(group);
    this.#workTimer.schedule(delayMs);
  }

  #work(): void {
    for (const task of ["limits", "trim"] as const) {
      for (const group of this.#queued[task]) {
        if (this.#inFlight[task].size >= inFlightMax[task]) break;
        this.#start(task, group);
      }
    }
  }

  #start(task: Task, group: GroupId): void {
    this.#queued[task].delete(group);
    const machine = this.#led(group);
    if (machine === undefined) return;
    // The merge either ends the shard or is rolled back.
    if (machine.frozen !== undefined) return this.#checkTimer.schedule(retryMs);
    const command = task === "limits" ? this.#limitsCommand(machine) : this.#trimCommand(machine);
    if (command === undefined) return this.check(group);
    this.#inFlight[task].add(group);
    this.#propose(group, command, (isApplied) => {
      this.#inFlight[task].delete(group);
      if (isApplied) this.check(group);
      else this.#checkTimer.schedule(retryMs);
      if (this.#queued[task].size > 0) this.#workTimer.schedule(sliceEveryMs);
    });
  }

  #limitsCommand(machine: ShardStateMachine): Uint8Array | undefined {
    const limits = this.#newLimits(machine);
    return limits && encodeHistoryLimits(limits);
  }

  #trimCommand({ versions }: ShardStateMachine): Uint8Array | undefined {
    if (versions.trimDueMicros > this.#clock.wallMicros()) return undefined;
    const { saved } = versions;
    const before = (versions.isSweeping ? this.#savedBefore.get(versions) : undefined) ?? saved;
    this.#savedBefore.set(versions, { ...saved });
    const savedSlices = Math.max(
      (saved.rows - before.rows) / versionSlice.rows,
      (saved.bytes - before.bytes) / versionSlice.bytes,
    );
    return encodeTrimVersions(Math.min(2 + Math.floor(sweepLead * savedSlices), trimSlicesMax));
  }

  /** The limits that the shard should have, unless it has them or this node's routes are older. */
  #newLimits({ descriptor, versions: { limits } }: ShardStateMachine): HistoryLimits | undefined {
    const keyspace = descriptor && this.#keyspaces.get(descriptor.keyspace);
    const keepBytes = this.#keepBytes;
    if (keyspace === undefined || keepBytes === undefined) return undefined;
    const { history, partition } = keyspace;
    const wanted = { serial: serialOf(keyspace), keepMs: history?.keepMs ?? 0, keepBytes, partition };
    if (limits === undefined) return history && wanted;
    if (wanted.serial !== limits.serial) return wanted.serial > limits.serial ? wanted : undefined;
    return wanted.keepMs > 0 && keepBytes !== limits.keepBytes ? wanted : undefined;
  }

  #led(group: GroupId): ShardStateMachine | undefined {
    const machine = this.#shards.find(group)?.machine;
    return machine?.leadership.isLeader === true ? machine : undefined;
  }
}

/** After a recovery, placement's setting replaces any later one that a shard has applied and it has lost. */
function serialOf(keyspace: KeyspaceDescriptor | undefined): number {
  return Math.max(keyspace?.history?.serial ?? 0, keyspace?.recoveredMicros ?? 0);
}
