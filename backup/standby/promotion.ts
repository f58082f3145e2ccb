/**
 * The operator's changes of a cluster's standby state (R82).
 * @module
 */

import type { ApiType } from "#proto";
import { type Cluster, keyspaceNamesOf, sendJson, snapshotKeyspacesMax } from "../base/cluster.ts";
import type { Environment } from "../base/environment.ts";
import { BackupError, isTransient } from "../base/errors.ts";
import { fetchStatus, type Status, standbyPath } from "./state.ts";

const pollMs = 250;
/**
 * Limit of the tries of a change of state. The change waits up to five seconds for a router that has just
 * stopped, which outlasts one request.
 */
const triesMax = 4;

/** Makes a cluster reject writes, and waits for those in flight. */
export async function enterStandby(cluster: Cluster): Promise<void> {
  await sendRepeatable(cluster, "PUT", standbyPath, {});
  await awaitWritesInFlight(cluster);
}

export async function promoteStandby(cluster: Cluster, promotion: ApiType<"Promotion">): Promise<Status> {
  return (await sendRepeatable(cluster, "POST", "/v1/admin/promote", promotion)) as Status;
}

/** The barrier of a snapshot passes only after every write that a shard has accepted is applied (R54). */
async function awaitWritesInFlight(cluster: Cluster): Promise<void> {
  const names = [...(await keyspaceNamesOf(cluster))];
  try {
    while (names.length > 0)
      await cluster.withSnapshot(names.splice(0, snapshotKeyspacesMax), async () => {});
  } catch (error) {
    if (!(error instanceof BackupError)) throw error;
    const what = "the cluster rejects writes, but earlier ones may still be in flight: repeat the command";
    throw new BackupError("unknown", `${error.message}\n  ${what}`);
  }
}

/**
 * Waits until the standby has every transaction up to a time.
 * @param onWait - called once, if `first` is earlier
 */
export async function awaitPosition(
  { cluster, sleep }: Environment,
  first: Status,
  untilMicros: number,
  onWait: () => void,
): Promise<Status> {
  for (let status = first; ; status = await fetchStatus(cluster)) {
    const { state, position } = status;
    const isWhole = state !== "loading" && state !== "read_only";
    if (isWhole && (position?.time ?? 0) >= untilMicros) return status;
    if (state !== "loading" && state !== "following")
      throw new BackupError("failed", `the cluster follows no archive, so it cannot reach --until`);
    if (status === first) onWait();
    await sleep(pollMs);
  }
}

/** Sends a request that is safe to repeat. */
export async function sendRepeatable(
  cluster: Cluster,
  method: "PUT" | "POST",
  path: string,
  body: object,
): Promise<unknown> {
  let inDoubt: BackupError | undefined;
  for (let tries = 1; ; tries++) {
    try {
      return await sendJson(cluster, method, path, body);
    } catch (error) {
      if (!isTransient(error)) throw error;
      if (error.kind === "unknown") inDoubt = error;
      const { kind, message } = inDoubt ?? error;
      if (tries === triesMax) throw new BackupError(kind, `${message}\n  repeat the command to finish`);
    }
  }
}
