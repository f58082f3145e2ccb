import { plural } from "#runtime";
import { type AdminContext, type Respond, submit } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";

/**
 * `{shard?}`: compacts each replica's log up to its applied index, so that a replica that needs older entries
 * gets a snapshot. Responds with the number of compacted replicas. Replicas on nodes that are not up are
 * skipped.
 */
export function takeSnapshots(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const shard = parameters.integer("shard", 1);
  parameters.end();
  if (shard !== undefined && !model.shards.has(shard)) {
    throw new AdminError("not_found", `shard ${shard} not found`);
  }
  const shards = shard === undefined ? [...model.shards.keys()] : [shard];
  context.compact(shards, (snapshots) => {
    const what = shard === undefined ? "all shards" : `shard ${shard}`;
    const reason = `operator request: compacted the logs of ${plural(snapshots, "replica")} of ${what}`;
    const command = {
      name: "logs.compacted",
      count: snapshots,
      reason,
      ...(shard === undefined ? {} : { shard }),
    } as const;
    submit(context, { command, status: 200, body: { snapshots }, isOperation: false }, respond);
  });
}
