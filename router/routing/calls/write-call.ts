import {
  appendWriteRequest,
  type ByteWriter,
  type Code,
  decodeProgramAnswer,
  type KvOperation,
  kvMethods,
  type NodeId,
  type Outcome,
  type Program,
  type ProgramAnswer,
  readWriteResponse,
  type WriteResponse,
} from "#proto";
import type { RpcFailure } from "#transport";
import { failureOf, type ProgramOutcome } from "../outcome.ts";
import { encodedIn, type KeyspaceRoutes, type RouteEntry } from "../routes/route-map.ts";
import { txnRejection } from "../txn.ts";
import { Attempt, Call, type Context } from "./call.ts";
import type { Session } from "./session.ts";

/** Silence after which the very same command is sent to the believed leader again, doubled each time, ms. */
const resendMs = 1_000;
/** A leader that has too much to do is left alone for about so long, ms. */
const busyPauseMs = 250;
/** Of the time left: who has little of it looks most often whether the way is free, and so gets in before the others. */
const fullPauseShare = 1 / 40;
const fullPauseMsMin = 5;
/** With less than this left nothing new is tried: cut short, it would turn a certain "no" into "unknown", ms. */
const lastAttemptMs = 50;
/** Shards keep the record of an unanswered attempt at least this long past its deadline (R23). */
const recordKeptMicros = 600_000_000;

/**
 * One write. All its attempts carry one sequence number of one session, that of the shard it was first sent
 * to, so that it is applied at most once (R23); its outcome is never better known than its worst attempt (R24).
 *
 * Attempts that may be alive all carry one deadline. It is renewed only when a shard has refused it: that
 * shard's clock is past it, so the older attempts stay refused for ever. Two live deadlines would let the
 * record of the earlier one be dropped while an attempt with the later one is still on its way.
 */
