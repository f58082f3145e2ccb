import {
  appendWriteResponse,
  checkCommand,
  commandDeadline,
  commandGrows,
  commandId,
  commandKey,
  commandKeyspace,
  commandValueBytes,
  commandVersion,
  commandWindow,
  encodeRequestLimits,
  type GroupId,
  type KeepHistory,
  ProtocolError,
  type RequestLimits,
  requestedShard,
  requestHeadBytes,
  type ShardDescriptor,
  type WriteResponse,
  type WriteResult,
} from "#proto";
import type { GroupHost, ProposeOutcome } from "#raft/host";
import type { Clock } from "#runtime";
import type { Asker } from "#transport";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import { WriteRoom } from "./admission.ts";
import type { LocalShard, LocalShards } from "./local-shards.ts";
import { RefusedWrites } from "./rejected-writes.ts";

/** Live settings of the configuration that concern the service. */
export interface ShardSettings {
  readonly maxValueBytes: number;
  /** Bytes of writes proposed on this node and not yet decided. */
  readonly maxInflightBytes: number;
  /** How long, and how much, shards keep of their changes for who follows them. */
  readonly watch: KeepHistory;
  /** Undefined until the node has heard: shards keep to what stands in their logs. */
  readonly requestLimits?: RequestLimits | undefined;
}

/**
 * Attempts of one session that a shard may have to remember: what one call that stands may hold up. A router is
 * told to wait before that fills memory, or is cleared in one go (R13).
 */
const windowMax = 2 ** 18;
/** A refusal needs so long to reach the router, ms. */
const lastWordMs = 100;
/** No caller's timeout is longer. */
const patienceMsMax = 60_000;

/** What of the node decides whether it takes writes now. */
export interface WriteGate {
  settings(): ShardSettings;
  /** Why this node proposes nothing in `shard` now (R25, R35); undefined: it does. */
  closedBecause(shard: ShardDescriptor): string | undefined;
  /** What all nodes of the cluster know (R11). */
  clusterVersion(): number;
  /** May propose commands that must precede the write in the log (R26). */
  beforeWrite(group: GroupId): void;
}

/** The leader's door for routers' writes: all that can be refused is refused here, before the log (R12). */
export class WriteDoor {
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #gate: WriteGate;
  readonly #clock: Clock;
  readonly #room: WriteRoom;
  readonly #refused: RefusedWrites = new RefusedWrites();

  constructor(host: GroupHost, shards: LocalShards, gate: WriteGate, clock: Clock) {
    this.#clock = clock;
    this.#room = new WriteRoom(clock);
    this.#host = host;
    this.#shards = shards;
    this.#gate = gate;
  }

  /** @throws ProtocolError when the request itself cannot be read: there is nobody to answer then */
  handle(asker: Asker, number: number, message: Uint8Array, start: number, end: number): void {
    if (end - start <= requestHeadBytes) throw new ProtocolError("write request: too short");
    if (this.#refused.has(asker, number)) return;
    const group = requestedShard(message, start);
    const command = message.subarray(start + requestHeadBytes, end);
    const shard = this.#shards.find(group);
    const descriptor = shard?.machine.descriptor;
    if (shard === undefined || descriptor === undefined) {
      this.#refuse(undefined, asker, number, this.#elsewhere(command));
      return;
    }
    const result = this.#refusal(command, shard, descriptor);
    if (result !== undefined) this.#refuse(shard, asker, number, result);
    else if (this.#room.laneOf(command.length).isOpen(this.#gate.settings().maxInflightBytes))
      this.#propose(group, command, shard, asker, number);
    else this.#wait(group, command, shard, asker, number);
  }

  /** What has come over the network need not come again: it waits here, within the operator's limit. */
  #wait(group: GroupId, command: Uint8Array, shard: LocalShard, asker: Asker, number: number): void {
    const giveUp = (): void =>
      this.#refuse(shard, asker, number, {
        kind: "too_busy",
        detail: "too many bytes of writes are in flight on this node",
      });
    const enter = (): void => {
      if (this.#refused.has(asker, number)) return;
      // Much may have changed meanwhile.
      const descriptor = shard.machine.descriptor;
      const result =
        descriptor === undefined
          ? ({ kind: "no_replica" } as const)
          : this.#refusal(command, shard, descriptor);
      if (result === undefined) this.#propose(group, command, shard, asker, number);
      else this.#refuse(shard, asker, number, result);
    };
    const waiting = { bytes: command.length, enter, giveUp };
    const lane = this.#room.laneOf(command.length);
    if (!lane.wait(waiting, this.#gate.settings().maxInflightBytes, this.#patienceMs(command, shard)))
      giveUp();
  }

  /** Until shortly before its caller gives up, who then hears for certain that it was not applied (R24). */
  #patienceMs(command: Uint8Array, { machine }: LocalShard): number {
    const nowMicros = Math.max(machine.clockMicros, this.#clock.wallMicros());
    return Math.min((commandDeadline(command) - nowMicros) / 1000 - lastWordMs, patienceMsMax);
  }

  /** Replicas must remember alike, so a changed setting reaches them through the log, just before it counts. */
  #tellLimits(group: GroupId, { machine }: LocalShard): void {
    const { limits } = machine.requests;
    const { keepMs, keepPerShard } = this.#gate.settings().requestLimits ?? limits;
    if (keepMs === limits.keepMs && keepPerShard === limits.keepPerShard) return;
    this.#host.propose(group, encodeRequestLimits({ keepMs, keepPerShard }), () => {});
  }

  #refuse(shard: LocalShard | undefined, asker: Asker, number: number, result: WriteResult): void {
    this.#refused.add(asker, number);
    asker.answer(number, { clockMicros: shard?.machine.clockMicros ?? 0, result }, appendWriteResponse);
  }

