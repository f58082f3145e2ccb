import {
  appendWriteResponse,
  checkCommand,
  commandDeadline,
  commandGrows,
  commandId,
  commandKey,
  commandKeyspace,
  commandStep,
  commandValueBytes,
  commandVersion,
  commandWindow,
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
  separateResultsSince,
  type WriteResponse,
  type WriteResult,
} from "#proto";
import type { GroupHost, ProposeOutcome } from "#raft/host";
import type { Clock } from "#runtime";
import type { Responder } from "#transport";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import type { Locking } from "../locking/locking.ts";
import { WriteAdmission } from "./admission.ts";
import type { SnapshotSettings } from "./cut-handler.ts";
import type { LocalShard, LocalShards } from "./local-shards.ts";
import { notLeader } from "./not-leader.ts";
import { RejectedWrites } from "./rejected-writes.ts";
import type { WritePauses } from "./write-pauses.ts";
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
}

/**
 * Limits a session's sequence numbers after its lowest unacknowledged one. One stalled write keeps all later records
 * alive, so the router must back off before they fill memory or have to be dropped at once (R13).
 */
const windowMax = 2 ** 18;
/** The time allowed for a rejection to reach the router. */
const rejectionMarginMs = 100;
/** The longest timeout of any caller. */
const queueTimeoutMsMax = 60_000;

/** The node state that decides whether writes are accepted. */
export interface WriteGate {
  settings(): ShardSettings;
  /** Returns the reason why this node must not propose in `shard` now, if any (R25, R35). */
  closedReason(shard: ShardDescriptor): string | undefined;
  /** The version that all nodes support (R11). */
  clusterVersion(): number;
  /** May propose commands that must precede the write in the log (R26). */
  beforeWrite(group: GroupId): void;
  readonly pauses: Pick<WritePauses, "queueOf">;
}

