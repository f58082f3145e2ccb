export type { ApiType as Received } from "#proto";
