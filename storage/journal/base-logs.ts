import { keyAfter } from "#proto";
import { invariant } from "#runtime";
import type { Engine } from "../contract/engine.ts";
import { LogRows, readLogKey, writeLogKey } from "./log-rows.ts";

/**
 * Finds the Raft log entries in the base: those that were moved there, or all entries of a directory that had
 * no journal. Reads only the first and last entry of each log.
 */
export function logsInBase(base: Engine): LogRows {
  const logs = new LogRows();
  const first = (start: Uint8Array): Uint8Array | undefined =>
    base.scan({ family: "raft", start }, { limit: 1 }).rows[0];
  for (let key = first(new Uint8Array(0)); key !== undefined;) {
    const from = readLogKey(key, 0, key.length);
    if (from === undefined) {
      key = first(keyAfter(key));
      continue;
    }
    const end = writeLogKey({ log: from.log + 1, counter: 0 });
    const [last] = base.scan({ family: "raft", start: key, end }, { limit: 1, reverse: true }).rows;
    invariant(last !== undefined, "a range contains the row at its start");
    logs.markInBase(from);
    // Another key with the same prefix may follow the entries. The last index is then unknown, so assume the
    // maximum.
    logs.markInBase(readLogKey(last, 0, last.length) ?? { log: from.log, counter: Number.MAX_SAFE_INTEGER });
    key = first(end);
  }
  return logs;
}
