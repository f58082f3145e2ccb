/**
 * Routes requests to shards: the route cache, retries and outcomes. The clock, randomness and network are
 * injected, so the simulator runs this code unchanged. Imports only `#transport` (types), `#proto` and
 * `#runtime`.
 * @module
 */
export {
  type AuditActor,
  type AuditEvent,
  AuditLog,
  type AuditResult,
  type AuditTrail,
  serverActor,
} from "./access/audit/audit-log.ts";
export { type AuditFields, auditTarget } from "./access/audit/text.ts";
export type { Account, AccountedRequest, Principal } from "./access/tenants/account.ts";
export { Accounts } from "./access/tenants/accounts.ts";
export { DemandLedger } from "./access/tenants/demand-ledger.ts";
export type { Work } from "./access/tenants/share.ts";
export { TokenTable } from "./access/tokens/token-table.ts";
export { beforeWindow } from "./core/admission/past-window.ts";
export { type ReadPermit, subjectOf } from "./core/admission/read-admission.ts";
export type { AdminOutcome } from "./core/calls/admin-call.ts";
export type { Requested, Requester, RouterLimits } from "./core/calls/in-flight.ts";
export type { ReadSpec } from "./core/calls/replica-read-call.ts";
export type { CallTiming } from "./core/calls/timing.ts";
export type {
  Contributors,
  Failure,
  RangeDeleteOutcome,
  ReadOutcome,
  RouterStats,
  ScannedItem,
  ScanOutcome,
  Served,
  TxnOutcome,
} from "./core/outcome.ts";
export { all, isFailure, type Procedure, run, sleep, wait } from "./core/procedure.ts";
export { Registration } from "./core/routes/registration.ts";
export { RouteCache } from "./core/routes/route-cache.ts";
export { encodedIn, type KeyRange } from "./core/routes/route-map.ts";
export { staleRoutesText } from "./core/routes/staleness.ts";
export { type KeyInterval, KeyTraffic } from "./core/traffic/key-traffic.ts";
export {
  type KeyOwner,
  type PlainWrite,
  plainWriteOf,
  type SessionWrite,
  type TxnIntent,
} from "./core/txn.ts";
export type { InKeyspace, RangeCount, TxnRequest } from "./core/txn-request.ts";
export { commandOpsMax } from "./data/bulk-writes.ts";
export type { VersionsIntent, VersionsOutcome } from "./data/past/listing.ts";
export type { PurgeIntent, PurgeOutcome } from "./data/past/purge.ts";
export { Contributions } from "./data/scan/contributions.ts";
export type { CountIntent, CountOutcome, CountPart } from "./data/scan/count.ts";
export type { DumpOutcome } from "./data/scan/dump-call.ts";
export type { DumpPage, DumpReader } from "./data/scan/dump-reader.ts";
export { Level, type ListedItem } from "./data/scan/level.ts";
export type { RangeDeleteIntent } from "./data/scan/range-delete.ts";
export { itemOverheadBytes } from "./data/scan/scan-merge.ts";
export type { ListedSnapshot } from "./data/snapshots/listing.ts";
export type { OpenOutcome } from "./data/snapshots/opener.ts";
export type {
  CloseOutcome,
  ListOutcome as SnapshotListOutcome,
  OpenIntent,
  RenewOutcome,
  SnapshotRequest,
} from "./data/snapshots/snapshots.ts";
export { confirmReads, isUnchanged, type Reading } from "./data/transactions/confirm-reads.ts";
export { validatedKeysMax } from "./data/transactions/validated-reads.ts";
export {
  BaseWatch,
  type BehindRange,
  type WatchEvent,
  type WatchedChange,
  type WatchListener,
} from "./data/watch/base-watch.ts";
export { decodeToken, encodeToken } from "./data/watch/token.ts";
export type { WatchIntent } from "./data/watch/watches.ts";
export {
  executeGroup,
  executeInBulk,
  executeOps,
  type OpOutcome,
  type OpsRequest,
  opFailureTexts,
} from "./ops.ts";
export type { RouterLoad } from "./router.ts";
export {
  type DumpIntent,
  type ReadIntent,
  Router,
  type ScanIntent,
} from "./router.ts";
export type { GrantIntent } from "./services/leases/grant.ts";
export type { LeaseApi } from "./services/leases/leases.ts";
export type { LeaseOwner } from "./services/leases/limit.ts";
export { type Lease, leaseCondition, leaseRange, lockDelayKey } from "./services/leases/rows.ts";
export { ReservationQueue } from "./services/reservations/queue.ts";
export type { ReservationApi, ReserveIntent } from "./services/reservations/reservations.ts";
export type { CachePeersApi } from "./services/shared-cache/cache-peers.ts";
export { SharedCache } from "./services/shared-cache/shared-cache.ts";
export type { StandbyApi } from "./services/standby/standby.ts";
export type { Span } from "./services/undo/spans.ts";
export {
  type KeySummary,
  runEnds,
  type UndoIntent,
  type UndoneKey,
  type UndoOutcome,
  type UndoPosition,
  undoPasses,
} from "./services/undo/types.ts";
export { Services } from "./services.ts";
