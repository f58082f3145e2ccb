import type { NodeEnvironment } from "../../support/launcher/cluster.ts";
import type { Fault } from "../faults.ts";

/** The infrastructure under a cluster, and the faults that can be injected into it. */
export interface Environment {
  readonly faults: readonly Fault[];
  readonly environmentOf?: (name: string) => NodeEnvironment;
  readonly natsConfiguration?: string;
}

export interface EnvironmentOptions {
  /** Contains one directory per node, named after the node. */
  readonly folder: string;
  /** The node names. */
  readonly names: readonly string[];
  readonly defer: (end: () => void | Promise<void>) => void;
  /** Makes the disks acknowledge syncs without performing them. The checker must detect the lost writes. */
  readonly disksLie: boolean;
}

export type CreateEnvironment = (setting: EnvironmentOptions) => Promise<Environment>;
