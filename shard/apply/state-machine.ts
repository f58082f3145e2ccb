import {
  commandId,
  commandTag,
  type GroupId,
  type NodeId,
  ProtocolError,
  type ReplicaId,
  type ShardDescriptor,
  supportedClusterVersion,
} from "#proto";
import type { ConfChange, ConfState, Entry } from "#raft/core";
import type { ChildInit, GroupView, StateMachine, TakeOver } from "#raft/host";
import { type Clock, InvariantError, pushed } from "#runtime";
import type { Engine, OverlayBatch, Range } from "#storage";
import { requestRowOf } from "../dedup/idempotency/record-row.ts";
import { ownedRanges } from "../store/owned-rows.ts";
import { hashRows } from "../store/ranges.ts";
import { estimateSize } from "../store/user-rows.ts";
import type { Applying, CommandResult, LogCommand } from "./command.ts";
import { logCommands } from "./command-table.ts";
import { decodeEntry, encodeEntry, stampMicrosMax } from "./entry.ts";
import { withConfiguration } from "./membership.ts";
import { type Locate, ShardState, type TtlObserver } from "./shard-state.ts";

const formerNodesMax = 16;
const noChildren: readonly ChildInit[] = [];

/** Entries kept that were read and are not applied yet: more are read again. */
const unappliedMax = 64;

interface ReadCommand {
  readonly command: LogCommand;
  readonly content: unknown;
}

interface ReadEntry {
  readonly data: Uint8Array;
  readonly stampMicros: number;
  readonly commands: readonly ReadCommand[];
}

/** Log commands by their tags. */
export type CommandTable = readonly (LogCommand | undefined)[];
const knownCommands: CommandTable = byTag(logCommands);

/** What the node's side of the shard wants to hear of. */
export interface ShardObserver extends TtlObserver {
  leadershipChanged(machine: ShardStateMachine, view: GroupView): void;
  /** Whoever follows its keys has something to be told once the turn is over. */
  hasNews?(machine: ShardStateMachine): void;
  closed(machine: ShardStateMachine): void;
}

export interface ShardMachineOptions {
  readonly group: GroupId;
  /** This replica's own id. */
  readonly replica: ReplicaId;
  readonly engine: Engine;
  /** The leader's stamps come from its wall clock, never from messages (R25). */
  readonly clock: Clock;
  readonly observer?: ShardObserver;
  readonly locate?: Locate;
  /** Another shard's state here: what a merge takes over. */
  readonly sibling?: (group: GroupId) => ShardState | undefined;
  /** What this version knows of what may stand in the log. */
  readonly commands?: CommandTable;
}

/** Who leads, as of the last turn that changed it. */
export interface Leadership {
  readonly isLeader: boolean;
  readonly term: number;
  readonly leaderNode?: NodeId;
}

/**
 * The state machine of one shard, as the host drives it. What a command does is in `logCommands`; this class reads
 * entries, hands them on, and knows who leads and where the replicas are.
 */
export class ShardStateMachine extends ShardState implements StateMachine {
  readonly #replica: ReplicaId;
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #observer: ShardObserver | undefined;
  readonly #sibling: (group: GroupId) => ShardState | undefined;
  readonly #commands: CommandTable;
  #leadership: Leadership = { isLeader: false, term: 0 };
  #childInits: ChildInit[] = [];
  #appliedBytes = 0;
  /** What `reads` has read, in that order: `apply` need not do so again. */
  #unapplied: ReadEntry[] = [];
  /** Nodes of replicas that were removed: they must still be told so for a while (R10). */
  readonly #formerNodes: Map<ReplicaId, NodeId> = new Map();

  constructor(options: ShardMachineOptions) {
    super(options.group, options.engine, options.locate, options.observer);
    this.#engine = options.engine;
    this.#clock = options.clock;
    this.#replica = options.replica;
    this.#observer = options.observer;
    this.#sibling = options.sibling ?? (() => undefined);
    this.#commands = options.commands ?? knownCommands;
  }

  get leadership(): Leadership {
    return this.#leadership;
  }

  /** Of the entries applied since this replica was opened. */
  get appliedBytes(): number {
    return this.#appliedBytes;
  }

  encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    return encodeEntry({ stampMicros: this.#clock.wallMicros(), commands });
  }

  /** @throws InvariantError for what cannot be read: skipping it would part this replica from the others (R11) */
  apply(entry: Entry, tx: OverlayBatch, takeOver?: TakeOver): readonly CommandResult[] {
    this.#appliedBytes += entry.data.length;
    try {
      const { stampMicros, commands } = this.#takeUnapplied(entry.data) ?? this.#readEntry(entry.data);
      if (stampMicros > stampMicrosMax) return commands.map(() => this.#refusedForClock());
      const at: Applying = {
        entry,
        stampMicros,
        tx,
        takeOver,
        replica: this.#replica,
        sibling: this.#sibling,
        childInits: this.#childInits,
      };
      const results = commands.map(({ command, content }) => {
        this.drawStamp(stampMicros);
        return command.apply(this, content, at);
      });
      if (this.frozen === undefined) this.requests.clear(tx, this.present);
      return results;
    } catch (cause) {
      if (!(cause instanceof ProtocolError)) throw cause;
      throw new InvariantError(`shard ${this.group}: entry ${entry.index} cannot be read`, { cause });
    }
  }

  reads(data: Uint8Array): boolean {
    try {
      if (this.#unapplied.length >= unappliedMax) this.#unapplied = [];
      this.#unapplied = pushed(this.#unapplied, this.#readEntry(data));
      return true;
    } catch (error) {
      if (error instanceof ProtocolError) return false;
      throw error;
    }
  }

  /** Has anything been done here under the id of `command`? Then it asks for an answer, and for no room. */
  hasDone(command: Uint8Array): boolean {
    return commandId(command).length > 0 && this.#engine.get("meta", requestRowOf(command)) !== undefined;
  }

  /** Why `command` must not be proposed in a cluster of this version: some node would stop at it (R11). */
  tooNewBecause(command: Uint8Array, clusterVersion: number): string | undefined {
    const known = this.#commands[commandTag(command)];
    const isLatest = clusterVersion >= supportedClusterVersion;
    const since = (isLatest ? undefined : known?.sinceOf?.(command)) ?? known?.since;
    if (since !== undefined && since <= clusterVersion) return undefined;
    const name = known?.name ?? "this operation";
    return `${name} needs ${since === undefined ? "a later cluster version" : `cluster version ${since}`}, and the cluster is at ${clusterVersion}: a node runs an older version`;
  }

  /** Those read before it came twice or were replaced: they go too. */
  #takeUnapplied(data: Uint8Array): ReadEntry | undefined {
    let taken: ReadEntry | undefined;
    for (let at = this.#unapplied.findIndex((read) => read.data === data); at >= 0; at--)
      taken = this.#unapplied.shift();
    return taken;
  }

  /** @throws ProtocolError */
  #readEntry(data: Uint8Array): ReadEntry {
    const { stampMicros, commands } = decodeEntry(data);
    return { data, stampMicros, commands: commands.map((bytes) => this.#readCommand(bytes)) };
  }

  #readCommand(bytes: Uint8Array): ReadCommand {
    const tag = commandTag(bytes);
    const command = this.#commands[tag];
    if (command === undefined) throw new ProtocolError(`unknown operation ${tag}`);
    return { command, content: command.read(bytes) };
  }

  #refusedForClock(): CommandResult {
    const detail = "the leader's clock is beyond the year 2112";
    return { clockMicros: this.clockMicros, result: { kind: "not_now", detail } };
  }

  override checkpoint(tx: OverlayBatch): void {
    super.checkpoint(tx);
    this.#tellNews();
  }

  override load(): void {
    super.load();
    this.#tellNews();
  }

  #tellNews(): void {
    if (this.history.takeNews()) this.#observer?.hasNews?.(this);
  }

  takeChildren(): readonly ChildInit[] {
    const taken = this.#childInits;
    if (taken.length === 0) return noChildren;
    this.#childInits = [];
    return taken;
  }

  applyConfChange(_entry: Entry, change: ConfChange, conf: ConfState, tx: OverlayBatch): boolean {
    const before = this.present;
    // The freeze waits for all of these replicas: no other may come, none may go.
    if (this.frozen !== undefined) return false;
    const after = withConfiguration(before, change, conf);
    if (after === undefined) return false;
    this.#rememberNodes(before, after);
    this.become(after, tx);
    return true;
  }

  snapshotRanges(): readonly Range[] {
    return ownedRanges(this.group, this.descriptor);
  }

  nodeOf(replica: ReplicaId): NodeId | undefined {
    const member = this.descriptor?.replicas.find((r) => r.replicaId === replica);
    return member?.nodeId ?? this.#formerNodes.get(replica);
  }

  leadershipChanged(view: GroupView): void {
    const { role, term, leaderNode } = view;
    this.#leadership = {
      isLeader: role === "leader",
      term,
      ...(leaderNode === undefined ? {} : { leaderNode }),
    };
    this.#observer?.leadershipChanged(this, view);
  }

  closed(): void {
    this.#observer?.closed(this);
  }

  /** Over all rows that entries alone decide, which its history's are not: equal on replicas that have applied the same (R38). */
  stateHash(): string {
    return hashRows(
      this.#engine,
      this.snapshotRanges().filter(({ family }) => family !== "history"),
    );
  }

  /** Rows and bytes of the users' keys, roughly. */
  approximateSize(): { readonly bytes: number; readonly keys: number } {
    if (this.descriptor === undefined) return { bytes: 0, keys: 0 };
    return estimateSize(this.#engine, this.descriptor);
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

export function byTag(commands: readonly LogCommand[]): CommandTable {
  const found: (LogCommand | undefined)[] = [];
  for (const command of commands) found[command.tag] = command;
  return found;
}
