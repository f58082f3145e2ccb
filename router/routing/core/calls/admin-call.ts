import { type Backoff, backoffMs } from "#client/shared";
import {
  type Address,
  type AdminRequest,
  type AdminResponse,
  addressOf,
  adminMethod,
  adminRequestCodec,
  adminResponseCodec,
  type NodeId,
  nodeOf,
  type Outcome,
  tryDecode,
} from "#proto";
import { type Cancel, jittered, type StepLimits, StepTimeout } from "#runtime";
import type { RpcResult } from "#transport";
import type { Context } from "./call.ts";
import { callViaRelay } from "./relay.ts";

const attemptLimits: StepLimits = { name: "a request to placement", firstMs: 1_500 };
const backoff: Backoff = { minMs: 20, maxMs: 500 };
const attemptsMax = 50;

/** The type of `Router.admin`. */
export type Admin = (request: AdminRequest, timeoutMs: number, done: (outcome: AdminOutcome) => void) => void;

/**
 * Every failed mutation has an `outcome`. It is `not_applied` only if the mutation was not and never will be
 * applied (R24).
 */
export type AdminOutcome = Exclude<AdminResponse, { kind: "not_leader" | "pending" }> & {
  readonly servedBy?: NodeId;
  readonly outcome?: Outcome;
};

/** A dry run is read-only, whatever its operation. */
function isReadOnly({ operation, parameters }: AdminRequest): boolean {
  return /\.(get|list|why|canStop)$|^locate$/.test(operation) || parameters["dry_run"] === true;
}

/**
 * One request to the placement leader. A node that did not respond may still have proposed the mutation, so
 * all retries carry the same idempotency key and placement applies it at most once.
 */
export class AdminCall {
  readonly #context: Context;
  readonly #body: Uint8Array;
  readonly #deadlineMs: number;
  readonly #done: (outcome: AdminOutcome) => void;
  readonly #isMutation: boolean;
  readonly #timeout: StepTimeout;
  #attempts = 0;
  #rotation = 0;
  #isInFlight = false;
  #mayBeApplied = false;
  /** Placement's reason for being unavailable. Reported at the deadline. */
  #undecided: string | undefined;
  /** What the mutation is waiting for, before its proposal or between its commit and its effect. */
  #pending: string | undefined;
  /** An attempt of this call has made the change, so the response to a later one is no replay. */
  #hasMadeChange = false;
  #cancel: Cancel = () => {};
  #finished = false;

  constructor(
    context: Context,
    request: AdminRequest,
    timeoutMs: number,
    done: (outcome: AdminOutcome) => void,
  ) {
    this.#context = context;
    this.#isMutation = !isReadOnly(request);
    this.#body = adminRequestCodec.encode(this.#isMutation ? withIdempotencyKey(request, context) : request);
    this.#deadlineMs = context.clock.nowMs() + timeoutMs;
    this.#done = done;
    this.#timeout = new StepTimeout(context.clock, attemptLimits);
  }

