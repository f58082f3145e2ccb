import type { Founder, FoundingTerms, NodeId } from "#proto";
import type { ReplicaInit } from "#raft/host";
import { invariant } from "#runtime";
import { founderReplica } from "../state/first-replica.ts";
import type { KeyspaceSpec } from "../state/records.ts";

export const bootstrapNodeId: NodeId = 1;

/** The first replica of group 0 in a cluster with one founder, as `--bootstrap` creates it. */
export function bootstrapReplica(options: {
  readonly clusterId: string;
  readonly clusterName: string;
  readonly defaultKeyspace: KeyspaceSpec;
  readonly node: Omit<Founder, "id"> & Pick<FoundingTerms, "version" | "supports">;
  readonly wallMicros: number;
}): ReplicaInit {
  const { version, supports, ...node } = options.node;
  const charter = {
    secret: node.nonce,
    wallMicros: options.wallMicros,
    terms: { expect: 1, ...options.defaultKeyspace, version, supports },
    founders: [{ ...node, id: bootstrapNodeId }],
  };
  const init = founderReplica(options, charter, bootstrapNodeId);
  invariant(init !== undefined, "a sole founder is a voter");
  return init;
}
