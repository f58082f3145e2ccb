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

/** For a read point; who asks has a time limit of its own. */
const readTimeoutMs = 2_000;
/** Of an answer, whatever is asked for. */
const answerBytesMax = 2 ** 20;
/** Of questions that wait on this node, and of what each costs beside its keys. */
const waitingBytesMax = 32 * 2 ** 20;
const waiterBytes = 500;

/** What of the node decides how it answers. */
export interface ChangesGate {
  readonly clock: Clock;
  /** How long changes are kept. */
  keeping(): KeepHistory;
  /** R25: it cannot say then how old a change is. */
  clockBad(): boolean;
}

interface Question extends Waiter {
  readonly request: ChangesRequest;
  readonly asker: Asker;
  readonly number: number;
  /** Behind this it goes on; undefined: behind all there is at its first look. */
  after: Position | undefined;
}

/**
 * Answers routers that follow keys, out of what is applied here: any replica will do. Only where the shard is to begin
 * keeping its changes, or to go on with it, must its leader be asked: that is an entry (docs/adr/0010).
 */
export class ChangesDoor {
  readonly #host: GroupHost;
  readonly #shards: LocalShards;
  readonly #orders: OrderDoor;
  readonly #gate: ChangesGate;
  readonly #waiting: Waiting<Question>;
  readonly #leftovers: Leftovers;
  /** Shards whose questions are looked at once the turn is over. */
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

  /** @throws ProtocolError when the request cannot be read: there is nobody to answer then */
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

  /** Something has happened to a shard in this turn: its rows are not there before the end of it. */
  hasNews(group: GroupId): void {
    if (!this.#waiting.has(group) || this.#due.has(group)) return;
    this.#due.add(group);
    this.#gate.clock.soon(() => {
      this.#due.delete(group);
      if (this.#closed) return;
      for (const question of this.#waiting.take(group)) this.#look(question);
    });
  }

  /** Sees to it that the shard keeps its changes for long enough, and that its clock is as wanted. */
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

  /** Answers it, or has it wait (on). */
  #look(question: Question): void {
    const { request, endMs } = question;
    const kept = this.#kept(question);
    if ("kind" in kept) return answer(question, kept);
    const { shard } = kept;
    // Each time: what it waited for may have been a split, whose revision another replica has told before.
    const place = placeOf(kept, request, question.after ?? { revision: shard.clockMicros });
    if (typeof place !== "number") return answer(question, place);
    const { clock } = this.#gate;
    const reading = readOn(kept, request, place, clock.wallMicros());
    if ("kind" in reading) return answer(question, reading);
    const { changes, upTo, more, isLast } = reading;
    question.after = { revision: upTo };
    // Whoever takes a frozen shard over goes on where all of it has been told.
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

  /** The shard as it is applied here, if it can tell anything. */
  #kept(question: Question): Kept<ShardStateMachine> | ChangesResult {
    const shard = this.#shards.get(question.group);
    if (shard === undefined) return this.#elsewhere(question);
    const { machine, descriptor } = shard;
    const { terms } = machine.history;
    // A snapshot that is being put in place has cleared some rows (R4).
    if (this.#host.view(question.group)?.installing !== false) return notNow("this replica is installing a snapshot");
    if (terms === undefined || terms.untilMicros < machine.clockMicros) return onlyLeader(shard);
    return { shard: machine, descriptor, terms };
  }

  /** A shard that went into its neighbour has that one in its place, on the same nodes. */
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

/** With keys of its own: a view would keep the whole message that it came in. */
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
