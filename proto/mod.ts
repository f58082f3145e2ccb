/**
 * Formats that are sent over the network or stored on disk, with their codecs: ids, keys, log commands, RPC
 * messages, settings and error codes. Every module may import it.
 * @module
 */

export { type ApiType, apiSchemas, type SchemaName } from "./api/schemas.ts";
export { revertedResults, skippedResults, type UndoResult } from "./api/undo-schemas.ts";
export { archiverMetrics } from "./archiver-metrics.ts";
export {
  archiveAheadText,
  archiveLimits,
  archiveReportEveryMs,
  isArchiveAhead,
  reportText,
  shortArchiveId,
} from "./archives.ts";
export { buildTooOldError, previousClusterVersion, supportedClusterVersion } from "./cluster-version.ts";
export { ByteReader } from "./codec/byte-reader.ts";
export { ByteWriter } from "./codec/byte-writer.ts";
export {
  compareBytes,
  concatBytes,
  equalBytes,
  hexOf,
  keyAfter,
  latin1Of,
  noBytes,
  prefixEnd,
  uintAt,
} from "./codec/bytes.ts";
export {
  decode,
  decodeRaw,
  encode,
  encodeTransient,
  FieldReader,
  ProtocolError,
  tryDecode,
} from "./codec/msgpack.ts";
export { ofWords, readU16, readU32, readU64, writeSorted } from "./codec/numbers.ts";
export { type Codec, codecOf, type Field, type TypeOf } from "./codec/schema.ts";
export { shortText } from "./codec/short-text.ts";
export { type DiskCondition, diskConditions } from "./disk-condition.ts";
export {
  type Code,
  errorCodes,
  KvorumError,
  type Outcome,
} from "./errors.ts";
export { hasFeature } from "./gates.ts";
export {
  type Address,
  addressOf,
  type BootId,
  type ClusterId,
  coreLabel,
  firstVacancy,
  type GroupId,
  isName,
  isVacancy,
  keyspaceListTrustMs,
  type NodeId,
  nodeOf,
  placementGroup,
  type ReplicaId,
  systemKeyspace,
} from "./ids.ts";
export { consulContentType, consulFlagsMax } from "./keys/consul-flags.ts";
export {
  dataKey,
  decodeKey,
  defaultSlots,
  encodedKeyBytesMax,
  encodedKeyOf,
  encodeKey,
  escapeKey,
  evenBoundaries,
  inRange,
  isBefore,
  keyBytesMax,
  type Partition,
  rangesOverlap,
  sharedSlot,
  slotBoundary,
  slotBytes,
  slotOf,
  unescapeKey,
} from "./keys/keys.ts";
export { groupOfRow, groupRow, keyspaceRow, metaTags } from "./keys/meta-rows.ts";
export { isQueueBound, queueCutBy, queueRangeOf } from "./keys/queue-range.ts";
export {
  areNeighbours,
  areOnSameNodes,
  boundaryNear,
  containsRange,
  isSameEpoch,
  isSameRange,
  type KeyRange,
  mergedDescriptor,
  slotAt,
  slotsOf,
  splitDescriptors,
} from "./keys/ranges.ts";
export {
  consulKeyspace,
  descriptorFields,
  hasWholeHistory,
  isInside,
  isNewerEpoch,
  type KeyspaceDescriptor,
  keepsHistory,
  type ReplicaDescriptor,
  readDescriptor,
  type ShardDescriptor,
  tiles,
} from "./keys/shards.ts";
export {
  bodyOfRow,
  contentTypeBytesMax,
  decodeValueRow,
  encodeValueRow,
  expiryOfRow,
  readSafeInteger,
  revisionOfRow,
  rowWithoutValue,
  type StoredValue,
  valueBytesOfRow,
  valueRowOf,
} from "./keys/value-row.ts";
export { isLeaseId, type LeaseId, leaseIdOfHex, leaseOfRowKey, leaseRowKey } from "./leases/ids.ts";
export {
  decodeLeaseMembers,
  decodeMember,
  encodeLeaseMembers,
  encodeMember,
  type LeaseMember,
  type LeaseMembers,
  leaseKeysMax,
} from "./leases/members.ts";
export {
  type ApplyLimit,
  applySliceBytes,
  isUnlimitedTxn,
  txnLoadedBytesMax,
  txnRewrittenBytesMax,
} from "./log/apply-limits.ts";
export { type ClientWrite, idempotencyKeyOf } from "./log/client-write.ts";
export {
  type Attempt,
  commandAttempt,
  commandAttribution,
  commandClientWrite,
  commandCondition,
  commandDeadline,
  commandFingerprint,
  commandId,
  commandKey,
  commandKeyspace,
  commandStored,
  commandTxn,
  commandValueBytes,
  commandVersion,
  commandWindow,
  type DecodedWrite,
  decodeCommand,
  decodeWrite,
  encodeCommand,
  hasClientIdentity,
  isCompact,
  isPut,
  type KvCommand,
  type KvOperation,
  keyspaceMax,
  operationTags,
  type PlainOperation,
  precedesPurge,
  sequenceMax,
} from "./log/command.ts";
export {
  type CommitResponse,
  type Decided,
  decodeCommitResponse,
  encodeCommitResponse,
  type OverLimit,
  type Receipt,
  type Resolution,
  type Voted,
} from "./log/commit-response.ts";
export {
  addressFields,
  type BranchTrial,
  type Claim,
  type CommitStep,
  type CountedRange,
  type Decide,
  decodeCommitStep,
  encodeCommitStep,
  type Finish,
  firstFailure,
  type KeyBounds,
  type PartAddress,
  type Prepare,
  readAddress,
  readIntegers,
  type TxnPart,
  type TxnTry,
  txnReadBytesMax,
  txnShardsMax,
  txnSlotsMax,
  type Verdict,
  type Vote,
} from "./log/commit-step.ts";
export { compareHolds } from "./log/compare.ts";
export { type Condition, conditionRevisionsMax, optionalCondition } from "./log/condition.ts";
export {
  type CutCommand,
  type CutLabel,
  type CutLimits,
  type CutOwnership,
  type CutTtl,
  cutLabelFields,
  cutNameLength,
  cutTag,
  decodeCutCommand,
  encodeCutCommand,
  readCutLabel,
  snapshotTtlMsMax,
} from "./log/cut.ts";
export {
  type DeleteSlice,
  decodeDeleteSlice,
  deleteSliceKey,
  encodeDeleteSlice,
  type Sliced,
} from "./log/delete-slice.ts";
export {
  decodeExpire,
  decodeWatermark,
  type ExpireCommand,
  type Expired,
  encodeExpire,
  encodeWatermark,
  expireTag,
  type WatermarkCommand,
  watermarkTag,
} from "./log/expire.ts";
export {
  decodeDivideVersions,
  decodeHistoryLimits,
  decodeShortenHistory,
  decodeTrimVersions,
  divideVersionsTag,
  encodeDivideVersions,
  encodeHistoryLimits,
  encodeShortenHistory,
  encodeTrimVersions,
  type HistoryLimits,
  historyLimitsFields,
  historyLimitsTag,
  historyMsMax,
  historyMsMin,
  rateDecayMicros,
  rateWeightOf,
  readHistoryLimits,
  shortenHistoryTag,
  sweepShare,
  type TrimVersions,
  trimSlicesMax,
  trimVersionsTag,
} from "./log/history-limits.ts";
export {
  batchIdempotencyKey,
  decodeIdempotencyLimits,
  encodeIdempotencyLimits,
  type Fingerprint,
  fingerprintOf,
  type IdempotencyKeyKind,
  type IdempotencyLimits,
  idempotencyLimitsTag,
  initialIdempotencyLimits,
  isIdempotencyKey,
  kindOfId,
  noFingerprint,
  timeOfId,
} from "./log/idempotency.ts";
export {
  decodeKeepHistory,
  encodeKeepHistory,
  type KeepHistory,
  keepHistoryTag,
} from "./log/keep-history.ts";
export {
  decodeMergeStep,
  encodeMergeStep,
  type Frozen,
  frozenFields,
  type MergedInto,
  type MergeStep,
  mergeTags,
  readFrozen,
} from "./log/merge.ts";
export {
  counterContentType,
  expiryAfter,
  hasLease,
  hasLifetimeEnded,
  matchesRevision,
  parseCounter,
  touchHolds,
} from "./log/op-rules.ts";
export {
  type Attribution,
  attributionBytesMax,
  commitTimeFields,
  type Extent,
  extentOf,
  extents,
  isAttributionText,
  noAttribution,
  type Provenance,
  readCommitTime,
  readTimeMicros,
} from "./log/provenance.ts";
export {
  decodePurge,
  encodePurge,
  type Purge,
  type PurgeCommand,
  type PurgeSlice,
  purgeFields,
  purgeSelects,
  purgeTag,
  readPurge,
} from "./log/purge.ts";
export { decodeScrubMark, encodeScrubMark, scrubTag } from "./log/scrub.ts";
export {
  type CommitRecord,
  decodeSettle,
  encodeSettle,
  type SettleCommand,
  settleTag,
  type TxnResolver,
} from "./log/settle.ts";
export {
  commandTag,
  decodeNoop,
  encodeNoop,
  internalTagMin,
  noopTag,
} from "./log/shard-command.ts";
export {
  decodeSplit,
  encodeSplit,
  firstLogIndex,
  firstLogTerm,
  type SplitChild,
  type SplitCommand,
  splitTag,
} from "./log/split.ts";
export {
  addsData,
  type Branch,
  carriedBytes,
  comparedDelete,
  dateMsMax,
  decodeTxn,
  emptyTxn,
  encodeTxn,
  hasBasicEncoding,
  isDeletion,
  type Lifetime,
  lifetimeOf,
  markKeepMs,
  type PutOp,
  repeatsWrite,
  type TouchOp,
  type Txn,
  type TxnCompare,
  type TxnOp,
  ttlMsMax,
  txnItems,
  txnKeys,
  txnOpsMax,
} from "./log/txn.ts";
export {
  decodeTxnResponse,
  encodeTxnResponse,
  type IdempotencyRejection,
  isOfOtherMode,
  type TxnOpFailure,
  type TxnOpRejection,
  type TxnOpResult,
  type TxnOpSuccess,
  type TxnResponse,
  type TxnResult,
} from "./log/txn-result.ts";
export { type OverloadMechanism, overloadMechanisms } from "./overload.ts";
export { type AuditEntry, type AuditType, auditRecords, auditTypes } from "./placement/audit.ts";
export {
  type Membership,
  type PlacementTypes,
  placementMethods,
  placementTypes,
  type VersionedSettings,
} from "./placement/common.ts";
export { type ConfContext, confContextCodec, replicasOfConf } from "./placement/conf-change.ts";
export {
  type Candidate,
  type Charter,
  charterCodec,
  type Founder,
  type FoundingPoll,
  type FoundingTerms,
} from "./placement/founding.ts";
export { indivisibilityTexts } from "./placement/indivisibility.ts";
export {
  type DamageNotice,
  damageReasonLengthMax,
  type JoinReply,
  type JoinRequest,
  joinReplyCodec,
  joinRequestCodec,
  type RegisterReply,
  type RegisterRequest,
  registerReplyCodec,
  registerRequestCodec,
} from "./placement/join.ts";
export {
  conditionIn,
  type DeletedEdge,
  type HistoryBucket,
  type HistoryReport,
  type HistoryShape,
  type IdempotencyReport,
  type Indivisibility,
  type LeadReport,
  type LoadReport,
  type NodeCondition,
  type NodeCpu,
  type NodeInfo,
  type NodeReport,
  type NodeStatus,
  nodeReportCodec,
  type Order,
  type PeerReport,
  type ReplicaCpu,
  type ReplicaReport,
  type ReportReply,
  reportReplyCodec,
  type ShardClocks,
  type ShardRates,
  type SplitHint,
  temperatureOf,
} from "./placement/reports.ts";
export { closedText, floorLeadMsMax, openText } from "./rebuild.ts";
export { asDocument, collectionKeyPattern, documentsOf } from "./responses.ts";
export {
  type AdminRequest,
  type AdminResponse,
  adminMethod,
  adminRequestCodec,
  adminResponseCodec,
} from "./rpc/admin.ts";
export {
  type Change,
  type ChangesRequest,
  type ChangesResult,
  type CommitId,
  changesMethod,
  changesRequestCodec,
  decodeChangesResult,
  encodeChangesResult,
  type Position,
  progressEveryMs,
} from "./rpc/changes.ts";
export {
  appendCutResponse,
  barrierStepMsMax,
  type CutCount,
  type CutRequest,
  type CutResponse,
  type CutResult,
  type CutStep,
  cutMethod,
  cutRequestCodec,
  readCutResponse,
} from "./rpc/cut.ts";
export {
  type ActivitySample,
  type DiagnosisRequest,
  diagnosisCodecs,
  diagnosisMethod,
  type ProcessResources,
  type SampleSeries,
  type SlowRequest,
} from "./rpc/diagnosis.ts";
export {
  appendOpenedDump,
  dumpIdleMs,
  dumpMethods,
  dumpPageRequestCodec,
  readOpenedDump,
} from "./rpc/dump.ts";
export {
  appendFoundRow,
  appendReadRejection,
  appendReadRequest,
  appendWriteRequest,
  appendWriteResponse,
  type Consistency,
  kvMethods,
  type LeaderTiming,
  type LockHolder,
  type PastTime,
  type ReadRejection,
  type ReadRequest,
  type ReadResponse,
  type ReadResult,
  readReadRequest,
  readReadResponse,
  readWriteResponse,
  requestedShard,
  requestHeaderBytes,
  type ShardReadParams,
  type WriteResponse,
  type WriteResult,
} from "./rpc/kv.ts";
export {
  type MonitorRequest,
  monitorMethod,
  monitorRequestCodec,
  type NodeView,
  nodeViewCodec,
} from "./rpc/monitor.ts";
export {
  type Compaction,
  type DiskUsage,
  nodeStorageMethod,
  type StorageRequest,
  type StorageStatus,
  storageRequestCodec,
  storageStatusCodec,
} from "./rpc/node-storage.ts";
export { matchesFilter, type PrefixFilter, prefixFilterOf } from "./rpc/prefix-filter.ts";
export {
  appendPurgeResponse,
  decodePurgeRequest,
  encodePurgeRequest,
  type PurgeRequest,
  type PurgeResponse,
  purgeMethod,
  readPurgeResponse,
} from "./rpc/purge.ts";
export {
  type RateDemand,
  type RatePart,
  rateDemandsCodec,
  ratePartsCodec,
  ratesMethod,
  wholeRate,
} from "./rpc/rates.ts";
export {
  appendRelayHeader,
  type RelayHeader,
  readRelayHeader,
  relayHeaderBytes,
  relayMethod,
  relayStatus,
} from "./rpc/relay.ts";
export {
  decodeReservationResult,
  type Exclusion,
  encodeReservationResult,
  exclusionCodec,
  type ReservationRequest,
  type ReservationResult,
  reservationLimits,
  reservationMethods,
  reservationRequestCodec,
} from "./rpc/reservations.ts";
export {
  compareRouteVersions,
  noRouteVersion,
  type Route,
  type RouteDelta,
  type RouteMetadata,
  type RouteNode,
  type RoutePage,
  type RoutePosition,
  type RouteTable,
  type RouteVersion,
  routeBytes,
  routeDeltaCodec,
  routePageBytes,
  routePageCodec,
  routeRequestCodec,
  routesMethod,
  routeTableCodec,
  smallTableRoutesMax,
} from "./rpc/routes.ts";
export {
  appendScanPage,
  decodeScanRequest,
  encodeScanRequest,
  type RawPage,
  readScanResponse,
  type ScannedRow,
  type ScanPage,
  type ScanRequest,
  type ScanResponse,
} from "./rpc/scan.ts";
export {
  type RowsDigest,
  type ScrubReply,
  type ScrubRequest,
  scrubMethod,
  scrubRecords,
  scrubReplyCodec,
  scrubRequestCodec,
} from "./rpc/scrub.ts";
export {
  type CacheRequest,
  type CacheResponse,
  cacheRequestCodec,
  cacheResponseCodec,
  sharedCacheMethod,
} from "./rpc/shared-cache.ts";
export {
  type KeyHead,
  type KeyRate,
  keyIdOf,
  type LargeValue,
  parseKeyId,
  type TokenRate,
  type TopReport,
  topReportCodec,
} from "./rpc/top.ts";
export {
  appendVersionsSlice,
  compareNewestFirst,
  decodeVersionsRequest,
  encodeVersionsRequest,
  type ListedVersion,
  readVersionsResponse,
  type SliceStart,
  type VersionKind,
  type VersionSelection,
  type VersionsRequest,
  type VersionsSlice,
  versionKinds,
  versionsMethod,
} from "./rpc/versions.ts";
export {
  advisedHistoryDiskPercent,
  changeSettings,
  defaultSettings,
  describeSettings,
  knownSettings,
  type Settings,
  valueBytesMax,
} from "./settings.ts";
export { sizeLimitBytesMin } from "./size-limit.ts";
export {
  advancingText,
  isWriteOp,
  promotionObstacle,
  standbyChangeBytesMax,
  standbyContactEveryMs,
  standbyContactKey,
  standbyLoadingText,
  standbyPositionKey,
  standbySilentMs,
  standbyText,
} from "./standby.ts";
export {
  hasSecretForm,
  type StoredToken,
  secretPrefix,
  type TokenGrant,
  type TokenReply,
  type TokenRequest,
  type TokenTypes,
  type TokenUse,
  tokenLimits,
  tokenListCodec,
  tokenMethods,
  tokenReplyCodec,
  tokenRequestCodec,
  tokenTrustMs,
  tokenTypes,
} from "./stored-tokens.ts";
export { type KeyspaceTier, keyspaceTiers, type Tier, tierLabel, tiers } from "./tiers.ts";
export {
  formatTime,
  formatTimeToMs,
  parseDurationMs,
  parseTime,
  timeMicrosMax,
} from "./times.ts";
export {
  type AccessLevel,
  accessLevels,
  isTokenName,
  parseTokenLines,
  tokenComment,
  tokenNameRule,
  whyNotRestrictable,
} from "./token-file.ts";
