/**
 * Everything that crosses a wire or a disk: ids, message and record types, the MessagePack codec, key and
 * range encoding, epochs, error codes. Imports nothing of ours; open to every room.
 * @module
 */

export { parseDurationMs } from "#client/duration";
export {
  type AdminRequest,
  type AdminResponse,
  adminMethod,
  decodeAdminRequest,
  decodeAdminResponse,
  encodeAdminRequest,
  encodeAdminResponse,
} from "./admin.ts";
export { type Ailment, ailments } from "./ailment.ts";
export { type ApiType, apiSchemas, type SchemaName } from "./api/schemas.ts";
export { ByteReader } from "./byte-reader.ts";
export { ByteWriter } from "./byte-writer.ts";
export {
  bytesOfHex,
  compareBytes,
  concatBytes,
  equalBytes,
  hexOf,
  keyBehind,
  latin1Of,
  noBytes,
  prefixEnd,
} from "./bytes.ts";
export {
  type Change,
  type ChangesRequest,
  type ChangesResult,
  changeFields,
  changesMethod,
  decodeChangesRequest,
  decodeChangesResult,
  encodeChangesRequest,
  encodeChangesResult,
  type Position,
  readChange,
} from "./changes.ts";
export { supportedClusterVersion, whyTooOld } from "./cluster-version.ts";
export { decode, decodeRaw, encode, FieldReader, ProtocolError } from "./codec.ts";
export {
  type Attempt,
  checkCommand,
  commandAttempt,
  commandCondition,
  commandDeadline,
  commandGrows,
  commandId,
  commandKey,
  commandKeyspace,
  commandProgram,
  commandStored,
  commandValueBytes,
  commandVersion,
  commandWindow,
  encodeCommand,
  type KvCommand,
  type KvOperation,
  operationTags,
  type PlainOperation,
} from "./command.ts";
export { type Condition, conditionRevisionsMax } from "./condition.ts";
export {
  type Code,
  type CodePolicy,
  type ErrorFacts,
  errorCodes,
  KvorumError,
  type Outcome,
} from "./errors.ts";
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
} from "./expire.ts";
export {
  type Address,
  addressOf,
  type BootId,
  type ClusterId,
  type GroupId,
  isName,
  type NodeId,
  nodeOf,
  placementGroup,
  type ReplicaId,
} from "./ids.ts";
export {
  decodeKeepHistory,
  encodeKeepHistory,
  type KeepHistory,
  keepHistoryTag,
} from "./keep-history.ts";
export {
  dataKey,
  decodeKey,
  defaultSlots,
  encodedKeyOf,
  encodeKey,
  escapeKey,
  evenBoundaries,
  inRange,
  keyBytesMax,
  type Partition,
  rangesOverlap,
  sharedSlot,
  slotBoundary,
  slotOf,
  unescapeKey,
} from "./keys.ts";
export {
  appendFoundRow,
  appendReadRefusal,
  appendReadRequest,
  appendWriteRequest,
  appendWriteResponse,
  type Consistency,
  kvMethods,
  type ReadRefusal,
  type ReadRequest,
  type ReadResponse,
  type ReadResult,
  type ReadTerms,
  readReadRequest,
  readReadResponse,
  readWriteResponse,
  requestedShard,
  requestHeadBytes,
  type WriteResponse,
  type WriteResult,
} from "./kv.ts";
export {
  decodeMergeStep,
  encodeMergeStep,
  type Frozen,
  frozenFields,
  type MergedInto,
  type MergeStep,
  mergeTags,
  readFrozen,
} from "./merge.ts";
export { ofWords, readU16, readU32, readU64, writeSorted } from "./numbers.ts";
export {
  type Membership,
  type PlacementTypes,
  placementMethods,
  placementTypes,
  type VersionedSettings,
} from "./placement/common.ts";
export {
  type ConfContext,
  decodeConfContext,
  encodeConfContext,
  replicasOfConf,
} from "./placement/conf-change.ts";
export {
  decodeJoinReply,
  decodeJoinRequest,
  decodeRegisterReply,
  decodeRegisterRequest,
  encodeJoinReply,
  encodeJoinRequest,
  encodeRegisterReply,
  encodeRegisterRequest,
  type JoinReply,
  type JoinRequest,
  type RegisterReply,
  type RegisterRequest,
} from "./placement/join.ts";
export {
  decodeNodeReport,
  decodeReportReply,
  encodeNodeReport,
  encodeReportReply,
  type LeadReport,
  type LoadReport,
  type NodeInfo,
  type NodeReport,
  type NodeStatus,
  type Order,
  type PeerReport,
  type ReplicaReport,
  type ReportReply,
  type ShardRates,
  type SplitHint,
} from "./placement/reports.ts";
export { type Codec, codecOf, type TypeOf } from "./placement/schema.ts";
export {
  dateMsMax,
  decodeProgram,
  encodeProgram,
  type Guard,
  type Lifetime,
  markKeepMs,
  marksSince,
  type Program,
  programKeys,
  programSince,
  programStepsMax,
  type Step,
  ttlMsMax,
} from "./program.ts";
export {
  decodeProgramAnswer,
  encodeProgramAnswer,
  type IdRefusal,
  type ProgramAnswer,
  type ProgramResult,
  type StepFailure,
  type StepRefusal,
  type StepResult,
} from "./program-answer.ts";
export {
  areNeighbours,
  areOnSameNodes,
  boundaryNear,
  isSameEpoch,
  isSameRange,
  mergedDescriptor,
  slotAt,
  slotsOf,
  splitDescriptors,
} from "./ranges.ts";
export {
  appendRelayHead,
  type RelayHead,
  readRelayHead,
  relayed,
  relayHeadBytes,
  relayMethod,
} from "./relay.ts";
export { idInBatch, isRequestId } from "./request-id.ts";
export {
  decodeRequestLimits,
  encodeRequestLimits,
  firstRequestLimits,
  type RequestLimits,
  requestLimitsTag,
} from "./request-limits.ts";
export {
  decodeRouteDelta,
  decodeRouteTable,
  encodeRouteDelta,
  encodeRouteTable,
  type Route,
  type RouteDelta,
  type RouteNode,
  type RouteTable,
  type RouteVersion,
  routesMethod,
} from "./routes.ts";
export { groupOfRow, groupRow, keyspaceRow, metaTags } from "./rows.ts";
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
} from "./scan.ts";
export {
  changeSettings,
  defaultSettings,
  heldSettings,
  isSettingName,
  knownSettings,
  type Settings,
  valueBytesMax,
} from "./settings.ts";
export {
  checkedCommand,
  commandTag,
  decodeCommand,
  encodeFloor,
  floorTag,
  ownTagMin,
} from "./shard-command.ts";
export {
  consulKeyspace,
  descriptorFields,
  type Epoch,
  isNewerEpoch,
  type KeyspaceDescriptor,
  keyspaceFields,
  type ReplicaDescriptor,
  type ReplicaRole,
  readDescriptor,
  readKeyspace,
  type ShardDescriptor,
  tiles,
} from "./shards.ts";
export { shortText } from "./short-text.ts";
export {
  decodeSplit,
  encodeSplit,
  firstLogIndex,
  firstLogTerm,
  type SplitChild,
  type SplitCommand,
  splitTag,
} from "./split.ts";
export { type AccessLevel, accessLevels, parseTokenLines, tokenComment } from "./token-file.ts";
export {
  contentTypeBytesMax,
  decodeValueRow,
  encodeValueRow,
  expiryOfRow,
  revisionOfRow,
  rowWithoutValue,
  type StoredValue,
  valueRowOf,
} from "./value-row.ts";
export {
  appendOpenedView,
  decodeViewPageRequest,
  encodeViewPageRequest,
  type OpenedView,
  readOpenedView,
  type ViewPageRequest,
  viewIdleMs,
  viewMethods,
} from "./views.ts";
