import {
  type ByteWriter,
  type ChangesRequest,
  type ChangesResult,
  decodeChangesRequest,
  encodeChangesResult,
  type GroupId,
  type KeepHistory,
  type NodeId,
  type Position,
} from "#proto";
import type { GroupHost, ReadOutcome } from "#raft/host";
import type { Clock } from "#runtime";
import type { Asker } from "#transport";
import type { ShardStateMachine } from "../apply/state-machine.ts";
import { type Waiter, Waiting } from "../changes/long-polls.ts";
import { type Kept, placeOf, type Reading, readOn } from "../changes/reader.ts";
import { isKeepingDue, waitMsMax } from "../history/retention.ts";
import { Leftovers } from "./history-cleaner.ts";
import type { LocalShards, ReadyShard } from "./local-shards.ts";
import { floorOrder, keepOrder, type OrderDoor } from "./proposer.ts";

/** The timeout of ReadIndex. The caller has its own deadline. */
const readTimeoutMs = 2_000;
/** Caps the size of a response, whatever the request allows. */
const answerBytesMax = 2 ** 20;
/** Limits the memory of all long polls on this node. Each counts `waiterBytes` plus its keys. */
const waitingBytesMax = 32 * 2 ** 20;
const waiterBytes = 500;

/** The node state that the handler depends on. */
export interface ChangesGate {
  readonly clock: Clock;
  /** The configured retention. */
  keeping(): KeepHistory;
  /** A node with a skewed clock cannot judge the age of a change (R25). */
  clockBad(): boolean;
}

interface Question extends Waiter {
  readonly request: ChangesRequest;
  readonly asker: Asker;
  readonly number: number;
  /** The position to continue after; undefined for the shard's clock at the first check. */
  after: Position | undefined;
}

/**
 * Serves the long polls of watchers from the applied state of any replica. Only starting or extending retention needs
 * the leader, because that takes a log entry (ADR 10).
 */
export class ChangesDoor {
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #orders: OrderDoor;
  readonly #gate: ChangesGate;
  readonly #waiting: Waiting<Question>;
  readonly #leftovers: Leftovers;
  /** The shards whose polls are checked after this turn. */
  readonly #due: Set<GroupId> = new Set();
  #closed = false;

