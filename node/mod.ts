/**
 * Assembles a node or router from injected dependencies. The real server and the simulator both use this
 * entry, so it uses only callbacks and has no clock, randomness, disk or network of its own.
 * @module
 */

export { assembleNode } from "./assembly/assemble.ts";
export { AssembledNode } from "./assembly/node.ts";
export type { AssembleOptions } from "./assembly/options.ts";
export { AssembledRouter, assembleRouter } from "./assembly/router.ts";
export { ClusterClock } from "./clock/cluster-clock.ts";
export { ClockSteps } from "./clock/steps.ts";
export { awaitRelease, type Release } from "./damage/release.ts";
export { type Identity, readIdentity } from "./identity/identity.ts";
export { readSequence } from "./lineage/history.ts";
export { readWitnessRow } from "./lineage/rows.ts";
