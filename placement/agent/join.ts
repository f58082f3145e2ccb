import {
  type Address,
  buildTooOldError,
  type ClusterId,
  decodeJoinReply,
  decodeJoinRequest,
  encodeJoinReply,
  encodeJoinRequest,
  type JoinReply,
  type JoinRequest,
  type NodeId,
  ProtocolError,
  type RouteTable,
  supportedClusterVersion,
  type VersionedSettings,
} from "#proto";
import type { Cancel, Clock, Logger } from "#runtime";
import type { JoinExchange, JoinResponse } from "#transport";
import { isRouterTooOld } from "../model/routers.ts";

type NodeRequest = Extract<JoinRequest, { readonly kind: "node" }>;
type MemberReply = Exclude<JoinReply, { readonly kind: "candidate" }>;

/** What a cluster member needs to respond to join requests. */
export interface JoinMember {
  readonly clusterId: ClusterId;
  readonly logger: Logger;
  /** The placement leader, if known. */
  leader(): NodeId | undefined;
  members(): readonly NodeId[];
  /** Admits a node. @returns false if this node is not the placement leader */
  admit(from: Address, request: NodeRequest, reply: (reply: JoinReply) => void): boolean;
  routes(): RouteTable | undefined;
  settings(): VersionedSettings;
  clusterVersion(): number;
}

/** Responds to probes and to the join requests of nodes and routers. */
export function serveJoins(joins: Pick<JoinExchange, "serve">, member: JoinMember): void {
  joins.serve((from, body, replyBytes) => {
    const reply = (response: JoinReply): void => replyBytes(encodeJoinReply(response));
    const request = readRequest(member, from, body);
    if (request !== undefined) handleJoin(member, from, request, reply);
  });
}

function readRequest(member: JoinMember, from: Address, body: Uint8Array): JoinRequest | undefined {
  try {
    return decodeJoinRequest(body);
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    member.logger.warn({ from, err: error }, "dropped a malformed join request");
    return undefined;
  }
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
    if (isRouterTooOld(request.supports, clusterVersion)) {
      const detail = buildTooOldError(request.supports, clusterVersion) ?? "";
      member.logger.warn(
        { from, clusterVersion },
        "rejected a router whose build is too old for the cluster",
      );
      reply({ kind: "refused", clusterId, detail });
      return;
    }
    const routes = member.routes();
    reply({
      kind: "router",
      clusterId,
      members: member.members(),
      settings: member.settings(),
      clusterVersion,
      ...(routes === undefined ? {} : { routes }),
    });
    return;
  }
  if (request.kind === "node" && member.admit(from, request, reply)) return;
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
 * Checks whether a cluster with this name exists (R30). Probes repeatedly for `listenMs`; if nothing
 * responds, there is none. Time without a connection does not count, because silence proves nothing while no
 * probe can be sent.
 */
export function probeCluster(
  parts: JoinDependencies,
  listenMs: number,
  done: (found: ClusterId | undefined) => void,
): Cancel {
  let found: ClusterId | undefined;
  const repeat = requestRepeatedly(parts, { kind: "probe" }, listenMs, {
    onlyWhileConnected: true,
    onReply: (reply) => {
      found = reply.clusterId;
      return true;
    },
    onEnd: () => done(found),
  });
  return repeat;
}

/**
 * Sends one probe, to which every node under the cluster name responds with its cluster id.
 * @returns a function that stops listening
 */
export function probeClusterIds(
  joins: JoinDependencies["joins"],
  onCluster: (from: Address, cluster: ClusterId) => void,
): Cancel {
  const stop = joins.request(encodeJoinRequest({ kind: "probe" }), (response) => {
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
      /** 1 if the leader's build does not send it. */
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

/** Repeats a request until `onReply` returns true or the timeout passes. Then calls `onEnd` once. */
function requestRepeatedly(
  { joins, clock }: JoinDependencies,
  request: JoinRequest,
  timeoutMs: number,
  on: {
    readonly onReply: (reply: MemberReply) => boolean;
    readonly onEnd: () => void;
    /** Pauses the timeout while there is no connection. */
    readonly onlyWhileConnected?: boolean;
  },
): Cancel {
  const body = encodeJoinRequest(request);
  let untilMs = clock.nowMs() + timeoutMs;
  let isFinished = false;
  let cancelTimer: Cancel = () => {};
  let stopListening: (() => void) | undefined;
  const end = (): void => {
    isFinished = true;
    cancelTimer();
    stopListening?.();
  };
  const onResponse = (response: JoinResponse): void => {
    if (isFinished || response.kind !== "answer") return;
    const reply = readReply(response.body);
    if (reply === undefined || !on.onReply(reply)) return;
    end();
    on.onEnd();
  };
  const send = (): void => {
    if (clock.nowMs() >= untilMs) {
      end();
      on.onEnd();
      return;
    }
    // Responses to the previous request are accepted until the next request is sent.
    stopListening?.();
    stopListening = joins.request(body, onResponse);
    const waitMs = Math.min(retryMs, Math.max(1, untilMs - clock.nowMs()));
    if (stopListening === undefined && on.onlyWhileConnected === true) untilMs += waitMs;
    cancelTimer = clock.after(waitMs, send);
  };
  send();
  return end;
}

function readReply(body: Uint8Array): MemberReply | undefined {
  try {
    const reply = decodeJoinReply(body);
    return reply.kind === "candidate" ? undefined : reply;
  } catch (error) {
    if (!(error instanceof ProtocolError)) throw error;
    return undefined;
  }
}
