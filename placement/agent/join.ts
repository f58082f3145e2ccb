import { backoffMs } from "#client/shared";
import {
  type Address,
  buildTooOldError,
  type ClusterId,
  type DamageNotice,
  type JoinReply,
  type JoinRequest,
  joinReplyCodec,
  joinRequestCodec,
  type NodeId,
  previousClusterVersion,
  supportedClusterVersion,
  tryDecode,
  type VersionedSettings,
} from "#proto";
import type { Cancel, Clock, Logger } from "#runtime";
import type { JoinExchange, JoinResponse } from "#transport";

type NodeRequest = Extract<JoinRequest, { readonly kind: "node" }>;
type MemberReply = Exclude<JoinReply, { readonly kind: "candidate" }>;

/** What a cluster member needs to respond to join requests. */
export interface JoinMember {
  readonly clusterId: ClusterId;
  readonly logger: Logger;
  /** The placement leader, if known. */
  leader(): NodeId | undefined;
  members(): readonly NodeId[];
  /**
   * Admits a node.
   * @returns false if this node is not the placement leader
   */
  admit(from: Address, request: NodeRequest, reply: (reply: JoinReply) => void): boolean;
  /** Replies only if this node is the placement leader. */
  onDamage(notice: DamageNotice, reply: (reply: JoinReply) => void): void;
  settings(): VersionedSettings;
  clusterVersion(): number;
}

/** Responds to probes and to the join requests of nodes and routers. */
export function serveJoins(joins: Pick<JoinExchange, "serve">, member: JoinMember): void {
  joins.serve((from, body, replyBytes) => {
    const reply = (response: JoinReply): void => replyBytes(joinReplyCodec.encode(response));
    const request = tryDecode(joinRequestCodec.decode, body, (err) =>
      member.logger.warn({ from, err }, "dropped a malformed join request"),
    );
    if (request !== undefined) handleJoin(member, from, request, reply);
  });
}

function handleJoin(
  member: JoinMember,
  from: Address,
  request: JoinRequest,
  reply: (reply: JoinReply) => void,
): void {
  const { clusterId } = member;
  if (request.kind === "router") {
    const clusterVersion = member.clusterVersion();
    // Behind the barrier, an older router would keep the version from rising (R141).
    const detail = buildTooOldError(request.supports, Math.max(clusterVersion, previousClusterVersion));
    if (detail !== undefined) {
      member.logger.warn(
        { from, clusterVersion },
        "rejected a router whose build is too old for the cluster",
      );
      reply({ kind: "refused", clusterId, detail });
      return;
    }
    reply({
      kind: "router",
      clusterId,
      members: member.members(),
      settings: member.settings(),
      clusterVersion,
    });
    return;
  }
  if (request.kind === "node" && member.admit(from, request, reply)) return;
  if (request.kind === "probe" && request.damage?.clusterId === clusterId)
    member.onDamage(request.damage, reply);
  // Any response under the cluster's name proves that the cluster exists (R30).
  const leader = member.leader();
  reply({ kind: "member", clusterId, ...(leader === undefined ? {} : { leader }) });
}

export interface JoinDependencies {
  readonly joins: Pick<JoinExchange, "request">;
  readonly clock: Clock;
}

const retryMs = 500;
/**
 * The first retry of a node's request to join, and the interval while no member exists. Such a request costs
 * only NATS, and the nodes that wait for a new cluster then join it together.
 */
const joinRetryMsMin = 25;
/** Responses are accepted to this many of the latest requests, which span at least `retryMs`. */
const openRequestsMax = 6;

/**
 * Checks whether a cluster with this name exists (R30). Probes repeatedly for `listenMs`; if nothing
 * responds, there is none. Time without a connection does not count, because silence proves nothing while no
 * probe can be sent. The wait after the last probe is only for responses, so it ends once NATS has reported
 * "no responders" for every probe.
 */
export function probeCluster(
  parts: JoinDependencies,
  listenMs: number,
  done: (found: ClusterId | undefined) => void,
): Cancel {
  let found: ClusterId | undefined;
  let undelivered = 0;
  return requestRepeatedly(parts, { kind: "probe" }, listenMs, {
    onlyWhileConnected: true,
    onReply: (reply) => {
      found = reply.clusterId;
      return true;
    },
    onUndelivered: ({ sent, isLast }) => {
      undelivered += 1;
      return isLast && undelivered === sent;
    },
    onEnd: () => done(found),
  });
}

/**
 * Sends one probe, to which every node under the cluster name responds with its cluster id.
 * @returns a function that stops listening
 */
export function probeClusterIds(
  joins: JoinDependencies["joins"],
  onCluster: (from: Address, cluster: ClusterId) => void,
): Cancel {
  const stop = joins.request(joinRequestCodec.encode({ kind: "probe" }), (response) => {
    const reply = response.kind === "answer" ? readReply(response.body) : undefined;
    if (response.kind === "answer" && reply !== undefined) onCluster(response.from, reply.clusterId);
  });
  return stop ?? (() => {});
}

export type JoinOutcome =
  | {
      readonly kind: "joined";
      readonly clusterId: ClusterId;
      readonly nodeId: NodeId;
      readonly members: readonly NodeId[];
      readonly clusterVersion: number;
    }
  | { readonly kind: "refused"; readonly detail: string }
  /** The request timed out. `heard`: the cluster exists, but no placement leader admitted the node. */
  | { readonly kind: "no_answer"; readonly heard: boolean }
  /** The request timed out, because the node that has the name cannot be replaced yet. */
  | { readonly kind: "waiting"; readonly detail: string };

