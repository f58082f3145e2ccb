import { type ReleaseOutcome, requestRelease } from "#placement";
import { addressOf, damageReasonLengthMax, type NodeId } from "#proto";
import type { Cancel, Clock, Logger, Random } from "#runtime";
import type { Batch } from "#storage";
import { JoinExchange, type Wire } from "#transport";
import { type Member, putIdentity } from "../identity/identity.ts";
import { putFirstSequence } from "../lineage/history.ts";

/** The timeout of one request. The node then updates what it waits for, and tries again. */
const requestTimeoutMs = 2_000;

export interface ReleaseParts {
  /** The identity that the damaged store had. */
  readonly identity: Member;
  readonly reason: string;
  /** The ID that the NATS login is restricted to, if any. */
  readonly nodeId?: NodeId | undefined;
  readonly wire: Wire;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly onWaiting?: (why: string) => void;
}

export type Release =
  /** The store may be replaced by one that has only the rows of `fill`. */
  | { readonly ok: true; readonly fill: (batch: Batch) => void }
  | { readonly ok: false; readonly rejection: string };

/**
 * Reports a damaged store to placement, and waits until no group needs it any more (R105). It stores nothing,
 * so a node that crashes before it has replaced the store starts here again.
 */
export function awaitRelease(parts: ReleaseParts, done: (release: Release) => void): Cancel {
  const { identity, wire, clock, random, logger } = parts;
  const { cluster: clusterName, clusterId, nodeId, name } = identity;
  // Peers notice the node's absence sooner if nothing subscribes to its address (R21).
  const self = parts.nodeId === undefined ? `x${random.hex(8)}` : addressOf(parts.nodeId);
  const joins = new JoinExchange({ clusterName, self, wire, logger });
  const reason = parts.reason.slice(0, damageReasonLengthMax);
  const notice = { clusterId, nodeId, name, round: random.hex(8), reason };
  let lastWhy = "";
  const request = (): Cancel => requestRelease({ joins, clock }, notice, requestTimeoutMs, onOutcome);
  const onOutcome = (outcome: ReleaseOutcome): void => {
    if (outcome.kind === "released" || outcome.kind === "refused") {
      joins.close();
      if (outcome.kind === "refused") return done({ ok: false, rejection: outcome.detail });
      return done({ ok: true, fill: (batch) => putFirstRows(batch, identity, outcome) });
    }
    const why = outcome.kind === "waiting" ? outcome.detail : whyUnanswered(outcome.heard);
    if (why !== lastWhy) logger.warn({ why }, "the damaged store cannot be replaced yet");
    lastWhy = why;
    parts.onWaiting?.(damagedText(why));
    cancel = request();
  };
  let cancel = request();
  return () => {
    cancel();
    joins.close();
  };
}

/** The state of a node with a damaged store, for its operator. It is public, so it names no file. */
export function damagedText(why = "it is being replaced"): string {
  return `the store is damaged: ${why}`;
}

function whyUnanswered(heard: boolean): string {
  return heard
    ? "placement has no leader: start the other nodes; if most are damaged or lost, use kvorum recover; if no sound node has placement, use kvorum salvage"
    : "no other node of its cluster responds: start them; if there is none, restore a backup, or save the readable keys with kvorum salvage";
}

/** A founder loses its charter, from which it would create its first replica of placement again (R64). */
function putFirstRows(
  batch: Batch,
  { charter: _, ...identity }: Member,
  { replicaIdMin, clusterVersion }: Extract<ReleaseOutcome, { kind: "released" }>,
): void {
  const count = (identity.resets?.count ?? 0) + 1;
  putIdentity(batch, { ...identity, clusterVersion, resets: { count, replicaIdMin } });
  putFirstSequence(batch, count);
}
