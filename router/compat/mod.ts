/**
 * Forms of other systems over the same keys, so that their users can come over. Imports `#router/http`, `#router/routing`,
 * `#proto` and `#runtime` alone.
 * @module
 */
export { ConsulService } from "./consul/service.ts";
export { type EarlierOptions, earlierForms } from "./legacy/service.ts";
export { RedisServer, type RedisServerOptions } from "./redis/server.ts";
