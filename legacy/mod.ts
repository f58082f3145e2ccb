/**
 * Readers of stored formats that no build writes any more. Each turns old bytes into current values.
 * @module
 */

export { possiblyOnlyKeyspace } from "./archive-scope.ts";
export { SlotCandidates } from "./backup-slots.ts";
export { charterOfBootstrap, unwrapIdentity } from "./identity.ts";
export { hasMeaning } from "./meanings.ts";
export { decodeLegacyApplied, decodeLegacyHardState } from "./raft-rows.ts";
export { decodeLegacySessionRow } from "./session-rows.ts";
export { decodeLegacyCommand, isLegacyCommand } from "./shard-command.ts";
export { decodeLegacyEntry, legacyEntryFormat } from "./shard-entry.ts";
