import type { ReplicaId } from "#proto";
import { type ConfState, isQuorum } from "#raft/core";
import type { Group } from "../group/group.ts";
import type { Liveness } from "../liveness/liveness.ts";

/** A voter that lags by at most this many entries counts as caught up, which allows for entries in flight. */
const lagEntriesMax = 256;

/** `transfer` means that the change would remove this leader, so leadership must move first. */
type ConfVerdict =
  | { readonly kind: "ok" }
  | { readonly kind: "refused"; readonly problem: string }
  | { readonly kind: "transfer"; readonly problem: string };

/**
 * Checks a configuration change before the leader proposes it (R10).
 * - The resulting number of voters must be odd.
 * - Each half of the result needs a quorum of live, caught-up voters, or the group could neither proceed nor
 *   revert.
 * - A leader never removes itself. If it is the only outgoing voter, no other replica can lead yet, so it may
 *   enter the joint configuration and transfer leadership there.
 * @param next - the configuration immediately after the change, joint or not
 */
export function checkConfChange(
  group: Group,
  next: ConfState,
  liveness: Pick<Liveness, "isLive">,
): ConfVerdict {
  const { conf } = group;
  const joint = next.outgoing.length > 0;
  const votersChange = joint !== conf.outgoing.length > 0 || !sameIds(next.voters, conf.voters);
  if (!votersChange) return { kind: "ok" };
  if (next.voters.length % 2 === 0) {
    return { kind: "refused", problem: "the number of voters must not be even" };
  }
  const isFit = fitness(group, liveness);
  if (!isQuorum(next.voters, [], isFit)) {
    return { kind: "refused", problem: "too few of the new voters are live and caught up" };
  }
  if (joint && !isQuorum(next.outgoing, [], isFit)) {
    return { kind: "refused", problem: "too few of the current voters are live and caught up" };
  }
  if (next.voters.includes(group.replica)) return { kind: "ok" };
  const alone = joint && next.outgoing.length === 1 && !next.autoLeave;
  return alone ? { kind: "ok" } : { kind: "transfer", problem: "a leader cannot remove itself" };
}

function fitness(group: Group, liveness: Pick<Liveness, "isLive">): (replica: ReplicaId) => boolean {
  const { progress } = group;
  const last = group.core.lastIndex;
  return (replica) => {
    if (replica === group.replica) return true;
    const peer = progress.get(replica);
    const isCaughtUp = peer !== undefined && peer.match > 0 && peer.match + lagEntriesMax >= last;
    return isCaughtUp && liveness.isLive(group.members.nodeOf(replica));
  };
}

function sameIds(a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean {
  return a.length === b.length && a.every((id, at) => id === b[at]);
}
