/**
 * What the adapters, the dashboard and the command use of the client besides its public names. This entry
 * point loads the whole client, so the command takes some public names from here too.
 * @module
 */
export { type AdapterAccess, adapterAccess } from "./adapter-access.ts";
export {
  type Check,
  fields,
  ignore,
  is,
  isObject,
  mismatch,
  nullable,
  once,
  rejectUndefined,
  type Table,
  type Warn,
} from "./arguments/check.ts";
export { badParameter, KvorumError } from "./base/errors.ts";
export { clientOver, lockWithGrace } from "./kvorum.ts";
export {
  checkIds,
  directoryPrefix,
  type FoundJob,
  type ListedJob,
  QueueDirectory,
  type QueueStatus,
} from "./queues/directory.ts";
export { Caller, type CallerOptions, type Failure, type Query, type Request } from "./requests/caller.ts";
export { type ChangePart, partsHeaders, takeChanges } from "./requests/change-parts.ts";
export { defaultFetch, defaultSeams, defaultWarn } from "./requests/transport/defaults.ts";
export { escapeKey, fromJson, isWellFormed, textOf, toJson, utf8Of } from "./values/bytes.ts";
export { anyValue, bytes, contentTypeOf } from "./values/codec.ts";
