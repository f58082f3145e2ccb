import { formatTime, type KeyspaceDescriptor, keepsHistory } from "#proto";
import type { Failure } from "../outcome.ts";

/**
 * The failure for a time before the window (R77).
 * @param earliestMicros - the first readable time
 */
export function beforeWindow(micros: number, earliestMicros: number): Failure {
  const earliest = `${formatTime(earliestMicros)} (commit time ${earliestMicros})`;
  const detail = `${formatTime(micros)} is before the window of key history, which starts at ${earliest}`;
  return { kind: "failed", code: "compacted", detail, earliestMicros, attempts: 0 };
}

/**
 * Returns the reason, if the router knows one, why a keyspace's past cannot be read.
 * @param micros - undefined for a listing without a latest time
 */
export function checkPast(keyspace: KeyspaceDescriptor, micros: number | undefined): Failure | undefined {
  const { name, recoveredMicros = 0 } = keyspace;
  if (!keepsHistory(keyspace)) {
    const detail = `keyspace ${name} keeps no key history; switch it on with: kvorum keyspaces set ${name} --history 24h`;
    return { kind: "failed", code: "compacted", detail, attempts: 0 };
  }
  // A recovery may have lost writes of one shard on which those of another depend (R43).
  return micros !== undefined && micros < recoveredMicros ? beforeWindow(micros, recoveredMicros) : undefined;
}