/**
 * Requests to join until the placement leader responds or `timeoutMs` passes. The nonce must survive a crash.
 */
export function requestToJoin(
  parts: JoinDependencies,
  request: Omit<NodeRequest, "kind">,
  timeoutMs: number,
  done: (outcome: JoinOutcome) => void,
): Cancel {
  let outcome: JoinOutcome = { kind: "no_answer", heard: false };
  return requestRepeatedly(parts, { kind: "node", ...request }, timeoutMs, {
    firstRetryMs: joinRetryMsMin,
    onReply: (reply) => {
      if (reply.kind === "joined") outcome = reply;
      else if (reply.kind === "refused") outcome = { kind: "refused", detail: reply.detail };
      else if (reply.kind === "waiting") outcome = { kind: "waiting", detail: reply.detail };
      else if (outcome.kind !== "waiting") outcome = { kind: "no_answer", heard: true };
      return reply.kind === "joined" || reply.kind === "refused";
    },
    onEnd: () => done(outcome),
  });
}

export type ReleaseOutcome =
  Extract<JoinReply, { kind: "released" }> | Exclude<JoinOutcome, { kind: "joined" }>;

/** Requests to delete a damaged store, until the placement leader decides or `timeoutMs` passes (R105). */
export function requestRelease(
  parts: JoinDependencies,
  damage: DamageNotice,
  timeoutMs: number,
  done: (outcome: ReleaseOutcome) => void,
): Cancel {
  let outcome: ReleaseOutcome = { kind: "no_answer", heard: false };
  return requestRepeatedly(parts, { kind: "probe", damage }, timeoutMs, {
    onReply: (reply) => {
      if (reply.clusterId !== damage.clusterId) return false;
      if (reply.kind === "released" && reply.round === damage.round) outcome = reply;
      else if (reply.kind === "refused" || reply.kind === "waiting") outcome = reply;
      else if (outcome.kind !== "waiting") outcome = { kind: "no_answer", heard: true };
      return outcome.kind === "released" || outcome.kind === "refused";
    },
    onEnd: () => done(outcome),
  });
}

export type RouterWelcome = Extract<JoinReply, { readonly kind: "router" }>;

/** Fetches a stateless router's initial state from any member. `done` receives undefined on timeout. */
export function joinAsRouter(
  parts: JoinDependencies,
  timeoutMs: number,
  done: (welcome: RouterWelcome | undefined) => void,
): Cancel {
  let welcome: RouterWelcome | undefined;
  return requestRepeatedly(parts, { kind: "router", supports: supportedClusterVersion }, timeoutMs, {
    onReply: (reply) => {
      // A node that has just started knows no members yet, and a router needs at least one to contact.
      if (reply.kind !== "router" || reply.members.length === 0) return false;
      welcome = reply;
      return true;
    },
    onEnd: () => done(welcome),
  });
}

interface Repetition {
  /** @returns whether the reply ends the repetition */
  readonly onReply: (reply: MemberReply) => boolean;
  /**
   * Called when NATS reports that a request has reached no member.
   * @returns whether that ends the repetition
   */
  readonly onUndelivered?: (requests: { readonly sent: number; readonly isLast: boolean }) => boolean;
  readonly onEnd: () => void;
  /** Pauses the timeout while there is no connection. */
  readonly onlyWhileConnected?: boolean;
  /** The interval doubles from this one to `retryMs`, and starts again whenever no member exists. */
  readonly firstRetryMs?: number;
}

/** Repeats a request until a callback returns true or the timeout passes. Then calls `onEnd` once. */
function requestRepeatedly(
  { joins, clock }: JoinDependencies,
  request: JoinRequest,
  timeoutMs: number,
  { firstRetryMs = retryMs, ...on }: Repetition,
): Cancel {
  const body = joinRequestCodec.encode(request);
  let untilMs = clock.nowMs() + timeoutMs;
  const backoff = { minMs: firstRetryMs, maxMs: retryMs };
  let doublings = 0;
  let sent = 0;
  let isLast = false;
  let isFinished = false;
  let cancelTimer: Cancel = () => {};
  const open: Cancel[] = [];
  const cancel = (): void => {
    isFinished = true;
    cancelTimer();
    for (const stopListening of open.splice(0)) stopListening();
  };
  const finish = (): void => {
    cancel();
    on.onEnd();
  };
  const onResponse = (number: number, response: JoinResponse): void => {
    if (isFinished) return;
    if (response.kind === "answer") {
      const reply = readReply(response.body);
      if (reply !== undefined && on.onReply(reply)) finish();
    } else if (number === sent) {
      // The report names no request, so every open one receives it. It is counted once.
      doublings = 0;
      if (on.onUndelivered?.({ sent, isLast }) === true) finish();
    }
  };
  const send = (): void => {
    const leftMs = untilMs - clock.nowMs();
    if (leftMs <= 0) return finish();
    const waitMs = Math.min(backoffMs(backoff, doublings), Math.max(1, leftMs));
    doublings += 1;
    const number = sent + 1;
    const stopListening = joins.request(body, (response) => onResponse(number, response));
    if (stopListening !== undefined) {
      sent = number;
      isLast = leftMs <= waitMs;
      open.push(stopListening);
      if (open.length > openRequestsMax) open.shift()?.();
    } else if (on.onlyWhileConnected === true) untilMs += waitMs;
    cancelTimer = clock.after(waitMs, send);
  };
  send();
  return cancel;
}

function readReply(body: Uint8Array): MemberReply | undefined {
  const reply = tryDecode(joinReplyCodec.decode, body);
  return reply?.kind === "candidate" ? undefined : reply;
}
