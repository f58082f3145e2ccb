import type { Place } from "../../support/launcher/cluster.ts";
import type { Fault } from "../faults.ts";

/** What a cluster stands on, and how that is broken. */
export interface Rig {
  readonly faults: readonly Fault[];
  readonly placeOf?: (name: string) => Place;
  readonly natsConfiguration?: string;
}

export interface RigSetting {
  /** The nodes' directories will be in it, under their names. */
  readonly folder: string;
  /** Of the nodes. */
  readonly names: readonly string[];
  readonly defer: (end: () => void | Promise<void>) => void;
  /** A rig whose disks say that they have synced, and have not: all must be found out. */
  readonly disksLie: boolean;
}

export type MakeRig = (setting: RigSetting) => Promise<Rig>;