export class WriteCall extends Call {
  readonly method: number = kvMethods.write;
  readonly #program: Program;
  /** The transaction in its log encoding. */
  readonly #operation: KvOperation;
  readonly #done: (outcome: ProgramOutcome) => void;
  /** Undefined until something is sent. */
  #session: Session | undefined;
  #sequence = 0;
  #deadlineMicros = 0;
  #lastCode: Code = "unavailable";

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    key: Uint8Array,
    program: Program,
    operation: KvOperation,
    timeoutMs: number,
    bytes: number,
    done: (outcome: ProgramOutcome) => void,
  ) {
    super(context, keyspace, encodedIn(keyspace, key), timeoutMs, bytes);
    this.#program = program;
    this.#operation = operation;
    this.#done = done;
  }

  override expire(detail: string): void {
    const because = this.hindrance === "" ? detail : `${detail}: ${this.hindrance}`;
    if (this.#outcome === "unknown") this.#fail("timeout", because);
    else this.#fail(this.#lastCode, because);
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    const session = this.#session;
    if (session === undefined) return;
    appendWriteRequest(to, attempt.shard, {
      attempt: {
        session: session.id,
        sequence: this.#sequence,
        lowestUnanswered: session.lowestUnanswered,
        deadlineMicros: attempt.deadlineMicros,
      },
      version: attempt.version,
      keyspace: this.keyspace.descriptor.id,
      key: this.key,
      operation: this.#operation,
    });
  }

  protected override decide(route: RouteEntry, nowMs: number): void {
    const { peers, resends } = this.context;
    const { leader } = route;
    if (this.attempts > 0 && this.deadlineMs - nowMs < lastAttemptMs && this.#outcome === "not_applied") {
      this.wakeAt(this.deadlineMs);
      return;
    }
    const door = leader === undefined ? undefined : peers.wayTo(leader);
    if (leader === undefined || door === undefined) {
      this.#scout(route, nowMs);
      return;
    }
    const latest = this.latestTo(door, route, leader);
    const patienceMs = this.patienceMs;
    if (latest === undefined) {
      this.wakeAt(nowMs + patienceMs);
      this.#send(route, door, nowMs, leader);
      return;
    }
    const ageMs = nowMs - latest.sentAtMs;
    if (ageMs < patienceMs) {
      this.wakeAt(latest.sentAtMs + patienceMs);
      return;
    }
    peers.silent(door, latest.sentAtMs);
    // The request, or its answer, may have been lost.
    if (ageMs >= resendMs * 2 ** (this.#openTo(door) - 1) && resends.take())
      this.#send(route, door, nowMs, leader);
    // A leader that is heard is slow, not gone: another replica could only say so, at the price of a write (R42).
    if (peers.isSuspect(door)) this.#scout(route, nowMs);
    else this.wakeAt(nowMs + patienceMs);
  }

  #openTo(node: NodeId): number {
    let count = 0;
    for (let open = this.latest; open !== undefined; open = open.older) if (open.node === node) count += 1;
    return count;
  }

  /**
   * Tries a replica that may lead by now. Over all calls to the shard only one does so at a time, with
   * growing pauses: what it finds out wakes the others.
   */
  #scout(route: RouteEntry, nowMs: number): void {
    const calls = this.siblings;
    if (calls === undefined) return;
    this.hindrance ||= "the shard's leader is unknown or not responding";
    const node = nowMs >= calls.nextScoutMs ? this.#scoutTarget(route, calls.rotation, nowMs) : undefined;
    if (node !== undefined) calls.scouted(nowMs);
    this.wakeAt(Math.max(calls.nextScoutMs, nowMs + 10));
    if (node === undefined) return;
    this.context.stats.scouts++;
    this.#send(route, node, nowMs);
  }

  #scoutTarget(route: RouteEntry, rotation: number, nowMs: number): NodeId | undefined {
    const { peers, self } = this.context;
    const voters = route.shard.replicas.filter((r) => r.role !== "learner").map((r) => r.nodeId);
    const free = voters.filter((node) => {
      const latest = this.latestTo(node, route);
      return latest === undefined || nowMs - latest.sentAtMs >= resendMs;
    });
    const heard = free.filter((node) => !peers.isSuspect(node));
    // The replica here knows first who leads.
    if (self !== undefined && rotation % voters.length === 0 && heard.includes(self)) return self;
    const among = heard.length > 0 ? heard : free;
    return among[rotation % Math.max(1, among.length)];
  }

  #send(route: RouteEntry, node: NodeId, nowMs: number, target: NodeId = node): void {
    if (this.#session === undefined && this.siblings !== undefined) {
      this.#session = this.siblings.session;
      this.#sequence = this.#session.open();
      this.#renewDeadline(route.clockMicros, this.deadlineMs - nowMs);
    }
    this.send(new Attempt(this, node, route, nowMs, this.#deadlineMicros, target), bytesOf(this.#operation));
  }

  #renewDeadline(shardMicros: number, leftMs: number): void {
    const nowMicros = Math.max(shardMicros, this.context.clock.wallMicros());
    this.#deadlineMicros = nowMicros + Math.floor(leftMs * 1000);
  }

  protected override malformed(attempt: Attempt): void {
    this.#silent(attempt);
    this.#lost("a replica sent a malformed response");
  }

  protected override silent(attempt: Attempt, reason: RpcFailure, sent: boolean): void {
    if (sent) this.#silent(attempt);
    switch (reason) {
      case "too_large":
        this.#fail("value_too_large", "the command exceeds the maximum message size between nodes");
        return;
      case "too_busy":
        if (sent) this.#tooBusy("the shard's leader is overloaded");
        else this.#wayFull();
        return;
      case "disconnected":
        this.hindrance = "this node is disconnected from NATS";
        this.backOff();
        break;
      default:
        this.hindrance = "the shard's leader is not responding";
    }
    this.look();
  }

  protected override take(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const response = readWriteResponse(message, start, end);
    this.heard(attempt, response.clockMicros);
    this.#onResponse(attempt, response);
  }

  #onResponse(attempt: Attempt, { clockMicros, result }: WriteResponse): void {
    this.#lastCode = "unavailable";
    const { cache } = this.context;
    switch (result.kind) {
      case "put":
      case "deleted":
        this.#applied(attempt, { kind: "series", results: [result] }, false);
        this.#succeeded(attempt);
        return;
      case "precondition_failed": {
        // The shard records this result under the sequence number, so every other attempt gets it too.
        const failure = { kind: "refused", reason: result.kind, revision: result.revision } as const;
        this.#applied(attempt, { kind: "series", results: [failure] }, false);
        return;
      }
      case "ran":
        this.#applied(attempt, decodeProgramAnswer(result.answer), result.replayed);
        this.#succeeded(attempt);
        return;
      case "storage_full":
        this.#fail("storage_full", "the disk of the shard's leader is nearly full", attempt);
        return;
      case "bad_command":
        this.#fail("bad_request", result.detail, attempt);
        return;
      case "too_busy":
        this.#tooBusy(result.detail);
        return;
      case "unknown":
        this.#silent(attempt);
        cache.clearLeader(attempt.shard, attempt.target);
        this.#lost("the shard's leader lost its leadership");
        return;
      case "deadline":
        this.#onDeadline(attempt, clockMicros);
        return;
      case "epoch_mismatch":
        this.hindrance = "the shard is being split or merged";
        if (!this.healed(attempt, result.current)) this.backOff();
        break;
      case "not_leader":
        this.hindrance = "the shard has no known leader";
        this.redirected(attempt, result.leader);
        if (this.attempts > 3) this.backOff();
        break;
      case "no_replica":
        this.hindrance = "the replica has moved";
        cache.clearLeader(attempt.shard, attempt.target);
        cache.refresh();
        this.backOff();
        break;
      case "not_now":
        this.hindrance = result.detail;
        cache.clearLeader(attempt.shard, attempt.target);
        this.backOff();
        break;
      default:
        this.hindrance = "the shard's leader changed";
        cache.clearLeader(attempt.shard, attempt.target);
        this.backOff();
    }
    this.look();
  }

  /** Finishes with the result that the shard computed when it applied the command. */
  #applied({ shard, target: servedBy }: Attempt, answer: ProgramAnswer, replayed: boolean): void {
    const { attempts } = this;
    if (answer.kind !== "id_refused" && answer.kind !== "cross_shard") {
      this.#finish({ kind: "ran", answer, replayed, shard, servedBy, attempts });
      return;
    }
    const { cache, stats } = this.context;
    const { code, detail, outcome } = txnRejection(answer, this.#program, this.keyspace, cache);
    if (outcome === "unknown") stats.unknownOutcomes++;
    this.#finish({ ...failureOf(stats, code, detail, { shard, servedBy, attempts, replayed }), outcome });
  }

  #succeeded({ route, shard, target: node }: Attempt): void {
    this.context.resends.answered();
    if (route.leader !== node) this.context.cache.setLeader(shard, node);
  }

  /**
   * The shard's clock was ahead of what was believed of it (R23). What is known of an attempt comes before the deadline (R22),
   * so none of the attempts with this deadline was applied, and the clock only grows: none ever will be. Their
   * silence is cleared by that, the only way there is (R24). But a record could have aged away: where a clock
   * leaps, or a shard goes into one whose clock is far ahead. Then one that nobody answered may have been
   * applied, and another after it would be a second time.
   */
  #onDeadline(attempt: Attempt, clockMicros: number): void {
    const { clock, stats } = this.context;
    const pastMicros = clockMicros - this.#deadlineMicros;
    // A late refusal of a deadline that is no longer in use says nothing about the present one.
    if (attempt.deadlineMicros === this.#deadlineMicros && pastMicros > 0) {
      if (pastMicros >= recordKeptMicros && this.#outcome === "unknown") {
        this.#fail(
          "timeout",
          "the shard's clock jumped forward, so the record of an earlier attempt may have expired",
          attempt,
        );
        return;
      }
      stats.deadlinesRenewed++;
      this.silences = 0;
      this.#renewDeadline(clockMicros, this.deadlineMs - clock.nowMs());
      if (this.attempts > 2) this.backOff();
    } else this.backOff();
    this.look();
  }

  /** An attempt that will never be answered. One whose deadline a shard has refused since is none. */
  #silent(attempt: Attempt): void {
    if (attempt.deadlineMicros === this.#deadlineMicros) this.silences += 1;
  }

  /** How long that may go on only the caller can say. */
  #tooBusy(detail: string): void {
    this.hindrance = detail;
    this.#lastCode = "too_busy";
    this.pause(busyPauseMs);
    this.look();
  }

  /** To wait here costs the others nothing. */
  #wayFull(): void {
    this.hindrance = "the send queue to the shard's leader is full";
    this.#lastCode = "too_busy";
    this.attempts -= 1;
    const leftMs = this.deadlineMs - this.context.clock.nowMs();
    this.pause(Math.max(fullPauseMsMin, leftMs * fullPauseShare));
    this.look();
  }

  #lost(why: string): void {
    this.hindrance = why;
    this.backOff();
    this.look();
  }

  /** `not_applied` while every attempt was refused or never sent: one silence and it is unknown (R24). */
  get #outcome(): Outcome {
    if (this.silences > 0) return "unknown";
    for (let open = this.latest; open !== undefined; open = open.older)
      if (open.deadlineMicros === this.#deadlineMicros) return "unknown";
    return "not_applied";
  }

  #fail(code: Code, detail: string, attempt?: Attempt): void {
    const { stats } = this.context;
    const outcome = this.#outcome;
    if (outcome === "unknown") stats.unknownOutcomes++;
    this.#finish({ ...failureOf(stats, code, detail, this.served(attempt)), outcome });
  }

  #finish(outcome: ProgramOutcome): void {
    this.end();
    this.#session?.close(this.#sequence);
    this.#done(outcome);
  }
}

/** Of what a command carries besides its key. */
export function bytesOf(operation: KvOperation): number {
  if (operation.kind === "put") return operation.value.length;
  return operation.kind === "program" ? operation.program.length : 0;
}
