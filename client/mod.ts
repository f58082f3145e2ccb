/**
 * The Kvorum client for Node and browsers: `import { Kvorum } from "kvorum"`. It calls the HTTP API through
 * `node:http` in Node, and through `fetch` elsewhere.
 * @module
 */

// A bundle has its modules in the order of these exports, and compresses better with related ones together.
// biome-ignore-all assist/source/organizeImports: the exports go from the lowest layer to the highest
export {
  type Attempt,
  type Code,
  type Issue,
  KvorumError,
  type Result,
  unavailableShardOf,
} from "./base/errors.ts";
export type { Fetch, Seams } from "./base/seams.ts";
export type { TlsOptions } from "./base/tls.ts";
export type { Span, SpanFacts, Traced, Tracer } from "./base/tracer.ts";
export type {
  Attach,
  BehindRange,
  Call,
  Change,
  CommonPrefix,
  Consistency,
  Counted,
  Delimited,
  Done,
  Duration,
  Entry,
  HistoryOptions,
  If,
  Json,
  KeepTtl,
  Key,
  KeyChange,
  Keys,
  Labelled,
  Lease,
  LeaseOptions,
  Level,
  LevelPage,
  Listing,
  Live,
  LiveOptions,
  LiveStatus,
  Lock,
  LockOptions,
  OnInvalid,
  Ordered,
  OrderedChange,
  Page,
  Purge,
  PutManyOptions,
  Range,
  Read,
  Refused,
  Scan,
  ScanOptions,
  Time,
  Value,
  Version,
  Watch,
  WatchOptions,
  Writable,
  Write,
} from "./base/types.ts";
export {
  bytes,
  type Codec,
  counter,
  type InferOutput,
  type JsonOptions,
  json,
  type StandardSchemaV1,
  text,
} from "./values/codec.ts";
export { parseTuple, type TuplePart, tuple } from "./values/tuple.ts";
export type { BatchResults } from "./requests/batch.ts";
export {
  type Condition,
  type Conditions,
  inKeyspace,
  type Operation,
  type Operations,
  op,
  type PutOperationOptions,
  when,
} from "./requests/operations.ts";
export type { Snapshot, SnapshotKeys, SnapshotKeyspace, SnapshotOptions } from "./snapshots/snapshot.ts";
export { outsideTransaction } from "./transactions/outside-writes.ts";
export type { Transaction, TransactionResult, WithoutResults } from "./transactions/txn.ts";
export type { AddOptions, CronFunction, QueueOptions, TxQueue } from "./queues/jobs/types.ts";
export type {
  Tx,
  TxKeys,
  TxOptions,
  TxPutOptions,
  TxScan,
  TxScanOptions,
} from "./transactions/callback/types.ts";
export type { SkippedKey, SkipReason, Undone, UndoOptions } from "./keys/undo.ts";
export type {
  Added,
  FailedJob,
  Job,
  JobInfo,
  JobState,
  Queue,
  QueueCounts,
  Rate,
  Schedule,
  ScheduleOptions,
  WorkOptions,
} from "./queues/types.ts";
export type {
  AnyIndexes,
  BuildReport,
  Collection,
  CollectionOptions,
  Duplicate,
  Index,
  Indexes,
  IndexOptions,
  IndexRange,
  IndexValue,
  MultiIndexOptions,
  TxCollection,
  TxIndex,
  TxUniqueIndex,
  UniqueIndex,
} from "./collections/types.ts";
export type { Admin, ClientAdmin, PlanOptions, ScrubAdmin } from "./admin/admin.ts";
export type { View } from "./view.ts";
export { type Addresses, Kvorum, type KvorumOptions } from "./kvorum.ts";
