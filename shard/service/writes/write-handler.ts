import {
  appendWriteResponse,
  commandDeadline,
  commandId,
  commandKey,
  commandKeyspace,
  commandValueBytes,
  commandVersion,
  commandWindow,
  type DecodedWrite,
  decodeWrite,
  encodeIdempotencyLimits,
  type GroupId,
  hasClientIdentity,
  type IdempotencyLimits,
  type KeepHistory,
  operationTags,
  ProtocolError,
  requestedShard,
  requestHeaderBytes,
  type ShardDescriptor,
  type WriteResponse,
  type WriteResult,
} from "#proto";
import type { GroupHost, ProposeOutcome } from "#raft/host";
import type { Clock } from "#runtime";
import type { Responder } from "#transport";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import { deferredWrite } from "../../apply/write.ts";
import type { Locking } from "../../locking/locking.ts";
import type { ContendingWrite } from "../../locking/write-waits.ts";
import { accessOf } from "../../transactions/access.ts";
import type { SnapshotSettings } from "../cuts/cut-handler.ts";
import type { WritePauses } from "../cuts/write-pauses.ts";
import type { LocalShard, LocalShards } from "../replicas/local-shards.ts";
import { notLeader } from "../replicas/not-leader.ts";
import { type Hold, WriteAdmission } from "./admission.ts";
import type { DiskGuard } from "./disk-guard.ts";
import { RejectedWrites } from "./rejected-writes.ts";
import { closureReason, type GateRoutes, isForeignWrite } from "./standby-gate.ts";
import { type Waits, WriteTiming } from "./write-timing.ts";

/** The live settings that the service uses. */
export interface ShardSettings {
  readonly maxValueBytes: number;
  /** Limits the bytes of writes in flight on this node. */
  readonly maxInflightBytes: number;
  /** The retention of changes for watchers. */
  readonly watch: KeepHistory;
  /** Undefined until the node has received the settings; shards then keep the limits in their logs. */
  readonly requestLimits?: IdempotencyLimits | undefined;
  readonly snapshots?: SnapshotSettings;
  /** Undefined until the node has received the settings, like `requestLimits`. */
  readonly historyKeepBytes?: number | undefined;
}

/**
 * Limits a router session's sequence numbers after its lowest unacknowledged one. One stalled write keeps all
 * later records alive, so the router must back off before they fill memory or have to be dropped at once
 * (R13).
 */
const windowMax = 2 ** 18;
/** The time allowed for a rejection to reach the router. */
const rejectionMarginMs = 100;
/** The longest timeout of any caller. */
const queueTimeoutMsMax = 60_000;
const holdDetails: Readonly<Record<Hold, string>> = {
  compaction_debt: "a replica cannot keep up with the writes",
  proposed_writes: "too many bytes of writes are in flight on this node",
};

/** The node state that decides whether writes are accepted. */
export interface WriteGate {
  settings(): ShardSettings;
  /** Returns the reason why this node must not propose in `shard` now, if any (R25, R35). */
  closedReason(shard: ShardDescriptor): string | undefined;
  /** May propose commands that must precede the write in the log (R26). */
  beforeWrite(group: GroupId, command?: Uint8Array): void;
  readonly routes: GateRoutes | undefined;
  readonly pauses: Pick<WritePauses, "queueOf">;
  readonly disk: Pick<DiskGuard, "checkWrite">;
}

/**
 * A write request and the destination of its response. It does not keep the `DecodedWrite`, whose operations
 * would otherwise survive collections of the young generation while the write waits or is replicated.
 */
interface PendingWrite {
  readonly command: Uint8Array;
  readonly shard: LocalShard;
  readonly responder: Responder;
  readonly number: number;
  readonly isRebuild: boolean;
  /** The write's waits; undefined until it has waited. */
  waits: Waits | undefined;
  /** The number of writes that the request adds to the shard's load. */
  count: number;
}

/** Validates, admits and proposes routers' writes on the leader (R12). `apply/write.ts` applies them. */
export class WriteHandler {
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #gate: WriteGate;
  readonly #clock: Clock;
  readonly #locking: Locking;
  readonly #admission: WriteAdmission;
  readonly #timing: WriteTiming;
  readonly #rejected: RejectedWrites = new RejectedWrites();