  start(): void {
    const { cache, clock, peers } = this.#context;
    const leftMs = this.#deadlineMs - clock.nowMs();
    const to = this.#target();
    if (leftMs <= 0 || this.#attempts >= attemptsMax) {
      this.expire(this.#timeout.explain("the placement leader did not respond"));
      return;
    }
    if (to === undefined) {
      cache.refresh();
      this.#retryLater();
      return;
    }
    this.#attempts += 1;
    const node = nodeOf(to);
    const sentAtMs = clock.nowMs();
    this.#isInFlight = true;
    const attempt = this.#timeout.begin(leftMs);
    this.#send(to, attempt.limitMs, (result) => {
      this.#isInFlight = false;
      if (this.#finished) return;
      if (!result.ok && node !== undefined) {
        peers.clearRelay(node);
        peers.recordTimeout(node, sentAtMs);
        // A silent node is down or cut off. A longer wait would only delay its successor or a relay.
        if (!peers.isSuspect(node)) attempt.end(false);
      }
      if (result.ok) {
        this.#onResponse(node, result.body);
        return;
      }
      if (result.reason === "timeout" || (this.#isMutation && result.sent)) this.#mayBeApplied = true;
      if (result.reason === "too_large") {
        this.#finish({ kind: "error", code: "request_too_large", detail: "the request is too large" });
        return;
      }
      this.#tryNextMember(node);
    });
  }

  /** Uses a relay if another node can reach the placement leader and this one cannot. */
  #send(to: Address, timeoutMs: number, done: (result: RpcResult) => void): void {
    const { peers, rpc } = this.#context;
    const node = nodeOf(to);
    const hop = node === undefined ? undefined : peers.nextHop(node);
    if (node === undefined || hop === undefined || hop === node)
      rpc.call(to, adminMethod, this.#body, timeoutMs, done);
    else callViaRelay(rpc, hop, { to: node, method: adminMethod, timeoutMs }, this.#body, done);
  }

  expire(detail: string): void {
    if (this.#finished) return;
    // A router that closes does not wait for its attempt, which placement may still apply (R24).
    if (this.#isInFlight && this.#isMutation) this.#mayBeApplied = true;
    const isLate = this.#pending !== undefined || (this.#mayBeApplied && this.#undecided === undefined);
    const message = this.#pending ?? this.#undecided ?? detail;
    this.#finish({ kind: "error", code: isLate ? "timeout" : "unavailable", detail: message });
  }

  #onResponse(node: NodeId | undefined, body: Uint8Array): void {
    const { cache, logger, peers, self, stats } = this.#context;
    let response = tryDecode(adminResponseCodec.decode, body, (err) => {
      stats.malformed++;
      logger.warn({ node, err }, "malformed response from placement");
    });
    if (response === undefined) {
      if (this.#isMutation) this.#mayBeApplied = true;
      return this.#tryNextMember(node);
    }
    if (response.kind === "error" && response.code === "unavailable") {
      // The leader just lost leadership, or is waiting for node reports. Its proposal may still commit.
      if (this.#isMutation) this.#mayBeApplied = true;
      this.#undecided = response.detail;
      this.#tryNextMember(node);
      return;
    }
    if (response.kind === "pending") {
      this.#mayBeApplied = true;
      this.#pending = response.detail;
      this.#hasMadeChange ||= response.hasMadeChange === true;
      this.#attempts = 0;
      this.#retryLater();
      return;
    }
    if (response.kind === "ok" && this.#hasMadeChange)
      response = { kind: "ok", status: response.status, body: response.body };
    if (response.kind !== "not_leader") {
      if (node !== undefined) cache.setPlacementLeader(node);
      this.#finish({ ...response, ...(node === undefined ? {} : { servedBy: node }) });
      return;
    }
    stats.redirects++;
    if (response.leader === undefined || response.leader === node) {
      this.#tryNextMember(node);
      return;
    }
    if (node !== undefined && node !== self) peers.recordRelay(node, response.leader);
    cache.setPlacementLeader(response.leader);
    // Two nodes that redirect to each other must not cause a busy loop.
    if (this.#attempts <= 3) this.start();
    else this.#retryLater();
  }

  #tryNextMember(node: NodeId | undefined): void {
    if (node !== undefined) this.#context.cache.clearPlacementLeader(node);
    this.#rotation += 1;
    this.#retryLater();
  }

  #retryLater(): void {
    const { clock, random } = this.#context;
    const delayMs = jittered(backoffMs(backoff, this.#attempts), random);
    const leftMs = Math.max(0, this.#deadlineMs - clock.nowMs());
    this.#cancel = clock.after(Math.min(leftMs, delayMs), () => this.start());
  }

  #target(): Address | undefined {
    const { cache } = this.#context;
    if (cache.placementLeader !== undefined) return addressOf(cache.placementLeader);
    const members = cache.placementMembers;
    const node = members[this.#rotation % Math.max(1, members.length)];
    return node === undefined ? undefined : addressOf(node);
  }

  #finish(outcome: AdminOutcome): void {
    this.#finished = true;
    this.#cancel();
    const hasOutcome = this.#isMutation && outcome.kind === "error";
    // A later rejection does not clear an earlier lost attempt. Placement's own `timeout` is ambiguous too.
    const unknown = this.#mayBeApplied || (outcome.kind === "error" && outcome.code === "timeout");
    this.#done(hasOutcome ? { ...outcome, outcome: unknown ? "unknown" : "not_applied" } : outcome);
  }
}

/** Adds a random idempotency key unless the caller supplied one. */
function withIdempotencyKey(request: AdminRequest, { random }: Context): AdminRequest {
  const { parameters } = request;
  if (parameters["idempotency_key"] !== undefined) return request;
  return { ...request, parameters: { ...parameters, idempotency_key: `router-${random.hex(16)}` } };
}
