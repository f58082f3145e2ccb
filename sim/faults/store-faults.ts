/** The kinds of fault that are aimed at transactions, snapshots and leases. */
export const storeFaultKinds = [
  "routerCrash",
  "routerDelay",
  "routerPause",
  "reshape",
  "deleteKeyspace",
  "upgrade",
] as const;
export type StoreFaultKind = (typeof storeFaultKinds)[number];

/**
 * A stateless router fails after it has sent `afterPackets` more packets, so that the fault can fall between
 * any two steps of a commit. It is killed, its packets are held back, or it is paused.
 */
export interface RouterFault {
  readonly kind: "routerCrash" | "routerDelay" | "routerPause";
  readonly router: number;
  readonly afterPackets: number;
}

/** A node restarts with the current build. */
export interface Upgrade {
  readonly kind: "upgrade";
  readonly node: number;
}