  constructor(host: GroupHost, shards: LocalShards, gate: WriteGate, clock: Clock, locking: Locking) {
    this.#locking = locking;
    this.#clock = clock;
    this.#admission = new WriteAdmission({ clock, host, maxBytes: () => gate.settings().maxInflightBytes });
    this.#timing = new WriteTiming(clock);
    this.#host = host;
    this.#shards = shards;
    this.#gate = gate;
  }

  /** @throws ProtocolError if the request does not decode; no response is sent */
  handle(
    responder: Responder,
    number: number,
    message: Uint8Array,
    start: number,
    end: number,
    isRebuild = false,
  ): void {
    if (end - start <= requestHeaderBytes) throw new ProtocolError("write request: too short");
    if (this.#rejected.has(responder, number)) return;
    const command = message.subarray(start + requestHeaderBytes, end);
    const shard = this.#shards.find(requestedShard(message, start));
    if (shard?.machine.descriptor === undefined)
      return this.#reject({ responder, number }, this.#redirect(command));
    const write = { command, shard, responder, number, isRebuild, waits: undefined, count: 1 };
    const decoded = this.#validate(write);
    if ("kind" in decoded) return this.#reject(write, decoded);
    write.count = countOf(decoded);
    if (releasesLocks(decoded)) this.#propose(write);
    else this.#admit(write, decoded);
  }

  #admit(write: PendingWrite, decoded: DecodedWrite): void {
    const bytes = write.command.length;
    const hold = this.#admission.queueOf(bytes).holdOf(write.shard.machine.group, bytes);
    if (hold === undefined) this.#proposeUnlocked(write, decoded);
    else this.#enqueue(write, hold);
  }

  /** Admits a write after a snapshot's pause. It has already been counted against its shard's rate. */
  #readmit(write: PendingWrite, decoded: DecodedWrite): void {
    if (this.#admission.queueOf(write.command.length).hasRoom) this.#proposeUnlocked(write, decoded);
    else this.#enqueue(write, "proposed_writes");
  }

  /** Queues the write, within the configured limit, so that the router need not send it again. */
  #enqueue(write: PendingWrite, hold: Hold): void {
    const endWait = this.#beginWait(write, "queueMs");
    const timeOut = (): void =>
      this.#reject(write, { kind: "too_busy", rejectedBy: hold, detail: holdDetails[hold] });
    const start = (): void => {
      const decoded = endWait();
      if (decoded !== undefined) this.#proposeUnlocked(write, decoded);
    };
    const bytes = write.command.length;
    const queued = { group: write.shard.machine.group, bytes, hold, start, timeOut };
    if (!this.#admission.queueOf(bytes).wait(queued, this.#queueTimeoutMs(write))) timeOut();
  }

