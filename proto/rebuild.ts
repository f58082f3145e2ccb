/**
 * What routers, placement and `kvorum rebuild` agree on about a closed cluster (R95, ADR 76).
 * @module
 */

/**
 * How far a revision floor may be ahead of the cluster's wall clock. A shard's clock never goes back, so a
 * wrong floor must not last for long (R25).
 */
export const floorLeadMsMax: number = 24 * 3_600_000;

export const closedText =
  "this cluster is closed to clients until kvorum rebuild has finished, or kvorum open has run";
export const openText = "this cluster is open to clients, so it accepts no request of a rebuild";
