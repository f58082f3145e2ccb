/** The calls whose cost is measured under saturation. A suffix is the number of shards that a call writes. */
export const crossingCalls = [
  "put",
  "get",
  "two-puts-1",
  "two-puts-2",
  "transfer-1",
  "transfer-2",
  "lease",
  "index-put",
  "job",
] as const;
export type CrossingCall = (typeof crossingCalls)[number];
