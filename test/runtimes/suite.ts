/** The checks that every runtime must pass. On workerd, they drive the application from outside. @module */
import type { App } from "./app.ts";

/** Makes the application handle one request. */
export type Invoke = (method: keyof App, id: string) => Promise<void>;

export interface CheckResult {
  readonly name: string;
  /** Absent if the check has passed. */
  readonly error?: string;
}

/** The name of each check, its method, and the number of concurrent requests, in the order of their runs. */
const checks: readonly (readonly [string, keyof App, number])[] = [
  ["the first request ends before its calls", "abandon", 1],
  ["keys, conditions and counters", "keys", 10],
  ["calls that share no HTTP request", "keys", 1],
  ["a later request ends before its calls", "abandon", 1],
  ["batches and scans", "batches", 10],
  ["large values", "largeValues", 1],
  ["transactions on one key", "transactions", 10],
  ["collections", "collections", 10],
  ["producers of one queue", "producer", 10],
  ["workers of queues", "worker", 2],
  ["snapshots", "snapshots", 2],
  ["locks and leases", "leases", 3],
  ["live maps", "liveMaps", 3],
  ["a put beside open watches", "watches", 1],
  ["the driver for unstorage", "adapter", 10],
  ["the admin API", "admin", 2],
  ["aborted calls", "signals", 10],
  ["failover", "failover", 10],
  ["R24: a refused connection", "refusal", 1],
  ["R24: a server that stops after receiving a write", "crash", 1],
];

export async function runSuite(invoke: Invoke): Promise<CheckResult[]> {
  const results: CheckResult[] = [];
  for (const [at, [name, method, requests]] of checks.entries()) {
    const sent = Array.from({ length: requests }, (_, i) => invoke(method, `${at}-${i}`));
    const failure = (await Promise.allSettled(sent)).find((one) => one.status === "rejected");
    results.push(failure ? { name, error: `${failure.reason}` } : { name });
  }
  return results;
}
