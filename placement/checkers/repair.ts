import { isVacancy } from "#proto";
import { selectUnsteady } from "../model/cohorts.ts";
import { deadNodes, type Model, nameOf } from "../model/model.ts";
import type { Steps } from "../model/steps.ts";
import { beginMoves } from "../operators/create.ts";
import { buildLayout } from "../planner/build-layout.ts";
import { evacuateInSteps } from "../planner/replica-moves.ts";
import type { Command } from "../state/commands.ts";

/** The delay before a failed repair is retried. It is short, because one more failure may cost the quorum. */
const repairCooldownMs = 5_000;
/** Far more than one pass can start. After the loss of a zone, every shard needs a move. */
const movesPerPass = 2_000;

/** Rebuilds the replicas of dead nodes on other nodes. It runs even if `rebalance_enabled` is off. */
export function* checkRepair(model: Model): Steps<Command[]> {
  const dead = deadNodes(model);
  if (dead.size === 0) return [];
  const options = { background: true, cooldownMs: repairCooldownMs, leaving: dead, select: selectUnsteady };
  const healthy = yield* evacuateInSteps(buildLayout(model, options), dead, movesPerPass);
  const { moves } =
    healthy.moves.length > 0 || healthy.stuck.length === 0
      ? healthy
      : yield* evacuateInSteps(buildLayout(model, { ...options, allowSlowDisks: true }), dead, movesPerPass);
  return beginMoves(model, moves, "repair", ({ shard, from, to }) => {
    const fate = model.nodes.has(from) ? "is down" : "was deleted";
    const why = isVacancy(from) ? "a voter is vacant" : `${nameOf(model, from)} ${fate}`;
    return `${why}: rebuild its replica of shard ${shard} on ${nameOf(model, to)}`;
  });
}
