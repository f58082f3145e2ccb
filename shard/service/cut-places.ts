import type { ClusterId } from "#proto";
import type { Cut } from "../apply/cut-table.ts";
import type { ShardStateMachine } from "../apply/state-machine.ts";

/** How many snapshots for backups each token may have in a shard beyond `max_open_snapshots`. */
const backupPlaces = 4;

/** What tells the cuts of this cluster from those that it inherited in a recovery. */
export interface CutOrigin {
  readonly clusterId: ClusterId;
  /** The clock at the keyspace's last recovery, if there was one and this node knows of it. */
  readonly recoveredMicros: (keyspace: number) => number | undefined;
}

/** A shard's cuts as its leader counts them. This decides only what it proposes, and never affects apply. */
export interface CutPlaces {
  readonly usable: readonly Readonly<Cut>[];
  /** The names of the cuts from before a recovery. No id names them any more (R43), so they take no place. */
  readonly inherited: readonly string[];
}

export function placesOf({ cuts, currentDescriptor }: ShardStateMachine, origin?: CutOrigin): CutPlaces {
  const isInherited = ({ label, micros }: Readonly<Cut>): boolean => {
    if (origin === undefined) return false;
    if (label !== undefined) return label.cluster !== origin.clusterId;
    return micros < (origin.recoveredMicros(currentDescriptor.keyspace) ?? 0);
  };
  return {
    usable: cuts.all.filter((cut) => !isInherited(cut)),
    inherited: cuts.all.filter(isInherited).map(({ name }) => name),
  };
}

/**
 * How many usable cuts the shard may have after it has opened further ones. The places for backups belong to
 * one token each, so no other token can take them.
 * @param backupOf - the token, if the further cuts are for a backup
 */
export function limitOf({ usable }: CutPlaces, openMax: number, backupOf: string | undefined): number {
  if (backupOf === undefined) return openMax;
  const taken = usable.filter(({ label }) => label?.backupOf === backupOf).length;
  return Math.max(openMax, usable.length + backupPlaces - taken);
}
