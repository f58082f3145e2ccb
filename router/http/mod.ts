/**
 * The HTTP server of a node or stateless router: the API that /openapi.json describes, on top of a `Router`.
 * @module
 */

export { commonMetrics, type MetricDefinition, type MetricValues, nodeMetrics } from "./api/metrics.ts";
export { openApi } from "./api/openapi.ts";
export { Problem } from "./api/problem.ts";
export { actorOf, plainAddress, RequestAudit, resultOfFailure } from "./audit/request-audit.ts";
export {
  type AccessLevel,
  authorise,
  authoriseLevel,
  authoriseRange,
  fullPermissions,
  type Permissions,
  parseTokenFile,
  permissionsWithin,
  type TokenRule,
} from "./auth/access.ts";
export { Authenticator, type TokenSources } from "./auth/authenticator.ts";
export { deletableBy, leaseOwnerOf } from "./handlers/coordination/leases.ts";
export { type NodeName, nodeNames, problemOf, servedHead } from "./handlers/failures.ts";
export { sandboxHead } from "./handlers/keys/key.ts";
export { readsMaxOf } from "./handlers/keys/sequence.ts";
export type { ActivityQuery, ClusterMonitor } from "./handlers/pages/dashboard.ts";
export type { ClusterTop, HotKey } from "./handlers/pages/top.ts";
export { headFields } from "./handlers/results.ts";
export { readAttribution } from "./request/attribution.ts";
export { base64OfBytes, bufferOf, bytesIn, jsonOfBytes, textIn } from "./request/byte-values.ts";
export { checkKey, defaultContentType, readContentType } from "./request/data-request.ts";
export { decodeBytes, decodeText } from "./request/escapes.ts";
export { parseJson } from "./request/json-body.ts";
export { checkOp } from "./request/operations.ts";
export { requirePlace } from "./request/places.ts";
export { badParameter, Query } from "./request/query.ts";
export { splitUrl } from "./request/target.ts";
export { addRoute } from "./server/add-route.ts";
export { ConnectionLimit, connectionsMax, surplusConnectionsMax } from "./server/connection-limit.ts";
export { fieldValue } from "./server/exchange.ts";
export { backlog } from "./server/listener.ts";
export { latencyBoundsMs } from "./server/metrics.ts";
export { firstReadWindow, nextReadWindow } from "./server/read-window.ts";
export { HttpServer, type HttpServerOptions } from "./server/server.ts";
export type { ServerExchange } from "./server/server-exchange.ts";
export type { Backend, HttpLimits, Service } from "./server/service.ts";
export { SlowLog } from "./server/slow-log.ts";
export { renewIdentity, secureOptions, type TlsIdentity } from "./server/tls.ts";
export {
  countedBytesMin,
  stalledMs,
  tooMuchUnreadText,
  UnreadResponses,
  unreadBytesSoftMax,
} from "./server/unread.ts";
export { serveWhileWaiting, type WaitingState } from "./server/waiting-server.ts";
