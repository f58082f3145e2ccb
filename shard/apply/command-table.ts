import { decodeLegacyCommand, isLegacyCommand } from "#legacy";
import {
  commandKey,
  cutTag,
  type DecodedWrite,
  decodeCutCommand,
  decodeDivideVersions,
  decodeExpire,
  decodeHistoryLimits,
  decodeIdempotencyLimits,
  decodeKeepHistory,
  decodeMergeStep,
  decodeNoop,
  decodePurge,
  decodeScrubMark,
  decodeSettle,
  decodeShortenHistory,
  decodeSplit,
  decodeTrimVersions,
  decodeWatermark,
  decodeWrite,
  divideVersionsTag,
  type ExpireCommand,
  encodeCommand,
  expireTag,
  type HistoryLimits,
  historyLimitsTag,
  type IdempotencyLimits,
  idempotencyLimitsTag,
  type KeepHistory,
  keepHistoryTag,
  type MergeStep,
  mergeTags,
  noopTag,
  operationTags,
  purgeTag,
  scrubTag,
  settleTag,
  shortenHistoryTag,
  splitTag,
  type TrimVersions,
  trimVersionsTag,
  txnKeys,
  watermarkTag,
} from "#proto";
import { scrubbedRanges } from "../store/owned-rows.ts";
import type { ApplyContext, ClockResult, LogCommand } from "./command.ts";
import { applySettle } from "./commit-step.ts";
import { applyCut } from "./cut.ts";
import { applyExpire, applyWatermark } from "./expiry.ts";
import { applyMergeStep } from "./merge.ts";
import {
  prefetchCompact,
  prefetchCut,
  prefetchDecoded,
  prefetchDeleteSlice,
  prefetchExpire,
  prefetchSettle,
} from "./prefetch.ts";
import { applyPurge, prefetchPurge } from "./purge.ts";
import type { ShardState } from "./shard-state.ts";
import { applySplit } from "./split.ts";
import { applyWrite } from "./write.ts";

/** Merge steps are proposed by the shard's leader at placement's request. */
const mergeStep = { read: decodeMergeStep, apply: applyMergeStep } satisfies Partial<LogCommand<MergeStep>>;

/**
 * Validates a put or delete, and returns it in the fixed layout.
 * @throws ProtocolError if the command must not be applied (R11, R12)
 */
function readCompactWrite(bytes: Uint8Array): DecodedWrite {
  if (!isLegacyCommand(bytes)) return decodeWrite(bytes);
  return { command: encodeCommand(decodeLegacyCommand(bytes)), txn: undefined, step: undefined };
}

const compactWrite = {
  read: readCompactWrite,
  prefetch: prefetchCompact,
  writtenKeys: ({ command }) => [commandKey(command)],
  apply: applyWrite,
} satisfies Partial<LogCommand<DecodedWrite>>;

/** A command whose body is decoded once, when its entry is, and serves both the dry run and apply. */
const decodedWrite = {
  read: decodeWrite,
  prefetch: prefetchDecoded,
  apply: applyWrite,
} satisfies Partial<LogCommand<DecodedWrite>>;

/** Has no effect on a frozen shard. */
function applyIdempotencyLimits(shard: ShardState, limits: IdempotencyLimits): ClockResult {
  if (shard.frozen === undefined) shard.idempotency.setLimits(limits, shard.clockMicros);
  return { clockMicros: shard.clockMicros };
}

function applyScrubMark(shard: ShardState, check: string, at: ApplyContext): ClockResult {
  const { group, currentDescriptor: descriptor, changeLog } = shard;
  const ranges = [...changeLog.adopted.ranges().map((range) => ({ range })), ...scrubbedRanges(descriptor)];
  at.onScrubMark?.({
    check,
    group,
    index: at.entry.index,
    version: descriptor.epoch.version,
    ranges,
    tx: at.tx,
  });
  return { clockMicros: shard.clockMicros };
}

