import type { Place } from "../../support/launcher/cluster.ts";
import type { Fault } from "../faults.ts";

/** The infrastructure under a cluster, and the faults that can be injected into it. */
export interface Rig {
  readonly faults: readonly Fault[];
  readonly placeOf?: (name: string) => Place;
  readonly natsConfiguration?: string;
}

export interface RigSetting {
  /** Contains one directory per node, named after the node. */
  readonly folder: string;
  /** The node names. */
  readonly names: readonly string[];
  readonly defer: (end: () => void | Promise<void>) => void;
  /** Makes the disks acknowledge syncs that they have not performed. The checker must detect the lost writes. */
  readonly disksLie: boolean;
}

export type MakeRig = (setting: RigSetting) => Promise<Rig>;
