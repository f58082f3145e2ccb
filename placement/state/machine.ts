import {
  confContextCodec,
  encode,
  FieldReader,
  type GroupId,
  type NodeId,
  ProtocolError,
  type ReplicaId,
  replicasOfConf,
  tryDecode,
} from "#proto";
import type { ConfChange, ConfState, Entry } from "#raft/core";
import type { GroupView, ScrubMark, StateMachine } from "#raft/host";
import type { Clock } from "#runtime";
import type { Engine, OverlayBatch, Range } from "#storage";
import { applyCommand, idempotencyRetentionMicros } from "./apply/apply.ts";
import { isBehindBarrier } from "./barrier.ts";
import { type Command, type CommandResult, decodeCommand } from "./commands.ts";
import type { NewEvent } from "./events.ts";
import { RecentMoves } from "./recent-moves.ts";
import { descriptorOf } from "./scrubs.ts";
import { ownDescriptor, type PlacementState } from "./state.ts";
import { loadState, placementRange, scrubbedRanges, Tables } from "./tables.ts";

/** The format version of an entry's data: `[format, timestamp in µs, [command…], steady time in µs?]`. */
const entryFormat = 1;

/** The fixed initial state of every new group (R5). As in TiKV, its log starts after this index and term. */
export const firstIndex = 10;
export const firstTerm = 5;

export interface MachineOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  /** How far `clock` has stepped forward within the last `withinMs` (R113). */
  readonly steppedMs?: ((withinMs: number) => number) | undefined;
  /** Called after an entry is applied. It runs inside the host's turn, so it must defer any real work. */
  readonly onApplied: () => void;
  /** Called before that, with the shards whose rows the entry has written or deleted. */
  readonly onShardsChanged?: (shards: readonly GroupId[]) => void;
  readonly onEvent: (event: NewEvent) => void;
  readonly onLeadership: (view: GroupView) => void;
  readonly onScrubMark?: (mark: ScrubMark) => void;
  readonly onClosed: () => void;
}

/** The state machine of group 0, which holds placement's decisions. */
export class PlacementMachine implements StateMachine {
  /** `load` replaces this object, so keep a reference to the machine instead. */
  state: PlacementState;
  /** `load` replaces this one too. */
  recent: RecentMoves;
  readonly #options: MachineOptions;

  constructor(options: MachineOptions) {
    this.#options = options;
    this.state = loadState(options.engine);
    this.recent = new RecentMoves(this.state, options.clock);
  }

  encodeEntry(commands: readonly Uint8Array[]): Uint8Array {
    const { clock, steppedMs } = this.#options;
    const { cluster, settings } = this.state;
    const wallMicros = clock.wallMicros();
    // An older node would ignore the steady time, and so expire other rows than this one.
    if (isBehindBarrier(cluster?.version ?? 1)) return encodeEntry(wallMicros, commands);
    const keepMs = Math.max(settings.audit_keep_ms, idempotencyRetentionMicros / 1_000);
    const steppedMicros = Math.ceil((steppedMs?.(keepMs) ?? 0) * 1_000);
    return encodeEntry(wallMicros, commands, Math.max(0, wallMicros - steppedMicros));
  }

  canDecode(data: Uint8Array): boolean {
    return tryDecode(decodeEntry, data) !== undefined;
  }

  apply(entry: Entry, tx: OverlayBatch): readonly CommandResult[] {
    const { leaderMicros, commands, steadyMicros } = decodeEntry(entry.data);
    const stampMicros = Math.max(leaderMicros, this.state.clockMicros + 1);
    const tables = new Tables(this.state, tx);
    tables.putClock(stampMicros);
    tables.steadyMicros = steadyMicros;
    const applyOne = (command: Command): CommandResult => {
      if (command.name === "scrub.mark") this.#mark(command.check, entry.index, tx);
      // A report's age is measured by the wall clock, which stays below the stamps after a step back (R94).
      const atMicros = command.name === "archive.report" ? leaderMicros : stampMicros;
      const { result, events } = applyCommand(tables, command, atMicros);
      for (const event of events) this.#options.onEvent(event);
      return result;
    };
    const results = tables.coalescingJobs(() => commands.map(applyOne));
    for (const row of tables.ended) this.recent.add(row, this.#options.clock.nowMs());
    this.#options.onShardsChanged?.(tables.changedShards);
    if (!commands.every(isOnlyRecord)) this.#options.onApplied();
    return results;
  }

  #mark(check: string, index: number, tx: OverlayBatch): void {
    const { id: group, epoch } = this.state.own;
    this.#options.onScrubMark?.({ check, group, index, version: epoch.version, ranges: scrubbedRanges, tx });
  }

