/**
 * The HTTP front: what /openapi.json describes, over a `Router`. Imports `#router/routing`, `#proto`, `#runtime`,
 * fastify and prom-client alone.
 * @module
 */
export {
  type AccessLevel,
  authorise,
  authoriseRange,
  fullGrant,
  type Grant,
  grantWithin,
  parseTokenFile,
  ruleOfToken,
  type TokenRule,
} from "./access.ts";
export { base64OfBytes, bufferOf, jsonOfBytes, textIn } from "./byte-values.ts";
export { sandboxHead } from "./data.ts";
export { checkKey, defaultContentType, readContentType } from "./data-request.ts";
export { decodeBytes, decodeText } from "./escapes.ts";
export { fieldValue } from "./exchange.ts";
export { type NodeName, nodeNames, problemOf, servedHead } from "./failures.ts";
export { backlog, connectionsMax, type HttpLimits, type Service } from "./http-listener.ts";
export { parseJson } from "./json-body.ts";
export { answerMethods } from "./methods.ts";
export { counterSamples, gauge, type Sample } from "./metrics.ts";
export { openApi } from "./openapi.ts";
export { checkStep } from "./operations.ts";
export type { Readiness } from "./pages.ts";
export { Problem } from "./problem.ts";
export { badParameter, Query } from "./query.ts";
export { firstReadWindow, nextReadWindow } from "./read-window.ts";
export { splitUrl, type Target } from "./routes.ts";
export { readsMaxOf, Sequence, type Task } from "./sequence.ts";
export { type Behind, HttpServer, type HttpServerOptions } from "./server.ts";
export type { ServerExchange } from "./server-exchange.ts";
export {
  outcomeOfStep,
  perform,
  type StepOutcome,
  type StepsRequest,
  stepFailureTexts,
} from "./step-outcome.ts";
export { renewIdentity, secureOptions, type TlsIdentity } from "./tls.ts";
export {
  countedBytesMin,
  stalledMs,
  tooMuchUnreadText,
  UnreadAnswers,
  unreadBytesSoftMax,
} from "./unread.ts";