  constructor(host: GroupHost, shards: LocalShards, orders: OrderDoor, gate: ChangesGate) {
    this.#host = host;
    this.#shards = shards;
    this.#orders = orders;
    this.#gate = gate;
    this.#waiting = new Waiting(gate.clock, (question) => this.#look(question));
    this.#leftovers = new Leftovers(shards, gate.clock, (group) =>
      orders.carryOut(group, floorOrder, () => {}),
    );
  }

  close(): void {
    this.#closed = true;
    this.#waiting.close();
    this.#leftovers.close();
  }

  /** @throws ProtocolError if the request does not decode; no response is sent */
  handle(asker: Asker, number: number, message: Uint8Array, start: number, end: number): void {
    const request = owned(decodeChangesRequest(message.subarray(start, end)));
    const waitMs = Math.min(request.waitMs, waitMsMax);
    const question = {
      ...{ request, asker, number, after: request.after },
      group: request.shard,
      endMs: this.#gate.clock.nowMs() + waitMs,
      bytes: waiterBytes + request.start.length + request.end.length,
    };
    if (request.after !== undefined) this.#prepare(question);
    else
      this.#host.read(request.shard, { lease: false, timeoutMs: readTimeoutMs }, (outcome) => {
        if (outcome.kind === "ready") this.#prepare(question);
        else answer(question, this.#unread(question, outcome));
      });
  }

  /** Schedules a check of a shard's polls. The rows of the current turn are not readable until it ends. */
  hasNews(group: GroupId): void {
    if (!this.#waiting.has(group) || this.#due.has(group)) return;
    this.#due.add(group);
    this.#gate.clock.soon(() => {
      this.#due.delete(group);
      if (this.#closed) return;
      for (const question of this.#waiting.take(group)) this.#look(question);
    });
  }

  /** Extends retention if that is due, or advances the shard's clock if the request asks for it. */
  #prepare(question: Question): void {
    const { clock, keeping, clockBad } = this.#gate;
    const { request, group } = question;
    const shard = this.#shards.get(group);
    if (shard === undefined) return answer(question, this.#elsewhere(question));
    if (clockBad()) return answer(question, notNow("this node's clock is skewed"));
    const { machine } = shard;
    const wanted = keeping();
    const isDue = isKeepingDue(machine.history.terms, wanted, clock.wallMicros());
    if (!isDue && !request.floor) return this.#look(question);
    if (!machine.leadership.isLeader) return answer(question, onlyLeader(shard));
    this.#orders.carryOut(group, isDue ? keepOrder(wanted) : floorOrder, (outcome) => {
      if (typeof outcome === "number") this.#look(question);
      else answer(question, notNow(outcome.kind === "refused" ? outcome.reason : "leadership was lost"));
    });
  }

  /** Responds to the poll or leaves it waiting. */
  #look(question: Question): void {
    const { request, endMs } = question;
    const kept = this.#kept(question);
    if ("kind" in kept) return answer(question, kept);
    const { shard } = kept;
    // Checked each time: the poll may have waited for a split whose revision another replica had already returned.
    const place = placeOf(kept, request, question.after ?? { revision: shard.clockMicros });
    if (typeof place !== "number") return answer(question, place);
    const { clock } = this.#gate;
    const reading = readOn(kept, request, place, clock.wallMicros());
    if ("kind" in reading) return answer(question, reading);
    const { changes, upTo, more, isLast } = reading;
    question.after = { revision: upTo };
    // A merge target continues from the end of the source's history, so a frozen shard reports that position.
    const isEnd = isLast || (shard.frozen !== undefined && upTo > place);
    const isAtOnce = request.after === undefined || request.floor;
    if (changes.length > 0 || more || isEnd || isAtOnce) return tell(question, kept, reading);
    if (clock.nowMs() < endMs) return this.#wait(question);
    const { isLeader, leaderNode } = shard.leadership;
    if (isLeader || leaderNode !== undefined) tell(question, kept, reading);
    else answer(question, notNow("this replica has no leader and may be stale"));
  }

  #wait(question: Question): void {
    if (this.#waiting.bytes + question.bytes <= waitingBytesMax) this.#waiting.add(question);
    else answer(question, notNow("too many watchers on this node"));
  }

  /** Returns the shard's applied state, or a rejection if it cannot serve changes. */
  #kept(question: Question): Kept<ShardStateMachine> | ChangesResult {
    const shard = this.#shards.get(question.group);
    if (shard === undefined) return this.#elsewhere(question);
    const { machine, descriptor } = shard;
    const { terms } = machine.history;
    // A snapshot install has already deleted some rows (R4).
    if (this.#host.view(question.group)?.installing !== false) return notNow("this replica is installing a snapshot");
    if (terms === undefined || terms.untilMicros < machine.clockMicros) return onlyLeader(shard);
    return { shard: machine, descriptor, terms };
  }

  /** Names the shard that now holds the keys. A merge target is on the same nodes as its source. */
  #elsewhere({ request }: Question): ChangesResult {
    const { version, keyspace, start: key } = request;
    const holder = this.#shards.newHolderOf({ version, keyspace, key });
    return holder === undefined ? { kind: "no_replica" } : { kind: "epoch_mismatch", current: [holder] };
  }

  #unread(question: Question, refused: Extract<ReadOutcome, { kind: "refused" }>): ChangesResult {
    if (refused.reason === "no_replica") return this.#elsewhere(question);
    return notNow("could not obtain a read index", refused.leaderNode);
  }
}

function notNow(detail: string, leader?: NodeId): ChangesResult {
  return leader === undefined ? { kind: "not_now", detail } : { kind: "not_now", detail, leader };
}

function onlyLeader({ machine }: ReadyShard): ChangesResult {
  return notNow("only the shard's leader can start or extend its change log", machine.leadership.leaderNode);
}

/** Copies the keys, because views would retain the whole message. */
function owned(request: ChangesRequest): ChangesRequest {
  const { start, end, maxBytes } = request;
  return { ...request, start: start.slice(), end: end.slice(), maxBytes: Math.min(maxBytes, answerBytesMax) };
}

function tell(
  question: Question,
  { descriptor }: Kept<ShardStateMachine>,
  { changes, upTo, more }: Reading,
): void {
  const shard = descriptor.epoch.version === question.request.version ? {} : { shard: descriptor };
  answer(question, { kind: "changes", changes, upTo, more, ...shard });
}

function answer({ asker, number }: Question, result: ChangesResult): void {
  const bytes = encodeChangesResult(result);
  asker.answer(number, bytes, appendBytes, bytes.length);
}

function appendBytes(to: ByteWriter, bytes: Uint8Array): void {
  to.bytes(bytes);
}
