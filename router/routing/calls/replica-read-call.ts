import type { Code, Consistency, NodeId, ReadRefusal, ReadRequest } from "#proto";
import type { RpcFailure } from "#transport";
import { type Failure, failureOf } from "../outcome.ts";
import type { KeyspaceRoutes, RouteEntry } from "../routes/route-map.ts";
import { Attempt, Call, type Context } from "./call.ts";
import { chooseReplica } from "./replica-choice.ts";

/** Refusals for load before the caller is told. */
const busyMax = 3;

export interface ReadSpec {
  readonly consistency: Consistency;
  readonly maxStalenessMs?: number | undefined;
  readonly minRevision?: number | undefined;
}

/**
 * Reads of the replica here where there is one (it asks the leader for the read index, R18), else of the leader, or
 * for stale reads of the nearest. A silent replica is hedged with another; the first answer wins. What is read is up to
 * the subclass.
 */
export abstract class ReadingCall extends Call {
  protected readonly spec: ReadSpec;
  #consistency: Consistency;
  /** Replicas that refused, until all have. */
  #refused: readonly NodeId[] = nobody;
  #busy = 0;

  /** @param key - encoded */
  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    key: Uint8Array,
    spec: ReadSpec,
    timeoutMs: number,
    bytes: number,
  ) {
    super(context, keyspace, key, timeoutMs, bytes);
    this.spec = spec;
    this.#consistency = spec.consistency;
  }

  protected abstract failed(failure: Failure): void;

  override expire(detail: string): void {
    // Of the calls of a scan the first that fails ends the others.
    if (this.finished) return;
    const because = this.hindrance === "" ? detail : `${detail}: ${this.hindrance}`;
    const silent = this.latest !== undefined || this.silences > 0;
    this.#fail(silent ? "timeout" : "unavailable", because);
  }

  /** On which terms the call's key, or what begins with it, is read. */
  protected requestOf({ shard, version }: Attempt): ReadRequest {
    const stale = this.#consistency === "stale";
    const { maxStalenessMs, minRevision = 0 } = this.spec;
    return {
      shard,
      version,
      keyspace: this.keyspace.descriptor.id,
      key: this.key,
      consistency: this.#consistency,
      minRevision: stale ? minRevision : 0,
      timeoutMs: this.deadlineMs - this.context.clock.nowMs(),
      maxStalenessMs: stale ? maxStalenessMs : undefined,
    };
  }

  protected override decide(route: RouteEntry, nowMs: number): void {
    const { hedges, peers, stats } = this.context;
    const { latest } = this;
    const patienceMs = this.patienceMs;
    if (latest !== undefined) {
      if (nowMs - latest.sentAtMs < patienceMs) {
        this.wakeAt(latest.sentAtMs + patienceMs);
        return;
      }
      for (let open: Attempt | undefined = latest; open !== undefined; open = open.older)
        peers.silent(open.node, open.sentAtMs);
      if (!peers.isSuspect(latest.node) && !hedges.take()) {
        this.wakeAt(nowMs + patienceMs);
        return;
      }
    }
    const isExcluded = (node: NodeId): boolean =>
      this.#refused.includes(node) || this.latestTo(node, route) !== undefined;
    const node = chooseReplica(this.context, route, this.#consistency, isExcluded);
    if (node === undefined) {
      this.#refused = nobody;
      this.backOff();
      if (latest !== undefined) this.wakeAt(nowMs + patienceMs);
      else this.look();
      return;
    }
    if (latest !== undefined) stats.hedges++;
    this.wakeAt(nowMs + patienceMs);
    this.send(new Attempt(this, node, route, nowMs, 0), 0);
  }

  protected override malformed(attempt: Attempt): void {
    this.#refuse(attempt, "a replica sent a malformed response");
  }

  protected override silent(attempt: Attempt, reason: RpcFailure, sent: boolean): void {
    if (sent) this.silences += 1;
    if (reason === "too_busy") this.#tooBusy(attempt, "the send queue to the replica is full");
    else if (reason === "disconnected") this.#refuse(attempt, "this node is disconnected from NATS");
    else this.#refuse(attempt, "the shard's replicas are not responding");
  }

  protected override heard(attempt: Attempt, clockMicros: number): void {
    super.heard(attempt, clockMicros);
    if (this.#consistency === "stale") this.context.peers.measured(attempt.node, attempt.sentAtMs);
  }

  /** The attempt read nothing. */
  protected refused(attempt: Attempt, result: ReadRefusal): void {
    const { cache, stats } = this.context;
    switch (result.kind) {
      case "too_stale":
        stats.staleFallbacks++;
        this.#consistency = "linearizable";
        this.#refused = nobody;
        break;
      case "epoch_mismatch":
        this.hindrance = "the shard is being split or merged";
        if (!this.healed(attempt, result.current)) {
          this.#refuse(attempt, this.hindrance);
          return;
        }
        break;
      case "not_leader":
        this.redirected(attempt, result.leader);
        this.#refuse(attempt, "the shard has no known leader");
        return;
      case "no_replica":
        cache.clearLeader(attempt.shard, attempt.node);
        cache.refresh();
        this.#refuse(attempt, "the replica has moved");
        return;
      case "too_busy":
        this.#tooBusy(attempt, result.detail);
        return;
      default:
        this.silences += 1;
        this.#refuse(attempt, "the shard's leader is not responding");
        return;
    }
    this.look();
  }

  /** Another replica may do. */
  #refuse(attempt: Attempt, why: string): void {
    this.hindrance = why;
    this.#refused = [...this.#refused, attempt.node];
    this.look();
  }

  #tooBusy(attempt: Attempt, detail: string): void {
    this.#busy += 1;
    if (this.#busy > busyMax) {
      this.#fail("too_busy", detail);
      return;
    }
    this.backOff();
    this.#refuse(attempt, detail);
  }

  #fail(code: Code, detail: string): void {
    const failure = failureOf(this.context.stats, code, detail, this.served());
    this.end();
    this.failed(failure);
  }
}

const nobody: readonly NodeId[] = [];
