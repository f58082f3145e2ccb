/**
 * Compatibility APIs: the protocols of other systems over the same keys, so that their clients work unchanged. Imports
 * only `#router/http`, `#router/routing`, `#proto` and `#runtime`.
 * @module
 */
export { ConsulService } from "./consul/service.ts";
export { type LegacyOptions, legacyService } from "./legacy/service.ts";
export { Cursors } from "./redis/cursors.ts";
export { Databases } from "./redis/databases.ts";
export { ReplyWriter } from "./redis/reply.ts";
export { RedisServer, type RedisServerOptions } from "./redis/server.ts";
export { Session } from "./redis/session.ts";
