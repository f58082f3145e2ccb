/** The stores, disks and workloads that `--only large` combines. @module */
import type { DiskDelays } from "#test/support";

export const storeNames = ["kvorum", "baseline", "mongodb"] as const;
export type StoreName = (typeof storeNames)[number];

export const diskNames = ["local", "slow"] as const;
export type DiskName = (typeof diskNames)[number];

export const diskDelays: Readonly<Record<DiskName, DiskDelays>> = {
  local: { readMs: 0, syncMs: 0 },
  slow: { readMs: 1, syncMs: 2 },
};

/**
 * In the order in which they run. Those that write least come first, because a faster store writes more in
 * its turns, which makes the stores' data differ.
 */
export const largeWorkloads = [
  "get",
  "ycsb-c",
  "ycsb-e",
  "ycsb-d",
  "ycsb-b",
  "ycsb-a",
  "ycsb-f",
  "put",
] as const;
export type LargeWorkload = (typeof largeWorkloads)[number];

/** The workloads of a run without `--large-workloads`. */
export const publishedWorkloads: readonly LargeWorkload[] = ["get", "ycsb-e", "ycsb-a", "put"];

/** The names of the table's rows. `load` always runs. */
export const workloadTitles: Readonly<Record<LargeWorkload | "load", string>> = {
  load: "load in key order",
  get: "uniform reads",
  "ycsb-c": "Zipfian reads (YCSB C)",
  "ycsb-e": "short scans (YCSB E)",
  "ycsb-d": "reads of the latest (YCSB D)",
  "ycsb-b": "mostly reads (YCSB B)",
  "ycsb-a": "half reads, half writes (YCSB A)",
  "ycsb-f": "read, then write (YCSB F)",
  put: "uniform overwrites",
};