/** Validates, admits and proposes routers' writes on the leader (R12). `apply/write.ts` applies them once committed. */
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
    this.#admission = new WriteAdmission(clock);
    this.#timing = new WriteTiming(clock, () => gate.clusterVersion());
    this.#host = host;
    this.#shards = shards;
    this.#gate = gate;
  }

  /** @throws ProtocolError if the request does not decode; no response is sent */
  handle(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    if (end - start <= requestHeaderBytes) throw new ProtocolError("write request: too short");
    if (this.#rejected.has(responder, number)) return;
    const group = requestedShard(message, start);
    const command = message.subarray(start + requestHeaderBytes, end);
    const shard = this.#shards.find(group);
    const descriptor = shard?.machine.descriptor;
    if (shard === undefined || descriptor === undefined) {
      this.#reject(undefined, responder, number, this.#redirect(command));
      return;
    }
    const result = this.#validate(command, shard, descriptor);
    if (result !== undefined) this.#reject(shard, responder, number, result);
    else if (releasesLocks(command)) this.#propose(group, command, shard, responder, number);
    else this.#admit(group, command, shard, responder, number);
  }

  #admit(
    group: GroupId,
    command: Uint8Array,
    shard: LocalShard,
    responder: Responder,
    number: number,
    waits?: Waits,
  ): void {
    if (this.#admission.laneOf(command.length).isOpen(this.#gate.settings().maxInflightBytes))
      this.#proposeUnlocked(group, command, shard, responder, number, waits);
    else this.#enqueue(group, command, shard, responder, number, waits);
  }

  /** Queues the write, within the configured limit, so that the router need not send it again. */
  #enqueue(
    group: GroupId,
    command: Uint8Array,
    shard: LocalShard,
    responder: Responder,
    number: number,
    waits: Waits | undefined,
  ): void {
    const waited = this.#timing.wait("queueMs", waits);
    const timeOut = (): void =>
      this.#reject(shard, responder, number, {
        kind: "too_busy",
        detail: "too many bytes of writes are in flight on this node",
      });
    const enter = (): void => {
      if (this.#isStillValid(command, shard, responder, number))
        this.#proposeUnlocked(group, command, shard, responder, number, waited());
    };
    const queued = { bytes: command.length, enter, timeOut };
    const lane = this.#admission.laneOf(command.length);
    if (!lane.wait(queued, this.#gate.settings().maxInflightBytes, this.#queueTimeoutMs(command, shard)))
      timeOut();
  }

  /** Validates a write again, because the state may have changed while it waited. Rejects it if necessary. */
  #isStillValid(command: Uint8Array, shard: LocalShard, responder: Responder, number: number): boolean {
    if (this.#rejected.has(responder, number)) return false;
    const descriptor = this.#shards.isOpen(shard.machine) ? shard.machine.descriptor : undefined;
    const result =
      descriptor === undefined ? this.#redirect(command) : this.#validate(command, shard, descriptor);
    if (result !== undefined) this.#reject(shard, responder, number, result);
    return result === undefined;
  }

  /** Proposes the write once no snapshot's pause and no transaction's lock is in its way. */
  #proposeUnlocked(
    group: GroupId,
    command: Uint8Array,
    shard: LocalShard,
    responder: Responder,
    number: number,
    waits: Waits | undefined,
  ): void {
    const paused = this.#gate.pauses.queueOf(group);
    if (paused !== undefined) {
      const waited = this.#timing.wait("snapshotMs", waits);
      paused.push(() => {
        if (this.#isStillValid(command, shard, responder, number))
          this.#admit(group, command, shard, responder, number, waited());
      });
    } else if (this.#locking.writes.concerns(shard.machine, command))
      this.#contend(command, shard, responder, number, waits);
    else this.#propose(group, command, shard, responder, number, waits);
  }

  #contend(
    command: Uint8Array,
    shard: LocalShard,
    responder: Responder,
    number: number,
    waits: Waits | undefined,
  ): void {
    const { machine } = shard;
    const waited = this.#timing.wait("lockMs", waits);
    this.#locking.writes.enter(machine, {
      command,
      timeoutMs: this.#queueTimeoutMs(command, shard),
      propose: (hasWaited, done) => {
        if (hasWaited && !this.#isStillValid(command, shard, responder, number)) done?.();
        else
          this.#propose(machine.group, command, shard, responder, number, hasWaited ? waited() : waits, done);
      },
      reject: (result) => this.#reject(shard, responder, number, result),
    });
  }

  /** Ends shortly before the caller's deadline, so that the caller learns that the write was not applied (R24). */
  #queueTimeoutMs(command: Uint8Array, { machine }: LocalShard): number {
    const nowMicros = Math.max(machine.clockMicros, this.#clock.wallMicros());
    return Math.min((commandDeadline(command) - nowMicros) / 1000 - rejectionMarginMs, queueTimeoutMsMax);
  }

  /**
   * Replicas must retain the same records, so changed limits go through the log, ahead of the write that needs them.
   */
  #proposeLimits(group: GroupId, { machine }: LocalShard): void {
    const { limits } = machine.idempotency;
    const { keepMs, keepPerShard } = this.#gate.settings().requestLimits ?? limits;
    const separatesResults = this.#gate.clusterVersion() >= separateResultsSince;
    const isSame = keepMs === limits.keepMs && keepPerShard === limits.keepPerShard;
    if (isSame && (limits.separatesResults === true || !separatesResults)) return;
    this.#host.propose(group, encodeIdempotencyLimits({ keepMs, keepPerShard, separatesResults }), () => {});
  }

  #reject(shard: LocalShard | undefined, responder: Responder, number: number, result: WriteResult): void {
    this.#rejected.add(responder, number);
    responder.respond(number, { clockMicros: shard?.machine.clockMicros ?? 0, result }, appendWriteResponse);
  }

  /** Names the shard that now holds the key. A merge target is on the same nodes as its source. */
  #redirect(command: Uint8Array): WriteResult {
    const version = malformedReason(command) === undefined ? commandVersion(command) : undefined;
    if (version === undefined) return { kind: "no_replica" };
    const [keyspace, key] = [commandKeyspace(command), commandKey(command)];
    const holder = this.#shards.newHolderOf({ version, keyspace, key });
    return holder === undefined ? { kind: "no_replica" } : { kind: "epoch_mismatch", current: [holder] };
  }

  /** Proposes the command's bytes unchanged. */
  #propose(
    group: GroupId,
    command: Uint8Array,
    shard: LocalShard,
    responder: Responder,
    number: number,
    waits?: Waits,
    done?: () => void,
  ): void {
    // A step may store a receipt, and the transaction of a client session may overflow into a record.
    if (command[0] === operationTags.step || commandId(command).length > 0 || isSessionTxn(command))
      this.#proposeLimits(group, shard);
    this.#gate.beforeWrite(group);
    const lane = this.#admission.laneOf(command.length);
    const enteredAtMs = lane.enter(command.length);
    this.#host.propose(group, command, (outcome) => {
      done?.();
      lane.leave(command.length, enteredAtMs);
      if (outcome.kind === "applied") {
        shard.load.addWrite();
        let response = outcome.result as WriteResponse;
        if (response.result.kind === "locked") {
          this.#locking.stats.conflicts += 1;
          const holder = this.#locking.writes.holderAgainst(shard.machine, command);
          response = { ...response, result: { ...response.result, holder } };
        }
        const bytes = response.result.kind === "evaluated" ? response.result.response.length : 0;
        const timed = this.#timing.annotate(response, group, outcome.index, waits);
        responder.respond(number, timed, appendWriteResponse, bytes);
      } else this.#reject(shard, responder, number, resultOf(outcome));
    });
  }

  #validate(command: Uint8Array, shard: LocalShard, descriptor: ShardDescriptor): WriteResult | undefined {
    const { machine } = shard;
    if (!machine.leadership.isLeader) return notLeader(machine.leadership.leaderNode);
    const malformed = malformedReason(command);
    if (malformed !== undefined) return { kind: "bad_command", detail: malformed };
    const key = commandKey(command);
    shard.load.sample.add(key);
    const version = commandVersion(command);
    const current = machine.mismatch(version, commandKeyspace(command), key);
    // Reject only a version that is certainly stale. A newer one may be a split that is logged but not yet applied.
    if (current !== undefined && version <= descriptor.epoch.version)
      return { kind: "epoch_mismatch", current };
    const tooNew = machine.checkClusterVersion(command, this.#gate.clusterVersion());
    if (tooNew !== undefined) return { kind: "not_now", detail: tooNew };
    return this.#checkNodeLimits(command, descriptor) ?? this.#checkDiskSpace(command, machine);
  }

  /** Rejects a write that needs space on a full disk (R36). An idempotent replay needs none. */
  #checkDiskSpace(command: Uint8Array, machine: ShardStateMachine): WriteResult | undefined {
    const space = this.#host.spaceStatus(machine.group);
    if (space === "enough" || !commandGrows(command) || machine.hasIdempotencyRecord(command))
      return undefined;
    return space === "none"
      ? { kind: "storage_full" }
      : {
          kind: "not_now",
          detail: "this node's disk is nearly full; leadership is moving to another replica",
        };
  }

  #checkNodeLimits(command: Uint8Array, descriptor: ShardDescriptor): WriteResult | undefined {
    const closedReason = this.#gate.closedReason(descriptor);
    if (closedReason !== undefined) return { kind: "not_now", detail: closedReason };
    const { maxValueBytes } = this.#gate.settings();
    if (commandValueBytes(command) > maxValueBytes)
      return { kind: "bad_command", detail: `value is larger than ${maxValueBytes} bytes` };
    if (commandWindow(command) > windowMax && !releasesLocks(command))
      return { kind: "too_busy", detail: "too many writes were sent after one that is still unacknowledged" };
    return undefined;
  }
}

/** Finish, resolve and forget pass all admission limits: the writes that fill the queues may be waiting for them (R56). */
function releasesLocks(command: Uint8Array): boolean {
  return command[0] === operationTags.step && !("part" in commandStep(command));
}

function isSessionTxn(command: Uint8Array): boolean {
  return command[0] === operationTags.txn && hasClientIdentity(command);
}

/** Returns the reason why the command is malformed, if it is. */
function malformedReason(command: Uint8Array): string | undefined {
  try {
    checkCommand(command);
    return undefined;
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return error.message;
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
      return { kind: "too_busy", detail: "too many bytes of the shard's log are uncommitted" };
    default:
      return notLeader(outcome.leaderNode);
  }
}
