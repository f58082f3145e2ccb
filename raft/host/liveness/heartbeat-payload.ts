import { type Codec, codecOf, diskConditions, type TypeOf } from "#proto";

const records = {
  /** A node heartbeat. Behind the upgrade barrier, a peer may send only the first three fields (R141). */
  Heartbeat: {
    /** No receiver uses it, but release 0.11.0 cannot decode a heartbeat without it. */
    wallMicros: "uint",
    /** Time since its last completed sync, ms (R8). */
    sinceSyncMs: "number",
    /** The node is giving up its leaderships and may stop at any moment, so it must get no new ones (R35). */
    draining: "boolean",
    ailment: "DiskCondition | undefined",
    /** Its recent sync latency, ms. */
    syncMs: "number | undefined",
    /** The node is in the cold tier. */
    cold: "boolean | undefined",
    /** The rate of writes that its store accepts, if that is limited (R102). */
    writeBytesPerS: "uint | undefined",
    /** The logs that it retains as a leader. */
    retainedLogs: "RetainedLog[] | undefined",
    /** The sender's monotonic time. Only the sender interprets it, after it has returned in an echo. */
    sentMs: "number | undefined",
    echoes: "Echo[] | undefined",
    /** Its recent round trips to its peers. */
    roundTrips: "RoundTripReport | undefined",
    /** The node is much slower than its peers (R39). */
    isSlow: "boolean | undefined",
    /** The node rests, so its peers may send heartbeats less often (R143). */
    isResting: "boolean | undefined",
    /** Its next heartbeat follows after the longer interval of a rest. */
    isSparse: "boolean | undefined",
  },
  /** A lagging follower of `group` needs the entries after `index` (R9). */
  RetainedLog: { group: "uint", index: "uint" },
  /** Returns a peer's `sentMs` to it, plus the time for which the echo waited for a heartbeat to carry it. */
  Echo: { node: "uint", sentMs: "number" },
  /**
   * The round trips that a node reports for comparison. Each is that of its second slowest window, because
   * delays of the whole cluster that fall into three windows of a peer may fall into two of its own.
   */
  RoundTripReport: {
    /** Among the last `recentWindows` of `slow-node.ts`. */
    recentMs: "uint",
    /** Among the last `historyWindows`. With fewer it is the slowest, because they show fewer pauses. */
    historyMs: "uint",
  },
} as const;

type Schema = typeof records & { readonly DiskCondition: typeof diskConditions };
const schema: Schema = { ...records, DiskCondition: diskConditions };

export type Heartbeat = TypeOf<Schema, "Heartbeat">;
export type RetainedLog = TypeOf<Schema, "RetainedLog">;
export type Echo = TypeOf<Schema, "Echo">;
export type RoundTripReport = TypeOf<Schema, "RoundTripReport">;
/** The fields of a heartbeat that measure round trips. */
export type RoundTripFields = Pick<Heartbeat, "sentMs" | "echoes" | "isSparse">;

export const heartbeatCodec: Codec<Heartbeat> = codecOf(schema, "Heartbeat");

/** The penalty of a draining node (R35), which is higher than that of any disk condition. */
export const maxLeaderPenalty: number = diskConditions.length + 1;

/**
 * How unsuitable a node is as a leader: 0 if healthy, higher if it or its disk is slow, higher still with a
 * full disk (R39), and highest while draining. Leaderships move to nodes with a lower penalty.
 */
export function leaderPenaltyOf(node: Pick<Heartbeat, "draining" | "ailment" | "isSlow">): number {
  const { draining, ailment, isSlow } = node;
  if (draining) return maxLeaderPenalty;
  if (ailment !== undefined) return diskConditions.indexOf(ailment) + 1;
  return isSlow === true ? 1 : 0;
}
