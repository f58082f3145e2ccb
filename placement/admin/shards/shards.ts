import { areNeighbours, boundaryNear, encodeKey, inRange, type NodeId, slotOf } from "#proto";
import { plural } from "#runtime";
import { hostConflict } from "../../checkers/jobs.ts";
import { Eligibility } from "../../model/eligibility.ts";
import { type GroupModel, isCaughtUp, isVoter, type Model, type NodeModel } from "../../model/model.ts";
import { isOneSlot } from "../../model/unsplittable.ts";
import { beginMerge, beginMove, beginSplit, beginTransfer, splitAt } from "../../operators/create.ts";
import { layoutOfShard } from "../../planner/build-layout.ts";
import { planScatter, tasksOf } from "../../schedulers/plans.ts";
import { waysMax } from "../../schedulers/rebalance-splits.ts";
import type { Step } from "../../state/records.ts";
import { type AdminContext, type Respond, submit, takeNode, takeShard } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";
import { moveWarnings, warningsField } from "../views/warnings.ts";

/** A shard runs one operation at a time. A background operation is no obstacle, because it is preempted. */
function requireNoOperation({ id, operation, creation }: GroupModel): void {
  if (operation !== undefined && operation.background !== true) {
    throw new AdminError(
      "conflict",
      `operation ${operation.id} is running on shard ${id}: ${operation.reason}`,
    );
  }
  if (creation !== undefined) throw new AdminError("conflict", `shard ${id} is being created`);
}

/** `{id, from, to, dry_run?}` */
export function moveReplica(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const shard = takeShard(model, parameters);
  const from = takeNode(model, parameters, "from");
  const to = takeNode(model, parameters, "to");
  const dryRun = parameters.boolean("dry_run") ?? false;
  parameters.end();
  const held = shard.descriptor.replicas;
  if (!held.some((r) => r.nodeId === from.row.id && isVoter(r))) {
    throw new AdminError("conflict", `${from.row.name} has no replica of shard ${shard.id}`);
  }
  if (held.some((r) => r.nodeId === to.row.id)) {
    throw new AdminError("conflict", `${to.row.name} already has a replica of shard ${shard.id}`);
  }
  requireNoOperation(shard);
  requireMoveTarget(model, shard, from.row.id, to);
  const reason = `operator request: move shard ${shard.id} from ${from.row.name} to ${to.row.name}`;
  const move = { from: from.row.id, to: to.row.id };
  const warnings = moveWarnings(model, shard, move);
  if (dryRun) return respond({ kind: "ok", status: 200, body: { warnings } });
  const command = beginMove(shard, move, { kind: "move_replica", reason, waitForLimiter: true });
  submit(context, { command, status: 202, body: warningsField(warnings), isOperation: true }, respond);
}

function requireMoveTarget(model: Model, shard: GroupModel, from: NodeId, node: NodeModel): void {
  const { row } = node;
  const blocked = (reason: string): never => {
    throw new AdminError("blocked", reason, { blockers: [{ shard: shard.id, node: row.name, reason }] });
  };
  const obstacle = new Eligibility(model).obstacleTo("any", node);
  if (obstacle !== undefined) return blocked(`${row.name} ${obstacle.state} and cannot accept replicas`);
  const conflict = hostConflict(model, shard, from, row.id);
  if (conflict !== undefined) return blocked(conflict);
  const layout = layoutOfShard(model, shard.id);
  const layoutShard = layout.shards.get(shard.id);
  if (layoutShard !== undefined && !layout.fits(layoutShard, row.id, from)) {
    blocked(`${row.name} has too little disk space for shard ${shard.id} (${layoutShard.bytes} bytes)`);
  }
}

/** `{id, to}` */
export function transferLeader(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const shard = takeShard(model, parameters);
  const to = takeNode(model, parameters, "to");
  parameters.end();
  const { id: nodeId, name } = to.row;
  requireNoOperation(shard);
  const reason = `operator request: transfer the leader of shard ${shard.id} to ${name}`;
  const command = beginTransfer(shard, nodeId, { reason });
  if (command === undefined) throw new AdminError("conflict", `${name} is not a voter of shard ${shard.id}`);
  const target = shard.descriptor.replicas.find((r) => r.nodeId === nodeId);
  const blocked = (why: string): never => {
    const blockers = [{ shard: shard.id, node: name, reason: why }];
    throw new AdminError("blocked", why, { blockers });
  };
  if (to.row.membership === "draining") blocked(`${name} is draining and cannot become leader`);
  if (to.liveness !== "up") blocked(`${name} is ${to.liveness}`);
  if (shard.leader === undefined) blocked(`shard ${shard.id} has no leader`);
  if (target !== undefined && !isCaughtUp(shard, target.replicaId))
    blocked(`the replica on ${name} has not caught up`);
  submit(context, { command, status: 202, body: {}, isOperation: true }, respond);
}