/**
 * Every command that a shard's log may contain. A new command needs a gate, so that it is not proposed until
 * every node supports it (R11).
 */
export const logCommands: readonly LogCommand[] = [
  { tag: operationTags.put, ...compactWrite },
  { tag: operationTags.delete, ...compactWrite },
  {
    tag: operationTags.txn,
    ...decodedWrite,
    writtenKeys: ({ txn }: DecodedWrite) => (txn === undefined ? [] : txnKeys(txn)),
  },
  { tag: operationTags.step, ...decodedWrite },
  { tag: operationTags.slice, read: decodeWrite, prefetch: prefetchDeleteSlice, apply: applyWrite },
  { tag: settleTag, read: decodeSettle, prefetch: prefetchSettle, apply: applySettle },
  {
    tag: expireTag,
    read: decodeExpire,
    prefetch: prefetchExpire,
    writtenKeys: ({ keys }: ExpireCommand) => keys.map(({ key }) => key),
    apply: applyExpire,
  },
  { tag: watermarkTag, read: decodeWatermark, apply: applyWatermark },
  { tag: idempotencyLimitsTag, read: decodeIdempotencyLimits, apply: applyIdempotencyLimits },
  {
    tag: noopTag,
    read: decodeNoop,
    apply: (shard, floorMicros: number | undefined) => {
      if (floorMicros !== undefined) shard.nextTimestamp(floorMicros);
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: historyLimitsTag,
    read: decodeHistoryLimits,
    apply: (shard, limits: HistoryLimits) => {
      if (shard.frozen === undefined) shard.versions.setLimits(limits, shard.clockMicros);
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: shortenHistoryTag,
    read: decodeShortenHistory,
    writtenKeys: () => [],
    apply: (shard, sinceMicros: number) => {
      if (shard.frozen === undefined) shard.versions.shorten(Math.min(sinceMicros, shard.clockMicros));
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: trimVersionsTag,
    read: decodeTrimVersions,
    prefetch: (shard, { slices, steadyMicros = 0 }: TrimVersions, rows) =>
      shard.versions.prefetchTrim(rows, shard.currentDescriptor, slices, steadyMicros),
    writtenKeys: () => [],
    apply: (shard, { slices, steadyMicros }: TrimVersions, { tx, stampMicros }) => {
      const nowMicros = Math.min(stampMicros, steadyMicros ?? stampMicros);
      if (shard.frozen === undefined) shard.versions.trim(tx, shard.currentDescriptor, slices, nowMicros);
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: divideVersionsTag,
    read: decodeDivideVersions,
    prefetch: (shard, boundaries: readonly Uint8Array[], rows) =>
      shard.versions.log.copy().divide(rows, shard.currentDescriptor, boundaries),
    writtenKeys: () => [],
    apply: (shard, boundaries: readonly Uint8Array[], { tx }) => {
      if (shard.frozen === undefined) shard.versions.divideLog(tx, shard.currentDescriptor, boundaries);
      return { clockMicros: shard.clockMicros };
    },
  },
  { tag: purgeTag, read: decodePurge, prefetch: prefetchPurge, apply: applyPurge },
  {
    tag: keepHistoryTag,
    read: decodeKeepHistory,
    apply: (shard, retention: KeepHistory, { tx }) => {
      shard.keepHistory(retention, tx);
      return { clockMicros: shard.clockMicros };
    },
  },
  { tag: cutTag, read: decodeCutCommand, prefetch: prefetchCut, apply: applyCut },
  { tag: scrubTag, read: decodeScrubMark, apply: applyScrubMark },
  { tag: splitTag, read: decodeSplit, apply: applySplit },
  { tag: mergeTags.freeze, ...mergeStep },
  { tag: mergeTags.merge, ...mergeStep },
  { tag: mergeTags.seal, ...mergeStep },
  { tag: mergeTags.thaw, ...mergeStep },
];
