import { type Checker, deadNodes, nameOf } from "../model/model.ts";
import { beginMoves } from "../operators/create.ts";
import { draftOf } from "../planner/build-layout.ts";
import { evacuate } from "../planner/replica-moves.ts";

/** A repair that failed is tried again after this, ms: the next death may be the last one too many. */
const repairRestMs = 5_000;

/** Replicas on nodes that are gone for good are made again elsewhere. Runs whatever the settings are. */
export const checkRepair: Checker = (model) => {
  const dead = deadNodes(model);
  if (dead.size === 0) return [];
  const options = { background: true, restMs: repairRestMs };
  const well = evacuate(draftOf(model, options), dead);
  const { moves } =
    well.moves.length > 0 || well.stuck.length === 0
      ? well
      : evacuate(draftOf(model, { ...options, slowToo: true }), dead);
  return beginMoves(model, moves, "repair", ({ shard, from, to }) => {
    const node = model.nodes.get(from);
    const why =
      node === undefined
        ? `${nameOf(model, from)} was deleted`
        : `${node.row.name} has been down for longer than ${model.settings.down_after_ms} ms`;
    return `${why}: rebuild its replica of shard ${shard} on ${nameOf(model, to)}`;
  });
};