  applyConfChange(_entry: Entry, change: ConfChange, conf: ConfState, tx: OverlayBatch): boolean {
    const { own } = this.state;
    const context = change.context.length === 0 ? undefined : confContextCodec.decode(change.context);
    // Only leaving a joint configuration needs no epoch, because it means the same whenever it is applied
    // (R6).
    if (context === undefined && change.changes.length > 0) return false;
    if (context !== undefined && context.expectedConfVersion !== own.epoch.confVersion) return false;
    const replicas = replicasOfConf(conf, own.replicas, context?.replicas ?? []);
    if (replicas === undefined) return false;
    new Tables(this.state, tx).putOwn(ownDescriptor(own.epoch.confVersion + 1, replicas));
    this.#options.onApplied();
    return true;
  }

  snapshotRanges(): readonly Range[] {
    return [placementRange];
  }

  load(): void {
    this.state = loadState(this.#options.engine);
    this.recent = new RecentMoves(this.state, this.#options.clock);
    this.#options.onApplied();
  }

  nodeOf(replica: ReplicaId): NodeId | undefined {
    return this.state.own.replicas.find((r) => r.replicaId === replica)?.nodeId;
  }

  leadershipChanged(view: GroupView): void {
    this.#options.onLeadership(view);
  }

  closed(): void {
    this.#options.onClosed();
  }
}

/** Audit records, scrubs and the reports of archivers arrive steadily, and need no scheduling pass. */
function isOnlyRecord(command: Command): boolean {
  if (command.name.startsWith("scrub.")) return true;
  return command.name === "archive.report" || (command.name === "audit" && command.command === undefined);
}

export function encodeEntry(
  stampMicros: number,
  commands: readonly Uint8Array[],
  steadyMicros?: number,
): Uint8Array {
  return encode([entryFormat, stampMicros, commands, ...(steadyMicros === undefined ? [] : [steadyMicros])]);
}

/** @throws ProtocolError */
export function decodeEntry(data: Uint8Array): {
  readonly leaderMicros: number;
  readonly commands: readonly Command[];
  readonly steadyMicros?: number;
} {
  const f = FieldReader.of(data, "placement entry");
  const format = f.integer();
  if (format !== entryFormat) throw new ProtocolError(`placement entry has unknown format ${format}`);
  const leaderMicros = f.integer();
  const commands = f.list((element) =>
    decodeCommand(new FieldReader([element], "placement command").bytes()),
  );
  return { leaderMicros, commands, ...f.optional((r) => ({ steadyMicros: r.integer() })) };
}

/**
 * Returns the reason why a replica is an orphan, if it is one: its shard is retired, or a membership at least
 * as new as its own omits it (R34).
 * @param confVersion - from the replica's own descriptor. 0 means uninitialised: the shard's log may be about
 * to add the replica, so it is an orphan only after the operation that created it has ended.
 */
export function orphanReason(
  state: PlacementState,
  group: GroupId,
  replica: ReplicaId,
  confVersion: number,
): string | undefined {
  if (state.retired.has(group)) return `shard ${group} no longer exists`;
  const descriptor = descriptorOf(state, group);
  if (descriptor === undefined) return undefined;
  if (descriptor.replicas.some((r) => r.replicaId === replica)) return undefined;
  if (confVersion === 0) return abandonedReason(state, group, replica);
  // At an equal version, the replica has applied its own removal. At a lower version, it was removed later.
  return descriptor.epoch.confVersion >= confVersion
    ? `configuration ${descriptor.epoch.confVersion} of group ${group} does not include replica ${replica}`
    : undefined;
}

/**
 * Judges an uninitialised replica that is not a member. Either a running operation is adding it as a learner,
 * or it is a former learner or split child that was removed. A removed replica blocks the next replica of its
 * group on that node, so it must not wait for an unrelated operation to end.
 */
function abandonedReason(state: PlacementState, group: GroupId, replica: ReplicaId): string | undefined {
  for (const row of state.operations.values()) {
    if (row.group !== group || row.state !== "running") continue;
    const isComing = row.steps.some(
      (step) => step.kind === "conf" && step.added.some((site) => site.replicaId === replica),
    );
    if (isComing) return undefined;
  }
  return `replica ${replica} was removed from group ${group} before it had data`;
}
