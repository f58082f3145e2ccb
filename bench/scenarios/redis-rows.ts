/** The rows of the part `redis`: a command and the length of its pipelines, or the shared connection. */
export const redisRows = ["SET-1", "SET-16", "GET-1", "GET-16", "shared"] as const;
export type RedisRow = (typeof redisRows)[number];
