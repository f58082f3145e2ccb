import { confContextCodec, replicasOfConf, type ShardDescriptor } from "#proto";
import type { ConfChange, ConfState } from "#raft/core";

/**
 * Returns the descriptor under the new configuration, or undefined if the change is void: it expects another
 * epoch (R6), or adds a replica whose node is unknown. Leaving a joint configuration has no expected epoch,
 * because Raft proposes it.
 * @throws ProtocolError if the change's context does not decode (R11)
 */
export function withConfiguration(
  descriptor: ShardDescriptor,
  change: ConfChange,
  conf: ConfState,
): ShardDescriptor | undefined {
  const context = change.context.length > 0 ? confContextCodec.decode(change.context) : undefined;
  const { confVersion, version } = descriptor.epoch;
  if (context === undefined ? change.changes.length > 0 : context.expectedConfVersion !== confVersion)
    return undefined;
  const replicas = replicasOfConf(conf, descriptor.replicas, context?.replicas ?? []);
  return replicas && { ...descriptor, replicas, epoch: { version, confVersion: confVersion + 1 } };
}
