/**
 * The formats, algorithms and settings that servers, backups and every command share with the client. This
 * entry point loads none of the client's calls.
 * @module
 */

export { parseAgoMs, parseDuration, parseTypedDurationMs } from "./arguments/duration-grammar.ts";
export { type Backoff, backoffMs } from "./base/backoff.ts";
export { ReadSpreader, saturatedMsMax } from "./base/read-spreader.ts";
export { type RecordedPage, recount } from "./keys/recount.ts";
export { UndoRun } from "./keys/undo-run.ts";
export { fnv1a } from "./requests/route-table.ts";
export { proxyEnvOf } from "./requests/transport/agents.ts";
export {
  acknowledgedBytesMin,
  channelFrameBytesMax,
  channelProtocol,
  channelWatchesMax,
  encodeFrames,
  encodePieces,
  type Frame,
  FrameReader,
  framesMax,
  multiplexType,
} from "./requests/transport/frames.ts";
export { isJson, isJsonType } from "./values/json-check.ts";
