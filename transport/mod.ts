/**
 * Messaging between nodes: the `Transport` interface, its implementation `Mesh`, RPC on top of it, and the
 * NATS `Wire` below it. The simulated network is in `#transport/testing`.
 * @module
 */

export { firstClusterId, recoveredClusterId, supersedes } from "./mesh/cluster-ids.ts";
export { JoinExchange, type JoinResponse } from "./mesh/join.ts";
export { type TransportLimits, windowsFor } from "./mesh/limits.ts";
export type { LineageCheck, SyncPoint } from "./mesh/lineage.ts";
export { Mesh } from "./mesh/mesh.ts";
export { Notices } from "./mesh/notices.ts";
export { inboxSubject, isBulkSubject } from "./mesh/subjects.ts";
export type { NatsAccess, NatsLogin } from "./nats/access.ts";
export {
  authoritiesProblem,
  authorityExpiryMs,
  certificatesOf,
  identityExpiryMs,
  identityProblem,
} from "./nats/certificates.ts";
export { NatsDialer } from "./nats/nats-wire.ts";
export {
  findNatsServer,
  type NatsServer,
  startNatsServer,
} from "./nats/server.ts";
export { Request } from "./rpc/request.ts";
export { Rpc, type RpcHandler, type RpcResult } from "./rpc/rpc.ts";
export type { RequestHandler, Responder } from "./rpc/server.ts";
export type { RpcFailure } from "./rpc/stats.ts";
export { MovableWire } from "./servers/movable-wire.ts";
export { denialText, PermissionCheck } from "./servers/permission-check.ts";
export { ServerSelector } from "./servers/selector.ts";
export { type Priority, restFactor, type Sender, type Transport, type TransportEvent } from "./transport.ts";
export type { Denial, Wire, WireHandler } from "./wire.ts";
