import type { ClusterEvent, Tone } from "../api/types.ts";

export const eventsKept = 1_000;
/** Events of one kind on different shards are shown as one if they are at most this far apart. */
const burstGapMs = 30_000;

/** The latest of several similar events. */
export interface EventGroup {
  readonly event: ClusterEvent;
  readonly count: number;
}

/** Newest first. A failover concerns thousands of shards, whose events would otherwise hide its cause. */
export function groupEvents(events: readonly ClusterEvent[]): EventGroup[] {
  const groups: { event: ClusterEvent; count: number; oldestMs: number }[] = [];
  const open = new Map<string, (typeof groups)[number]>();
  for (const event of events.toReversed()) {
    const atMs = Date.parse(event.at);
    const group = event.shard === undefined ? undefined : open.get(event.kind);
    if (group !== undefined && group.oldestMs - atMs <= burstGapMs) {
      group.count += 1;
      group.oldestMs = atMs;
      continue;
    }
    const next = { event, count: 1, oldestMs: atMs };
    groups.push(next);
    if (event.shard !== undefined) open.set(event.kind, next);
  }
  return groups.map(({ event, count }) => ({ event, count }));
}

export function toneOfEvent({ kind }: ClusterEvent): Tone {
  if (/_(down|failed|damaged|mismatch)$/.test(kind)) return "critical";
  if (/_(suspect|cancelled|outdated)$/.test(kind)) return "warning";
  return /_(up|done)$/.test(kind) ? "good" : "neutral";
}
