import { defaultSlots, evenBoundaries, systemKeyspace } from "#proto";
import { plural } from "#runtime";
import { planKeyspace } from "../../checkers/keyspaces.ts";
import type { Model, NodeModel } from "../../model/model.ts";
import type { Command } from "../../state/commands.ts";
import { findKeyspace } from "../../state/state.ts";
import { type AdminContext, type Respond, submit } from "../request/context.ts";
import { AdminError, type Parameters } from "../request/parameters.ts";

/**
 * Creates the internal keyspace unless it exists. Routers request this on first use; no HTTP route leads
 * here.
 */
export function ensureSystemKeyspace(context: AdminContext, parameters: Parameters, respond: Respond): void {
  const { model } = context;
  parameters.end();
  if (findKeyspace(model.state, systemKeyspace) !== undefined)
    return respond({ kind: "ok", status: 200, body: {} });
  submit(context, { command: planSystemKeyspace(model), status: 200, body: {}, isOperation: false }, respond);
}

/**
 * One shard, which splits like any other. Where another keyspace could not be created, a down or drained node
 * gets a replica if a quorum is up.
 */
function planSystemKeyspace(model: Model): Command {
  const { replicas } = model.settings;
  const spec = { keyspace: systemKeyspace, partition: "hash", slots: defaultSlots(1), replicas } as const;
  const planned = planKeyspace(model, { ...spec, shards: 1 });
  if (typeof planned !== "string") return planned;
  const rank = ({ usable, liveness, row }: NodeModel): number =>
    usable ? 0 : (row.membership === "decommissioning" ? 3 : 1) + Number(liveness !== "up");
  const members = [...model.nodes.values()].filter(({ row }) => row.membership !== "decommissioned");
  const chosen = members.sort((a, b) => rank(a) - rank(b)).slice(0, replicas);
  const up = chosen.filter(({ liveness }) => liveness === "up");
  if (chosen.length < replicas || up.length <= replicas / 2) throw new AdminError("blocked", planned);
  const nodes = chosen.map(({ row }) => row.id);
  const reason = `keyspace ${systemKeyspace}: 1 shard with ${plural(replicas, "replica")}`;
  return {
    name: "keyspace.create",
    ...spec,
    bounds: evenBoundaries(spec.slots, 1),
    placements: [nodes],
    reason,
  };
}
