/**
 * Composition of one node from its rooms, over seams that are passed in: the real node and the simulator both
 * come through here. Callbacks only; no clock, chance, disk or network of its own.
 * @module
 */

export { type AssembleResult, assembleNode } from "./assembly/assemble.ts";
export { AssembledNode } from "./assembly/node.ts";
export type { AssembleOptions } from "./assembly/options.ts";
export { AssembledRouter, type AssembleRouterOptions, assembleRouter } from "./assembly/router.ts";
export { readSequence } from "./lineage/history.ts";
export { readWitnessRow } from "./lineage/rows.ts";
