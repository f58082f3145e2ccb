/**
 * One shard's state machine and the node's service in front of it: see README.md.
 * @module
 */
export { decodeEntry, encodeEntry, stampMicrosMax } from "./machine/entry.ts";
export { type Leadership, ShardStateMachine } from "./machine/machine.ts";
export { ShardState } from "./machine/shard-state.ts";
export { readExpiryRow } from "./rows/expiry-rows.ts";
export { attemptsRange, initialRows, putDescriptor } from "./rows/state-rows.ts";
export { ShardService } from "./service.ts";
export type { ShardSettings } from "./writes.ts";