  /** A shard that went into its neighbour has that one in its place, on the same nodes. */
  #elsewhere(command: Uint8Array): WriteResult {
    const version = brokenBecause(command) === undefined ? commandVersion(command) : undefined;
    if (version === undefined) return { kind: "no_replica" };
    const [keyspace, key] = [commandKeyspace(command), commandKey(command)];
    const holder = this.#shards.newHolderOf({ version, keyspace, key });
    return holder === undefined ? { kind: "no_replica" } : { kind: "epoch_mismatch", current: [holder] };
  }

  /** The command goes into the log as it came. */
  #propose(group: GroupId, command: Uint8Array, shard: LocalShard, asker: Asker, number: number): void {
    if (commandId(command).length > 0) this.#tellLimits(group, shard);
    this.#gate.beforeWrite(group);
    const lane = this.#room.laneOf(command.length);
    const enteredAtMs = lane.enter(command.length);
    this.#host.propose(group, command, (outcome) => {
      lane.leave(command.length, enteredAtMs);
      if (outcome.kind === "applied") {
        shard.load.addWrite();
        const answer = outcome.result as WriteResponse;
        const bytes = answer.result.kind === "ran" ? answer.result.answer.length : 0;
        asker.answer(number, answer, appendWriteResponse, bytes);
      } else this.#refuse(shard, asker, number, answerTo(outcome));
    });
  }

  #refusal(command: Uint8Array, shard: LocalShard, descriptor: ShardDescriptor): WriteResult | undefined {
    const { machine } = shard;
    if (!machine.leadership.isLeader) return notLeader(machine.leadership.leaderNode);
    const broken = brokenBecause(command);
    if (broken !== undefined) return { kind: "bad_command", detail: broken };
    const key = commandKey(command);
    shard.load.sample.note(key);
    const version = commandVersion(command);
    const current = machine.mismatch(version, commandKeyspace(command), key);
    // Only what is surely out of date: a version above ours may be that of a split which stands in the log,
    // unapplied; apply decides.
    if (current !== undefined && version <= descriptor.epoch.version)
      return { kind: "epoch_mismatch", current };
    const tooNew = machine.tooNewBecause(command, this.#gate.clusterVersion());
    if (tooNew !== undefined) return { kind: "not_now", detail: tooNew };
    return this.#refusedByNode(command, descriptor) ?? this.#refusedForRoom(command, machine);
  }

  /** R36. What was done before is answered from what is there. */
  #refusedForRoom(command: Uint8Array, machine: ShardStateMachine): WriteResult | undefined {
    const room = this.#host.roomToGrow(machine.group);
    if (room === "enough" || !commandGrows(command) || machine.hasDone(command)) return undefined;
    return room === "none"
      ? { kind: "storage_full" }
      : { kind: "not_now", detail: "this node's disk is nearly full; leadership is moving to another replica" };
  }

  #refusedByNode(command: Uint8Array, descriptor: ShardDescriptor): WriteResult | undefined {
    const closedBecause = this.#gate.closedBecause(descriptor);
    if (closedBecause !== undefined) return { kind: "not_now", detail: closedBecause };
    const { maxValueBytes } = this.#gate.settings();
    if (commandValueBytes(command) > maxValueBytes)
      return { kind: "bad_command", detail: `value is larger than ${maxValueBytes} bytes` };
    if (commandWindow(command) > windowMax)
      return { kind: "too_busy", detail: "too many writes were sent after one that is still unacknowledged" };
    return undefined;
  }
}

/** Why apply must not meet this command; undefined when it may. */
function brokenBecause(command: Uint8Array): string | undefined {
  try {
    checkCommand(command);
    return undefined;
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return error.message;
  }
}

function answerTo(outcome: Exclude<ProposeOutcome, { kind: "applied" }>): WriteResult {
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

function notLeader(leader: number | undefined): WriteResult {
  return leader === undefined ? { kind: "not_leader" } : { kind: "not_leader", leader };
}
