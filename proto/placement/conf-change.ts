import { type Codec, codecOf, type TypeOf } from "../codec/schema.ts";
import type { ReplicaId } from "../ids.ts";
import type { ReplicaDescriptor } from "../keys/shards.ts";

const schema = {
  ReplicaSite: { replicaId: "positive", nodeId: "positive" },
  ConfContext: {
    /** The change is a no-op unless the group has this configuration version at apply (R6). */
    expectedConfVersion: "uint",
    /** The nodes of the replicas that the change adds. */
    replicas: "ReplicaSite[]",
  },
} as const;

export type ReplicaSite = TypeOf<typeof schema, "ReplicaSite">;
/** The context of a Raft configuration change entry. */
export type ConfContext = TypeOf<typeof schema, "ConfContext">;

export const confContextCodec: Codec<ConfContext> = codecOf(schema, "ConfContext");

/** The member lists of a Raft configuration. */
interface ConfSets {
  readonly voters: readonly ReplicaId[];
  readonly outgoing: readonly ReplicaId[];
  readonly learners: readonly ReplicaId[];
  readonly learnersNext: readonly ReplicaId[];
}

/**
 * Lists the replicas of a group whose configuration has become `conf`. Their nodes are looked up in `known`
 * and `added`.
 * @returns undefined if the node of a member is unknown, in which case the change must be a no-op
 */
export function replicasOfConf(
  conf: ConfSets,
  known: readonly ReplicaSite[],
  added: readonly ReplicaSite[],
): ReplicaDescriptor[] | undefined {
  const nodes = new Map([...known, ...added].map((r) => [r.replicaId, r.nodeId]));
  const ids = new Set([...conf.voters, ...conf.outgoing, ...conf.learners, ...conf.learnersNext]);
  const joint = conf.outgoing.length > 0;
  const replicas: ReplicaDescriptor[] = [];
  for (const replicaId of [...ids].sort((a, b) => a - b)) {
    const nodeId = nodes.get(replicaId);
    if (nodeId === undefined) return undefined;
    const incoming = conf.voters.includes(replicaId);
    const outgoing = conf.outgoing.includes(replicaId);
    const voter = joint ? (incoming && outgoing ? "voter" : incoming ? "incoming" : "outgoing") : "voter";
    replicas.push({ replicaId, nodeId, role: incoming || outgoing ? voter : "learner" });
  }
  return replicas;
}
