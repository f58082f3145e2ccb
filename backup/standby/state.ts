/**
 * The requests for a cluster's standby state, and its description.
 * @module
 */
import type { ApiType } from "#proto";
import { formatTime } from "#proto/times";
import type { Cluster } from "../base/cluster.ts";

export type Status = ApiType<"Standby">;
export type Position = ApiType<"StandbyPosition">;

export const standbyPath = "/v1/admin/standby";

/** @throws BackupError */
export async function fetchStatus(cluster: Cluster): Promise<Status> {
  return (await cluster.open().json({ method: "GET", path: standbyPath })) as Status;
}

export function describeStatus(status: Status): string {
  const { contact, warning } = status;
  return [
    stateText(status),
    ...(contact === undefined ? [] : [contactText(contact)]),
    ...(warning === undefined ? [] : [warning]),
  ].join("; ");
}

function contactText({ age_ms: ageMs, archive: { end, keyspace } }: ApiType<"StandbyContact">): string {
  const partial = keyspace === undefined ? "" : `, and is partial: it holds only keyspace ${keyspace}`;
  return `at the last contact, ${(ageMs / 1000).toFixed(1)} s ago, the archive ended at ${formatTime(end)}${partial}`;
}

function stateText({ state, position, closed, lag_ms: lagMs = 0 }: Status): string {
  const { archive, time, load } = position ?? {};
  switch (state) {
    case "primary":
      return closed === true ? "not a standby: it is closed to clients" : "not a standby: it accepts writes";
    case "read_only":
      return "rejects writes, and follows no archive";
    case "promoting":
      return "its promotion was interrupted, so it still rejects writes: run kvorum promote again";
    case "loading": {
      const unplanned = time === undefined ? "the latest state" : "a large transaction";
      const goal = load === undefined ? unplanned : `the state at ${formatTime(load.to)}`;
      return `loading ${goal} from archive ${archive}; its data is incomplete`;
    }
    default: {
      const lag = `${(lagMs / 1000).toFixed(1)} s behind`;
      return `following archive ${archive}, complete up to ${formatTime(time ?? 0)}, ${lag}`;
    }
  }
}
