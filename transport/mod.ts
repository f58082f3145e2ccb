/**
 * Messages between nodes: the `Transport` port, its packet layer `Mesh` over a `Wire`, and the two wires:
 * NATS and the simulated network. Imports `#proto` and `#runtime` alone.
 * @module
 */
export type { Fence, SyncPoint } from "./fence.ts";
export {
  messagesOf,
  type PacketMessage,
  withBoot,
  withFragments,
  withMessages,
  withoutFence,
  withPosition,
} from "./forgery.ts";
export { type JoinAnswer, JoinExchange, type JoinOptions } from "./join.ts";
export { type TransportLimits, windowsFor } from "./limits.ts";
export {
  calmLink,
  type SimLink,
  SimNetwork,
  type SimNetworkOptions,
  type SimNetworkStats,
} from "./memory.ts";
export { Mesh, type MeshOptions } from "./mesh.ts";
export { connectNats, type NatsOptions } from "./nats.ts";
export type { NatsAccess, NatsLogin, NatsTls } from "./nats-access.ts";
export {
  findNatsServer,
  freePort,
  type NatsServer,
  type NatsServerOptions,
  startNatsServer,
} from "./nats-server.ts";
export { Notices } from "./notices.ts";
export type { AbsenceRule } from "./peers.ts";
export { Request } from "./request.ts";
export { Rpc, type RpcHandler, type RpcOptions, type RpcResult } from "./rpc.ts";
export type { Asker, RequestHandler } from "./rpc-server.ts";
export type { RpcFailure, RpcStats } from "./rpc-stats.ts";
export type { DropReason, TransportStats } from "./stats.ts";
export type { StreamFailure } from "./stream-layout.ts";
export { type IncomingStream, StreamReader, type StreamReceiver } from "./stream-reader.ts";
export { type OutgoingStream, type StreamHandler, type StreamSource, StreamWriter } from "./stream-writer.ts";
export { inboxSubject } from "./subjects.ts";
export type {
  Channel,
  Priority,
  Sender,
  SendResult,
  Transport,
  TransportEvent,
} from "./transport.ts";
export type { Wire, WireHandler } from "./wire.ts";