  /** @returns a function that ends the wait. It returns undefined if the write has been rejected. */
  #beginWait(write: PendingWrite, kind: keyof Waits): () => DecodedWrite | undefined {
    const waited = this.#timing.wait(kind, write.waits);
    return () => {
      const decoded = this.#revalidate(write);
      if (decoded !== undefined) write.waits = waited();
      return decoded;
    };
  }

  /** Validates a write again, because the state may have changed while it waited. Rejects it if necessary. */
  #revalidate(write: PendingWrite): DecodedWrite | undefined {
    if (this.#rejected.has(write.responder, write.number)) return undefined;
    const { machine } = write.shard;
    const isReady = this.#shards.isOpen(machine) && machine.descriptor !== undefined;
    const decoded = isReady ? this.#validate(write) : this.#redirect(write.command);
    if (!("kind" in decoded)) return decoded;
    this.#reject(write, decoded);
    return undefined;
  }

  /** Proposes the write once no snapshot's pause and no transaction's lock is in its way. */
  #proposeUnlocked(write: PendingWrite, decoded: DecodedWrite): void {
    const { machine } = write.shard;
    const paused = this.#gate.pauses.queueOf(machine.group);
    if (paused !== undefined) {
      const endWait = this.#beginWait(write, "snapshotMs");
      paused.push(() => {
        const revalidated = endWait();
        if (revalidated !== undefined) this.#readmit(write, revalidated);
      });
    } else if (this.#locking.writes.concerns(machine, write.command)) this.#contend(write, decoded);
    else this.#propose(write);
  }

  #contend(write: PendingWrite, decoded: DecodedWrite): void {
    const endWait = this.#beginWait(write, "lockMs");
    const contending: ContendingWrite = {
      command: write.command,
      timeoutMs: this.#queueTimeoutMs(write),
      propose: (hasWaited, done) => {
        if (!hasWaited || endWait() !== undefined) this.#propose(write, done);
        else done?.();
      },
      reject: (result) => this.#reject(write, result),
    };
    this.#locking.writes.enter(write.shard.machine, contending, decoded);
  }

  /** Ends shortly before the caller's deadline, so that it learns that the write was not applied (R24). */
  #queueTimeoutMs({ command, shard }: PendingWrite): number {
    const nowMicros = Math.max(shard.machine.clockMicros, this.#clock.wallMicros());
    return Math.min((commandDeadline(command) - nowMicros) / 1000 - rejectionMarginMs, queueTimeoutMsMax);
  }

  /** Replicas must retain the same records, so changed limits go through the log, ahead of the write. */
  #proposeLimits({ group, idempotency: { limits } }: ShardStateMachine): void {
    const wanted = this.#gate.settings().requestLimits ?? limits;
    const { keepMs, keepPerShard, keysMax = limits.keysMax } = wanted;
    const isSame =
      keepMs === limits.keepMs && keepPerShard === limits.keepPerShard && keysMax === limits.keysMax;
    // The initial limits of a shard, and those that old releases have set, separate neither.
    if (isSame && limits.separatesResults === true && limits.separatesKeys === true) return;
    const command = encodeIdempotencyLimits({
      keepMs,
      keepPerShard,
      separatesResults: true,
      separatesKeys: true,
      keysMax,
    });
    this.#host.propose(group, command, () => {});
  }

  #reject(
    { responder, number, shard }: Pick<PendingWrite, "responder" | "number"> & Partial<PendingWrite>,
    result: WriteResult,
  ): void {
    this.#rejected.add(responder, number);
    responder.respond(number, { clockMicros: shard?.machine.clockMicros ?? 0, result }, appendWriteResponse);
  }

  #redirect(command: Uint8Array): WriteResult {
    if ("kind" in decodeOrReject(command)) return { kind: "no_replica" };
    return this.#shards.redirect(commandVersion(command), commandKeyspace(command), commandKey(command));
  }

  /** Proposes the command's bytes unchanged. */
  #propose(write: PendingWrite, done?: () => void): void {
    const { command, shard } = write;
    const { group } = shard.machine;
    // A step may store a receipt, and the transaction of a client session may overflow into a record.
    if (command[0] === operationTags.step || commandId(command).length > 0 || isClientSessionTxn(command))
      this.#proposeLimits(shard.machine);
    this.#gate.beforeWrite(group, command);
    const queue = this.#admission.queueOf(command.length);
    const proposedAtMs = queue.occupy(command.length);
    const onOutcome = (outcome: ProposeOutcome): void => {
      if (outcome.kind === "applied" && (outcome.result as WriteResponse).result === deferredWrite)
        return this.#host.propose(group, command, onOutcome);
      done?.();
      queue.release(command.length, outcome.kind === "applied" ? proposedAtMs : undefined);
      if (outcome.kind === "applied") this.#respond(write, outcome.result as WriteResponse, outcome.index);
      else this.#reject(write, resultOf(outcome));
    };
    this.#host.propose(group, command, onOutcome);
  }

  /** @param index - of the entry that has applied the write */
  #respond(write: PendingWrite, applied: WriteResponse, index: number): void {
    const { machine, load } = write.shard;
    const { result } = applied;
    let response = applied;
    load.addWrite(write.count, write.command.length, write.responder.address === this.#shards.address);
    load.sample.addWrite(write.command);
    if (result.kind === "locked") {
      this.#locking.stats.conflicts += 1;
      const access = accessOf(decodeWrite(write.command));
      const holder = access && this.#locking.writes.holderAgainst(machine, access);
      response = { ...applied, result: { ...result, holder } };
    }
    const bytes = result.kind === "evaluated" ? result.response.length : 0;
    const timed = this.#timing.annotate(response, machine.group, index, write.waits);
    write.responder.respond(write.number, timed, appendWriteResponse, bytes);
  }

  /** @returns the decoded command if it may be proposed; otherwise its rejection */
  #validate(write: PendingWrite): DecodedWrite | WriteResult {
    const { leadership } = write.shard.machine;
    if (!leadership.isLeader) return notLeader(leadership.leaderNode);
    const decoded = decodeOrReject(write.command);
    return "kind" in decoded ? decoded : (this.#check(write, decoded) ?? decoded);
  }

  #check({ command, shard, isRebuild }: PendingWrite, decoded: DecodedWrite): WriteResult | undefined {
    const { machine } = shard;
    const descriptor = machine.currentDescriptor;
    const key = commandKey(command);
    const version = commandVersion(command);
    const current = machine.mismatch(version, commandKeyspace(command), key);
    // Reject only a version that is certainly stale. A newer one may be from a split that awaits apply.
    if (current !== undefined && version <= descriptor.epoch.version)
      return { kind: "epoch_mismatch", current };
    if (machine.versions.isActive && isUntimed(decoded))
      return { kind: "bad_command", detail: "a transaction over several shards must have a provenance" };
    return (
      this.#checkClusterState(decoded, isRebuild) ??
      this.#checkNodeLimits(decoded, descriptor) ??
      this.#gate.disk.checkWrite(machine, decoded)
    );
  }

  #checkClusterState(decoded: DecodedWrite, isRebuild: boolean): WriteResult | undefined {
    const { routes } = this.#gate;
    if (routes === undefined) return undefined;
    if (isForeignWrite(decoded, routes)) return { kind: "standby" };
    const detail = closureReason(decoded, isRebuild, routes);
    if (detail === undefined) return undefined;
    // The router retries, because the outdated routes may be this node's.
    return { kind: "not_now", detail };
  }

  #checkNodeLimits(decoded: DecodedWrite, descriptor: ShardDescriptor): WriteResult | undefined {
    const closedReason = this.#gate.closedReason(descriptor);
    if (closedReason !== undefined) return { kind: "not_now", detail: closedReason };
    const { maxValueBytes } = this.#gate.settings();
    if (commandValueBytes(decoded) > maxValueBytes)
      return { kind: "bad_command", detail: `value is larger than ${maxValueBytes} bytes` };
    if (commandWindow(decoded.command) > windowMax && !releasesLocks(decoded))
      return {
        kind: "too_busy",
        rejectedBy: "write_window",
        detail: "too many writes were sent after one that is still unacknowledged",
      };
    return undefined;
  }
}

