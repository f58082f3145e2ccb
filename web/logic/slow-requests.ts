import type { SlowRequest } from "../api/types.ts";

/** The phases in their order, each with a colour of the theme and the usual cause. */
export const phases = [
  ["before", "edge", "the token's share under overload, the upload, pipelining, or this server's CPU"],
  ["retries", "warning", "finding the leader: elections, splits or overload"],
  ["leader_queue", "second", "the volume of writes on the leader"],
  ["snapshot_pause", "heat-7", "a snapshot or backup that was opening"],
  ["lock_wait", "moving", "transactions on the same keys"],
  ["commit", "accent", "the disks of the replicas, and the network between them"],
  ["network", "good", "NATS, or the CPU of this server or the leader"],
  ["replica", "muted", "the replica, which reported no details"],
] as const;

export interface Phase {
  readonly name: string;
  readonly colour: string;
  readonly cause: string;
  readonly ms: number;
}

export function phasesOf({ phases_ms: times = {} }: SlowRequest): Phase[] {
  return phases.flatMap(([name, colour, cause]) => {
    const ms = times[name];
    return ms === undefined ? [] : [{ name, colour, cause, ms }];
  });
}

export function longestPhase(request: SlowRequest): Phase | undefined {
  return phasesOf(request).sort((a, b) => b.ms - a.ms)[0];
}
