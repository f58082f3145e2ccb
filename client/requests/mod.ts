/**
 * Requests with failover, for the commands that do not need the rest of the client, and start faster
 * without it.
 * @module
 */

export {
  Caller,
  type CallOptions,
  type CallPolicy,
  type Failure,
  type Query,
  type Reader,
  type Reply,
  type Request,
  replyOf,
} from "./caller.ts";
export { type ChangePart, type ChangesPage, partsHeaders, takeChanges } from "./change-parts.ts";
export { defaultSeams } from "./transport/defaults.ts";
export type { HttpFetch, HttpResponse } from "./transport/http.ts";
export { nodeTransport } from "./transport/node-transport.ts";
export { schemeAdvice } from "./transport/platform.ts";
