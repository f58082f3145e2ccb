export type { Received } from "#proto/responses";
