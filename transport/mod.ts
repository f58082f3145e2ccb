/**
 * Messaging between nodes: the `Transport` interface, its implementation `Mesh`, RPC on top of it, and the
 * NATS `Wire` below it. The simulated network is in `#transport/testing`.
 * @module
 */

export { JoinExchange, type JoinOptions, type JoinResponse } from "./mesh/join.ts";
export { type TransportLimits, windowsFor } from "./mesh/limits.ts";
export type { LineageCheck, SyncPoint } from "./mesh/lineage.ts";
export { Mesh, type MeshOptions } from "./mesh/mesh.ts";
export { Notices } from "./mesh/notices.ts";
export type { AbsenceRule } from "./mesh/peers.ts";
export type { DropReason, TransportStats } from "./mesh/stats.ts";
export { inboxSubject } from "./mesh/subjects.ts";
export type { NatsAccess, NatsLogin, NatsTls } from "./nats/access.ts";
export { authoritiesProblem, identityProblem } from "./nats/certificates.ts";
export { connectNats, type NatsOptions } from "./nats/nats-wire.ts";
export {
  findNatsServer,
  freePort,
  type NatsServer,
  type NatsServerOptions,
  startNatsServer,
} from "./nats/server.ts";
export { Request } from "./rpc/request.ts";
export { Rpc, type RpcHandler, type RpcOptions, type RpcResult } from "./rpc/rpc.ts";
export type { RequestHandler, Responder } from "./rpc/server.ts";
export type { RpcFailure, RpcStats } from "./rpc/stats.ts";
export type {
  Channel,
  Priority,
  Sender,
  SendResult,
  Transport,
  TransportEvent,
} from "./transport.ts";
export type { Wire, WireHandler } from "./wire.ts";
