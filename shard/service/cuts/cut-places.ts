import type { ClusterId, CutOwnership } from "#proto";
import type { Cut } from "../../apply/cut-table.ts";
import type { ShardStateMachine } from "../../apply/state-machine.ts";

/** How many snapshots for backups each token may have in a shard beyond `max_open_snapshots`. */
const backupPlaces = 4;
/** The reserve above `max_open_snapshots`: its fraction of that setting, and its least size. */
const reserveShare = 1 / 4;
const reserveMin = 2;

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
 */
export function limitOf({ usable }: CutPlaces, openMax: number, { backupOf, owner }: CutOwnership): number {
  if (backupOf === undefined) return Math.max(openMax, usable.length + reservedFor(owner, usable, openMax));
  const taken = usable.filter(({ label }) => label?.backupOf === backupOf).length;
  return Math.max(openMax, usable.length + backupPlaces - taken);
}

/**
 * How many places of the reserve above `openMax` the principal may take (R86). It must leave free as many as
 * it then holds in all. The result is negative for a principal that has filled the shard.
 */
function reservedFor(owner: string | undefined, usable: CutPlaces["usable"], openMax: number): number {
  if (owner === undefined) return Number.NEGATIVE_INFINITY;
  const own = usable.filter(({ label }) => label?.owner === owner).length;
  const others = usable.filter(({ label }) => label?.owner !== owner && label?.backupOf === undefined).length;
  const reserve = Math.max(reserveMin, Math.ceil(openMax * reserveShare));
  return Math.floor((openMax + reserve - others - 2 * own) / 2);
}
