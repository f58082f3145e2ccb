/**
 * Compatibility APIs: the protocols of other systems over the same keys, so that their clients work
 * unchanged. Imports only `#router/http`, `#router/routing`, `#proto` and `#runtime`.
 * @module
 */
export { ConsulService } from "./consul/service.ts";
export { legacyService } from "./http-stores/service.ts";
export { allCommands as redisCommands, RedisConnectionState } from "./redis/connection-state.ts";
export { Cursors } from "./redis/cursors.ts";
export { Databases } from "./redis/databases.ts";
export { LargeCommands } from "./redis/large-commands.ts";
export { ReplyWriter } from "./redis/reply.ts";
export type { ScriptRunner } from "./redis/scripts/batch.ts";
export { evaluateBatch } from "./redis/scripts/evaluator.ts";
export { Lua } from "./redis/scripts/lua.ts";
export { replyOfPlain } from "./redis/scripts/plain-reply.ts";
export { Scripts } from "./redis/scripts/scripts.ts";
export { ScriptThread } from "./redis/scripts/thread.ts";
export { RedisServer } from "./redis/server.ts";
