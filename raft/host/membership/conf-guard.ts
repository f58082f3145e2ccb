import type { ReplicaId } from "#proto";
import type { ConfState } from "#raft/core";
import type { Group } from "../group/group.ts";
import type { Liveness } from "../liveness/liveness.ts";

/** A voter this far behind the leader's log still counts as caught up: what comes in while it is asked. */
const lagEntriesMax = 256;

/** `transfer`: the change would end this leader's own membership, so another must lead first. */
type ConfVerdict =
  | { readonly kind: "fine" }
  | { readonly kind: "refused"; readonly problem: string }
  | { readonly kind: "transfer"; readonly problem: string };

/**
 * R10: what a leader refuses to propose. A group never rests at an even size; the configuration that a change
 * leads to needs a quorum of live, caught-up voters in each half, else the group could neither go on nor go
 * back; and a leader never removes itself. Where it is the whole outgoing half nobody else could lead yet, so
 * there it may enter the joint state, and hands over inside.
 * @param next - the configuration right after the change (joint or not)
 */
export function judgeConfChange(
  group: Group,
  next: ConfState,
  liveness: Pick<Liveness, "isLive">,
): ConfVerdict {
  const { conf } = group;
  const joint = next.outgoing.length > 0;
  const votersChange = joint !== conf.outgoing.length > 0 || !sameIds(next.voters, conf.voters);
  if (!votersChange) return { kind: "fine" };
  if (next.voters.length % 2 === 0) {
    return { kind: "refused", problem: "a group must not rest at an even number of voters" };
  }
  const isFit = fitness(group, liveness);
  if (!hasFitMajority(next.voters, isFit)) {
    return { kind: "refused", problem: "too few of the new voters are live and caught up" };
  }
  if (joint && !hasFitMajority(next.outgoing, isFit)) {
    return { kind: "refused", problem: "too few of the present voters are live and caught up" };
  }
  if (next.voters.includes(group.replica)) return { kind: "fine" };
  const alone = joint && next.outgoing.length === 1 && !next.autoLeave;
  return alone ? { kind: "fine" } : { kind: "transfer", problem: "a leader does not remove itself" };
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

function hasFitMajority(voters: readonly ReplicaId[], isFit: (replica: ReplicaId) => boolean): boolean {
  return voters.filter(isFit).length * 2 > voters.length;
}

function sameIds(a: readonly ReplicaId[], b: readonly ReplicaId[]): boolean {
  return a.length === b.length && a.every((id, at) => id === b[at]);
}