/** Finish, resolve and forget pass all admission limits: the queued writes may be waiting for them (R56). */
function releasesLocks({ step }: DecodedWrite): boolean {
  return step !== undefined && !("part" in step);
}

/** A transaction whose parts get no common commit time would end the shard's history (R75). */
function isUntimed({ step }: DecodedWrite): boolean {
  if (step === undefined) return false;
  const spans = step.kind === "prepare" || (step.kind === "decide" && step.parts.length > 0);
  return spans && step.provenance === undefined;
}

function isClientSessionTxn(command: Uint8Array): boolean {
  return command[0] === operationTags.txn && hasClientIdentity(command);
}

/** @returns the decoded command, or the rejection of a malformed one */
function decodeOrReject(command: Uint8Array): DecodedWrite | WriteResult {
  try {
    return decodeWrite(command);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return { kind: "bad_command", detail: error.message };
  }
}

function resultOf(outcome: Exclude<ProposeOutcome, { kind: "applied" }>): WriteResult {
  if (outcome.kind !== "refused") return { kind: outcome.kind };
  switch (outcome.reason) {
    case "no_replica":
      return { kind: "no_replica" };
    case "stopped":
      return { kind: "not_now", detail: "the node is stopping" };
    case "uncommitted_limit":
      return {
        kind: "too_busy",
        rejectedBy: "uncommitted_log",
        detail: "too many bytes of the shard's log are uncommitted",
      };
    default:
      return notLeader(outcome.leaderNode);
  }
}

/** Each operation of a batch's group counts as a write, so that grouping hides no load from placement. */
function countOf({ command, txn }: DecodedWrite): number {
  return txn?.mode === "independent" && commandId(command).length > 0 ? txn.then.length : 1;
}
