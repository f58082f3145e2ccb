/**
 * The state machine of a shard, and the service that handles requests for a node's shards. See README.md.
 * @module
 */
export { decodeEntry, encodeEntry } from "./apply/entry.ts";
export { validateMergeStep } from "./apply/merge.ts";
export { ShardState } from "./apply/shard-state.ts";
export { validateSplit } from "./apply/split.ts";
export { ShardStateMachine } from "./apply/state-machine.ts";
export { deferredWrite } from "./apply/write.ts";
export { TimeWatermark } from "./dedup/time-watermark.ts";
export { snapshotSettingsOf } from "./service/cuts/cut-handler.ts";
export { ShardService } from "./service/service.ts";
export type { ShardSettings } from "./service/writes/write-handler.ts";
export { type ReplicaWork, routerUs } from "./stats/work.ts";
export { KeyOrder, keyOrderBytes } from "./store/key-order.ts";
export { dropForeignVersions } from "./store/log-narrowing.ts";
export { dataRange, keyedRanges } from "./store/owned-rows.ts";
export { initialRows, loadDescriptor, putDescriptor, routerSessionsRange } from "./store/state-rows.ts";
export { allVersionBytes } from "./store/stored-sizes.ts";
export { readExpiryRow } from "./store/ttl-index.ts";
export { VersionReader } from "./store/version-reader.ts";
export { decodeVersion } from "./store/versions.ts";
export { WriteSet } from "./store/write-set.ts";
export { storedRecords, versionLogViolation } from "./versions/log-check.ts";
