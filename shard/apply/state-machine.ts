import {
  commandTag,
  type DecodedWrite,
  type GroupId,
  type NodeId,
  ProtocolError,
  type ReplicaId,
  type ShardDescriptor,
  timeMicrosMax,
} from "#proto";
import type { ConfChange, ConfState, Entry } from "#raft/core";
import type { ChildInit, GroupView, StateMachine, TakeOver } from "#raft/host";
import { type Clock, InvariantError, pushed } from "#runtime";
import { type Engine, type OverlayBatch, type Range, readEach, withReadAhead } from "#storage";
import type { EntryTime } from "../dedup/time-watermark.ts";
import { NeededRows } from "../store/needed-rows.ts";
import { ownedRanges } from "../store/owned-rows.ts";
import { hashRows } from "../store/ranges.ts";
import { estimateSize, estimateTotals, type StoredSize } from "../store/stored-sizes.ts";
import type { TtlObserver } from "../store/write-set.ts";
import type { ApplyContext, CommandResult, LogCommand } from "./command.ts";
import { logCommands } from "./command-table.ts";
import { decodeEntry, encodeEntry } from "./entry.ts";
import { withConfiguration } from "./membership.ts";
import { hasRecord } from "./once.ts";
import { type Locate, ShardState } from "./shard-state.ts";

const formerNodesMax = 16;
const noChildren: readonly ChildInit[] = [];

/** Limits the cache of entries that are decoded but not yet applied. Further entries are decoded again. */
const unappliedMax = 64;

interface DecodedCommand {
  readonly command: LogCommand;
  readonly content: unknown;
}

interface DecodedEntry {
  readonly data: Uint8Array;
  readonly stampMicros: number;
  readonly isBounded: boolean;
  readonly keepsJson: boolean;
  readonly separatesWrites: boolean;
  readonly time: EntryTime | undefined;
  readonly commands: readonly DecodedCommand[];
}

/** Log commands, indexed by tag. */
export type CommandTable = readonly (LogCommand | undefined)[];
const knownCommands: CommandTable = commandsByTag(logCommands);

/** Receives a state machine's events on behalf of the node. */
export interface ShardObserver extends TtlObserver {
  leadershipChanged(machine: ShardStateMachine, view: GroupView): void;
  /** The shard has something to report to watchers after this turn. */
  changesReady?(machine: ShardStateMachine): void;
  /** An entry with this many commands and bytes is being applied. */
  applying?(commands: number, bytes: number): void;
  readonly onScrubMark?: ApplyContext["onScrubMark"];
  closed(machine: ShardStateMachine): void;
}

export interface ShardMachineOptions {
  readonly group: GroupId;
  readonly replica: ReplicaId;
  readonly engine: Engine;
  /** A leader's timestamps come from its node's clock, never from the timestamps of entries (R25). */
  readonly clock: Clock;
  /** The `steppedS` of a new entry. */
  readonly steppedS?: () => number;
  readonly observer?: ShardObserver;
  readonly locate?: Locate;
  /** Returns the state of another shard on this node, for a merge. */
  readonly sibling?: (group: GroupId) => ShardState | undefined;
  /** The log commands that this build supports. */
  readonly commands?: CommandTable;
}

/** The leader, as of the last turn that changed it. */
export interface Leadership {
  readonly isLeader: boolean;
  readonly term: number;
  readonly leaderNode?: NodeId | undefined;
}

/**
 * The Raft state machine of one shard. It decodes entries, dispatches their commands through `logCommands`,
 * and tracks the leader and the nodes of the replicas.
 */
export class ShardStateMachine extends ShardState implements StateMachine {
  readonly #replica: ReplicaId;
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #steppedS: ShardMachineOptions["steppedS"];
  readonly #observer: ShardObserver | undefined;
  readonly #sibling: (group: GroupId) => ShardState | undefined;
  readonly #commands: CommandTable;
  #leadership: Leadership = { isLeader: false, term: 0 };
  #childInits: ChildInit[] = [];
  #appliedBytes = 0;
  /** Entries that were decoded on receipt or for a prefetch, so that `apply` need not decode them again. */
  #unapplied: DecodedEntry[] = [];
  /** The nodes of removed replicas, which must still be notified of their removal (R10). */
  readonly #formerNodes: Map<ReplicaId, NodeId> = new Map();

