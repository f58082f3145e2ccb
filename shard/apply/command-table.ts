import {
  checkedCommand,
  commandKey,
  cutTag,
  type DecodedWrite,
  decodeCutCommand,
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
  type ExpireCommand,
  expireTag,
  gates,
  type HistoryLimits,
  hasAttribution,
  hasClientIdentity,
  historyLimitsTag,
  type IdempotencyLimits,
  idempotencyLimitsTag,
  type KeepHistory,
  keepHistoryTag,
  type MergeStep,
  mergeTags,
  noopTag,
  operationTags,
  type PurgeCommand,
  precedesPurge,
  purgeTag,
  type SettleCommand,
  scrubTag,
  settleTag,
  shortenHistoryTag,
  splitTag,
  stepMinClusterVersion,
  type TrimVersions,
  trimVersionsTag,
  txnKeys,
  txnMinClusterVersion,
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

function identitySince(bytes: Uint8Array): number {
  if (precedesPurge(bytes)) return gates.purgedCopies;
  if (hasAttribution(bytes)) return gates.commitTimes;
  return hasClientIdentity(bytes) ? gates.clientSessions : 1;
}

function writeSince({ command, txn, step }: DecodedWrite): number {
  if (txn !== undefined) return Math.max(identitySince(command), txnMinClusterVersion(txn));
  if (step === undefined) return identitySince(command);
  if (hasClientIdentity(command)) return gates.anyKeySessions;
  return Math.max(identitySince(command), stepMinClusterVersion(step));
}

function settleSince(command: SettleCommand): number {
  return "commitMicros" in command ? gates.commitTimes : gates.commitSteps;
}

const compactWrite = {
  since: 1,
  sinceOf: writeSince,
  read: checkedCommand,
  prefetch: prefetchCompact,
  writtenKeys: ({ command }) => [commandKey(command)],
  apply: applyWrite,
} satisfies Partial<LogCommand<DecodedWrite>>;

/** A command whose body is decoded once, when its entry is, and serves both the dry run and apply. */
const decodedWrite = {
  sinceOf: writeSince,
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
 * Every command that a shard's log may contain. A new command takes the next cluster version, so it is not
 * proposed until every node supports it (R11).
 */
export const logCommands: readonly LogCommand[] = [
  { tag: operationTags.put, name: "put", ...compactWrite },
  { tag: operationTags.delete, name: "delete", ...compactWrite },
  {
    tag: operationTags.txn,
    name: "transaction",
    since: gates.txns,
    ...decodedWrite,
    writtenKeys: ({ txn }: DecodedWrite) => (txn === undefined ? [] : txnKeys(txn)),
  },
  { tag: operationTags.step, name: "commit step", since: gates.commitSteps, ...decodedWrite },
  {
    tag: operationTags.slice,
    name: "delete slice",
    since: gates.deleteSlices,
    read: checkedCommand,
    prefetch: prefetchDeleteSlice,
    apply: applyWrite,
  },
  {
    tag: settleTag,
    name: "settle",
    since: gates.commitSteps,
    sinceOf: settleSince,
    read: decodeSettle,
    prefetch: prefetchSettle,
    apply: applySettle,
  },
  {
    tag: expireTag,
    name: "expire",
    since: gates.txns,
    read: decodeExpire,
    prefetch: prefetchExpire,
    writtenKeys: ({ keys }: ExpireCommand) => keys.map(({ key }) => key),
    apply: applyExpire,
  },
  {
    tag: watermarkTag,
    name: "expiry watermark",
    since: gates.watermark,
    read: decodeWatermark,
    apply: applyWatermark,
  },
  {
    tag: idempotencyLimitsTag,
    name: "idempotency limits",
    since: gates.txns,
    sinceOf: ({ separatesResults, separatesKeys, keysMax }: IdempotencyLimits) => {
      if (keysMax !== undefined) return gates.lastingKeys;
      if (separatesKeys === true) return gates.separateKeys;
      return separatesResults === true ? gates.separateResults : gates.txns;
    },
    read: decodeIdempotencyLimits,
    apply: applyIdempotencyLimits,
  },
  {
    tag: noopTag,
    name: "floor",
    since: 1,
    sinceOf: (floorMicros: number | undefined) => (floorMicros === undefined ? 1 : gates.commitTimes),
    read: decodeNoop,
    apply: (shard, floorMicros: number | undefined) => {
      if (floorMicros !== undefined) shard.nextTimestamp(floorMicros);
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: historyLimitsTag,
    name: "history limits",
    since: gates.commitTimes,
    sinceOf: ({ isCompact }: HistoryLimits) => (isCompact ? gates.compactHistory : gates.commitTimes),
    read: decodeHistoryLimits,
    apply: (shard, limits: HistoryLimits) => {
      if (shard.frozen === undefined) shard.versions.setLimits(limits, shard.clockMicros);
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: shortenHistoryTag,
    name: "shorten history",
    since: gates.historyBudget,
    read: decodeShortenHistory,
    writtenKeys: () => [],
    apply: (shard, sinceMicros: number) => {
      if (shard.frozen === undefined) shard.versions.shorten(Math.min(sinceMicros, shard.clockMicros));
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: trimVersionsTag,
    name: "trim versions",
    since: gates.commitTimes,
    sinceOf: ({ steadyMicros }: TrimVersions) =>
      steadyMicros === undefined ? gates.commitTimes : gates.clusterClock,
    read: decodeTrimVersions,
    prefetch: (shard, { slices }: TrimVersions, rows) =>
      shard.versions.prefetchTrim(rows, shard.currentDescriptor, slices),
    writtenKeys: () => [],
    apply: (shard, { slices, steadyMicros }: TrimVersions, { tx, stampMicros }) => {
      const nowMicros = Math.min(stampMicros, steadyMicros ?? stampMicros);
      if (shard.frozen === undefined) shard.versions.trim(tx, shard.currentDescriptor, slices, nowMicros);
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: purgeTag,
    name: "purge",
    since: gates.commitTimes,
    sinceOf: ({ erasesCopies, erasesResults }: PurgeCommand) => {
      if (erasesResults) return gates.lastingKeys;
      return erasesCopies ? gates.purgedCopies : gates.commitTimes;
    },
    read: decodePurge,
    prefetch: prefetchPurge,
    apply: applyPurge,
  },
  {
    tag: keepHistoryTag,
    name: "keep history",
    since: gates.txns,
    sinceOf: ({ isTimed }: KeepHistory) => (isTimed === true ? gates.commitTimes : gates.txns),
    read: decodeKeepHistory,
    apply: (shard, retention: KeepHistory, { tx }) => {
      shard.keepHistory(retention, tx);
      return { clockMicros: shard.clockMicros };
    },
  },
  {
    tag: cutTag,
    name: "snapshot",
    since: gates.snapshots,
    read: decodeCutCommand,
    prefetch: prefetchCut,
    apply: applyCut,
  },
  { tag: scrubTag, name: "scrub mark", since: gates.scrub, read: decodeScrubMark, apply: applyScrubMark },
  { tag: splitTag, name: "split", since: 1, read: decodeSplit, apply: applySplit },
  { tag: mergeTags.freeze, name: "freeze", since: 1, ...mergeStep },
  { tag: mergeTags.merge, name: "merge", since: 1, ...mergeStep },
  { tag: mergeTags.seal, name: "seal", since: 1, ...mergeStep },
  { tag: mergeTags.thaw, name: "thaw", since: 1, ...mergeStep },
];
