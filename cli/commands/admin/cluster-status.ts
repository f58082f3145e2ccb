/** Fetches the status of a cluster, and rejects a response that is none. @module */
import type { ApiType } from "#proto";
import type { Admin } from "../../api/admin.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";

type Cluster = ApiType<"Cluster">;

/** The fields that every release sends. */
const basicFields = ["cluster_id", "placement", "nodes", "shards", "can_lose", "config"] as const;
/** Behind the upgrade barrier, the placement leader may be of a release that omits these (R141). */
const laterFields = ["shard_conditions", "survival", "empty_nodes", "tiers", "scrub", "archives"] as const;

/**
 * The status as a placement leader of any release sends it.
 * @throws CommandError if the server is not Kvorum
 */
export async function fetchAnyStatus(admin: Admin): Promise<Cluster> {
  const cluster = await admin.getCluster();
  if (basicFields.every((field) => cluster[field] !== undefined)) return cluster;
  throw new CommandError(
    exitCodes.failed,
    "the response is not the status of a cluster: is this a Kvorum node? Check --url",
  );
}

/** @throws CommandError if the server is not Kvorum, or the status lacks a required field */
export async function fetchFullStatus(admin: Admin): Promise<Cluster> {
  const cluster = await fetchAnyStatus(admin);
  if (laterFields.every((field) => cluster[field] !== undefined)) return cluster;
  const { placement, version } = cluster;
  const what = `the placement leader ${placement.leader} runs an older release, at cluster version ${version}`;
  const advice = "stop all nodes, and start them with this build; kvorum nodes shows the build of each";
  throw new CommandError(exitCodes.failed, `${what}, so its status is incomplete\n  ${advice}`);
}
