import type { ConfState, ProgressStatus } from "#raft/core";
import type { Group } from "../group/group.ts";
import { OutgoingSnapshots } from "../group/outgoing-snapshots.ts";
import type { Liveness } from "../liveness/liveness.ts";

/**
 * Fake groups for testing pure decision functions.
 * @module
 */

export function confOf(voters: number[], outgoing: number[] = [], learners: number[] = []): ConfState {
  return { voters, outgoing, learners, learnersNext: [], autoLeave: false };
}

/** Replica i is on node i. */
export function live(is: (node: number) => boolean = () => true): Pick<Liveness, "isLive"> {
  return { isLive: (node) => node !== undefined && is(node) };
}

interface Shape {
  readonly conf?: ConfState;
  readonly matches?: Readonly<Record<number, number>>;
  readonly first?: number;
  readonly applied?: number;
  readonly last?: number;
  readonly bytes?: number;
  readonly role?: "leader" | "follower";
  readonly snapshots?: readonly number[];
  readonly replica?: number;
  readonly group?: number;
}

/** A group with only the fields that those functions read. */
export function groupOf(shape: Shape): Group {
  const { matches = {}, last = 1000, role = "leader" } = shape;
  const progress = new Map<number, ProgressStatus>();
  for (const [id, match] of Object.entries(matches)) {
    const rest = { next: match + 1, paused: false, isLearner: false, recentActive: true, pendingSnapshot: 0 };
    progress.set(Number(id), { match, state: "Replicate", ...rest });
  }
  const outgoing = new OutgoingSnapshots();
  for (const [i, index] of (shape.snapshots ?? []).entries()) outgoing.begin(i, index);
  return {
    group: shape.group ?? 1,
    replica: shape.replica ?? 1,
    conf: shape.conf ?? confOf([1, 2, 3]),
    progress,
    core: { role, lastIndex: last },
    log: {
      bytes: shape.bytes ?? 0,
      retainedIndex: Number.POSITIVE_INFINITY,
      firstIndex: () => shape.first ?? 1,
      applied: { index: shape.applied ?? last },
    },
    outgoing,
    members: { nodeOf: (replica: number) => replica },
  } as unknown as Group;
}