  constructor(options: ShardMachineOptions) {
    super(options.group, options.engine, options.locate, options.observer);
    this.#engine = options.engine;
    this.#clock = options.clock;
    this.#steppedS = options.steppedS;
    this.#replica = options.replica;
    this.#observer = options.observer;
    this.#sibling = options.sibling ?? (() => undefined);
    this.#commands = options.commands ?? knownCommands;
  }

  get leadership(): Leadership {
    return this.#leadership;
  }

  /** Bytes of entries applied since this replica was opened. */
  get appliedBytes(): number {
    return this.#appliedBytes;
  }

  encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    const stampMicros = this.#clock.wallMicros();
    const steppedS = this.#steppedS?.();
    return encodeEntry({ stampMicros, commands, steppedS });
  }

  /** @throws InvariantError if the entry does not decode; skipping it would make replicas diverge (R11) */
  apply(entry: Entry, tx: OverlayBatch, takeOver?: TakeOver): readonly CommandResult[] {
    this.#appliedBytes += entry.data.length;
    try {
      const { stampMicros, time, commands, isBounded, keepsJson, separatesWrites } =
        this.#takeUnapplied(entry.data) ?? this.#decodeEntry(entry.data);
      if (stampMicros > timeMicrosMax) return commands.map(() => this.#rejectForClock());
      this.#observer?.applying?.(commands.length, entry.data.length);
      this.beginEntry(time);
      const at: ApplyContext = {
        entry,
        stampMicros,
        tx,
        takeOver,
        replica: this.#replica,
        sibling: this.#sibling,
        onScrubMark: this.#observer?.onScrubMark,
        childInits: this.#childInits,
      };
      this.budget.begin(isBounded);
      this.keepsJson = keepsJson;
      this.separatesWrites = separatesWrites;
      const results = commands.map(({ command, content }) => {
        this.nextTimestamp(stampMicros);
        return command.apply(this, content, at);
      });
      if (this.frozen === undefined) this.idempotency.sweep(tx, this.currentDescriptor);
      return results;
    } catch (cause) {
      if (!(cause instanceof ProtocolError)) throw cause;
      throw new InvariantError(`shard ${this.group}: entry ${entry.index} cannot be read`, { cause });
    }
  }

  prefetch(entry: Entry, tx: OverlayBatch): void {
    const decoded = this.#unappliedOf(entry);
    const { descriptor } = this;
    if (decoded === undefined || descriptor === undefined) return;
    const micros = Math.max(decoded.stampMicros, this.clockMicros);
    const rows = new NeededRows(tx);
    withReadAhead(
      () => {
        readEach(decoded.commands, ({ command, content }) => command.prefetch?.(this, content, rows));
        this.idempotency.prefetchSweep(rows, descriptor, {
          records: rows.records,
          micros,
          ages: this.agesAt(micros),
        });
      },
      () => rows.preload(this.budget.isSpent),
    );
    rows.preload(this.budget.isSpent);
  }

  writtenKeys(entry: Entry): readonly Uint8Array[] | undefined {
    const keys = this.#unappliedOf(entry)?.commands.map(({ command, content }) =>
      command.writtenKeys?.(content),
    );
    return keys?.every((each) => each !== undefined) ? keys.flat() : undefined;
  }

  canDecode(data: Uint8Array): boolean {
    return this.#addUnapplied(data) !== undefined;
  }

  #unappliedOf({ data }: Entry): DecodedEntry | undefined {
    return this.#unapplied.find((decoded) => decoded.data === data) ?? this.#addUnapplied(data);
  }

  /** @returns undefined if the entry does not decode */
  #addUnapplied(data: Uint8Array): DecodedEntry | undefined {
    try {
      const decoded = this.#decodeEntry(data);
      if (this.#unapplied.length >= unappliedMax) this.#unapplied = [];
      this.#unapplied = pushed(this.#unapplied, decoded);
      return decoded;
    } catch (error) {
      if (error instanceof ProtocolError) return undefined;
      throw error;
    }
  }

  /** Whether the command's idempotency key or client session has a record. A replay needs no disk space. */
  hasIdempotencyRecord(write: DecodedWrite): boolean {
    return hasRecord(this, write, (row) => this.#engine.get("meta", row) !== undefined);
  }

  /** Also drops earlier cached entries, which were duplicates or have been overwritten. */
  #takeUnapplied(data: Uint8Array): DecodedEntry | undefined {
    let taken: DecodedEntry | undefined;
    for (let at = this.#unapplied.findIndex((read) => read.data === data); at >= 0; at--)
      taken = this.#unapplied.shift();
    return taken;
  }

  /** @throws ProtocolError */
  #decodeEntry(data: Uint8Array): DecodedEntry {
    const entry = decodeEntry(data);
    const { stampMicros, steppedS, commands } = entry;
    const { isBounded = false, keepsJson = false, separatesWrites = false } = entry;
    const steadyMicros = stampMicros - (steppedS ?? 0) * 1_000_000;
    const time = steppedS === undefined ? undefined : { wallMicros: stampMicros, steadyMicros };
    const decoded = commands.map((bytes) => this.#decodeCommand(bytes));
    return { data, stampMicros, time, isBounded, keepsJson, separatesWrites, commands: decoded };
  }

  #decodeCommand(bytes: Uint8Array): DecodedCommand {
    const tag = commandTag(bytes);
    const command = this.#commands[tag];
    if (command === undefined) throw new ProtocolError(`unknown operation ${tag}`);
    return { command, content: command.read(bytes) };
  }

  #rejectForClock(): CommandResult {
    const detail = "the leader's clock is beyond the year 2112";
    return { clockMicros: this.clockMicros, result: { kind: "not_now", detail } };
  }

  override checkpoint(tx: OverlayBatch): void {
    super.checkpoint(tx);
    this.#notifyWatchers();
  }

  override load(): void {
    super.load();
    this.#notifyWatchers();
  }

  #notifyWatchers(): void {
    if (this.changeLog.takeUpdates()) this.#observer?.changesReady?.(this);
  }

  takeChildren(): readonly ChildInit[] {
    const taken = this.#childInits;
    if (taken.length === 0) return noChildren;
    this.#childInits = [];
    return taken;
  }

  applyConfChange(_entry: Entry, change: ConfChange, conf: ConfState, tx: OverlayBatch): boolean {
    const before = this.currentDescriptor;
    // The merge waits for exactly these replicas, so the membership must not change.
    if (this.frozen !== undefined) return false;
    const after = withConfiguration(before, change, conf);
    if (after === undefined) return false;
    this.#rememberNodes(before, after);
    this.setDescriptor(after, tx);
    return true;
  }

  snapshotRanges(): readonly Range[] {
    return [...ownedRanges(this.group, this.descriptor), ...this.changeLog.adopted.ranges()];
  }

  nodeOf(replica: ReplicaId): NodeId | undefined {
    const member = this.descriptor?.replicas.find((r) => r.replicaId === replica);
    return member?.nodeId ?? this.#formerNodes.get(replica);
  }

  leadershipChanged(view: GroupView): void {
    const { role, term, leaderNode } = view;
    this.#leadership = { isLeader: role === "leader", term, leaderNode };
    this.#observer?.leadershipChanged(this, view);
  }

  closed(): void {
    this.#observer?.closed(this);
  }

  /** Hashes all rows except the change log. The same entries give every replica the same hash (R38). */
  stateHash(): string {
    return hashRows(
      this.#engine,
      this.snapshotRanges().filter(({ family }) => family !== "history"),
    );
  }

  /** Estimates the bytes, with those of key history, and the number of user keys. */
  approximateSize(): StoredSize {
    return estimateSize(this.#engine, this.currentDescriptor, this.versions);
  }

  /** Like `approximateSize`, but never waits for the disk. */
  provisionalSize(): StoredSize {
    return estimateTotals(this.#engine, this.currentDescriptor, this.versions);
  }

  #rememberNodes(before: ShardDescriptor, after: ShardDescriptor): void {
    for (const { replicaId, nodeId } of before.replicas) this.#formerNodes.set(replicaId, nodeId);
    for (const { replicaId } of after.replicas) this.#formerNodes.delete(replicaId);
    for (const replicaId of this.#formerNodes.keys()) {
      if (this.#formerNodes.size <= formerNodesMax) return;
      this.#formerNodes.delete(replicaId);
    }
  }
}

export function commandsByTag(commands: readonly LogCommand[]): CommandTable {
  const found: (LogCommand | undefined)[] = [];
  for (const command of commands) found[command.tag] = command;
  return found;
}