/** `{id}` */
export function scatterShard(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const shard = takeShard(model, parameters);
  parameters.end();
  requireNoOperation(shard);
  const tasks = tasksOf(planScatter(model, shard));
  const reason =
    tasks.length === 0
      ? `shard ${shard.id} is already on the least loaded nodes`
      : `operator request: scatter shard ${shard.id} in ${plural(tasks.length, "step")}`;
  const job = { kind: "scatter", reason, shards: [shard.id], total: tasks.length, tasks } as const;
  const command = { name: "job.begin", job } as const;
  submit(context, { command, status: 202, body: {}, isOperation: true }, respond);
}

/** `{id, at?, ways?}`: splits at a user key, or into `ways` shards of about equal size. */
export function splitShard(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const shard = takeShard(model, parameters);
  const at = parameters.key("at");
  const ways = parameters.integer("ways", 2, waysMax);
  parameters.end();
  if (at !== undefined && ways !== undefined)
    throw new AdminError("bad_parameter", "ways: cannot be combined with at");
  requireNoOperation(shard);
  if (isOneSlot(shard)) {
    const reason = `shard ${shard.id} covers a single slot and cannot be split`;
    throw new AdminError("blocked", reason, { blockers: [{ shard: shard.id, reason }] });
  }
  const step: Step =
    at === undefined
      ? { kind: "suggest", by: "size", ways: ways ?? 2 }
      : splitAt(shard, [boundaryAt(shard, at)]);
  const how = at === undefined ? `into ${plural(ways ?? 2, "shard")}` : "at a key";
  const command = beginSplit(shard, `operator request: split shard ${shard.id} ${how}`, step);
  submit(context, { command, status: 202, body: {}, isOperation: true }, respond);
}

/** `{id, with}`: shard `id` takes over the range of the adjacent shard `with`. */
export function mergeShards(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  const target = takeShard(model, parameters);
  const other = parameters.integer("with", 1) ?? 0;
  parameters.end();
  const source = model.shards.get(other);
  if (source === undefined) throw new AdminError("not_found", `shard ${other} not found`);
  if (!areNeighbours(source.descriptor, target.descriptor))
    throw new AdminError("conflict", `shard ${other} is not adjacent to shard ${target.id}`);
  requireNoOperation(source);
  requireNoOperation(target);
  for (const shard of [source, target]) requireAllReplicas(shard);
  const reason = `operator request: merge shard ${source.id} into shard ${target.id}`;
  const command = beginMerge(model, source, target, reason);
  submit(context, { command, status: 202, body: {}, isOperation: true }, respond);
}

/** A merge waits for every replica, so it would only time out if one were missing. */
function requireAllReplicas({ id, health, descriptor }: GroupModel): void {
  const isComplete = health === "healthy" && descriptor.replicas.every((r) => r.role === "voter");
  if (isComplete) return;
  const reason = `shard ${id} is not fully replicated: a merge needs all replicas of both shards`;
  throw new AdminError("blocked", reason, { blockers: [{ shard: id, reason }] });
}

/** Returns the split boundary for a key. In a hash keyspace, the nearest slot boundary inside the shard. */
function boundaryAt(shard: GroupModel, key: Uint8Array): Uint8Array {
  const { descriptor, keyspace } = shard;
  const { partition, slots } = keyspace ?? { partition: "range", slots: 0 };
  const encoded = encodeKey(key, partition, slots);
  if (!inRange(encoded, descriptor.start, descriptor.end)) {
    throw new AdminError("bad_parameter", `at: the key is not in shard ${shard.id}`);
  }
  if (partition === "hash") {
    // The caller has already rejected a shard with a single slot.
    return boundaryNear(slotOf(key, slots), descriptor, slots) ?? encoded;
  }
  if (Buffer.compare(encoded, descriptor.start) === 0) {
    throw new AdminError("bad_parameter", `at: shard ${shard.id} already starts at that key`);
  }
  return encoded;
}
