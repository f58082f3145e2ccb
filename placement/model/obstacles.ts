import { isStaying, type Model, type NodeModel } from "./model.ts";

/** The members that can receive no replica now, but can again without a change of the cluster's size. */
export function unusableNodes({ nodes }: Model): NodeModel[] {
  return [...nodes.values()].filter(({ usable, row }) => !usable && isStaying(row.membership));
}

/** Why these unusable nodes can receive no replica, and what to do about the first. */
export function obstacleText(nodes: readonly NodeModel[]): string {
  const causes = nodes.slice(0, 3).map((node) => `${node.row.name} ${obstacleOf(node).state}`);
  const remedy = nodes[0] === undefined ? "" : obstacleOf(nodes[0]).remedy;
  return `${causes.join(", ")}: ${remedy}`;
}

function obstacleOf({ row, liveness, reported, damage }: NodeModel): { state: string; remedy: string } {
  const { name } = row;
  if (liveness === "down") return { state: "is down", remedy: `start ${name} or another node` };
  const remedy = `try again when ${name} is up`;
  if (liveness === "suspect") return { state: "is suspect", remedy };
  if (damage !== undefined) return { state: "has a damaged store", remedy: "try again after its repair" };
  if (reported === undefined) return { state: "has not reported yet", remedy };
  if (row.membership === "draining") return { state: "is draining", remedy: `undrain ${name}` };
  return { state: "has a clock that is off", remedy: `correct the clock of ${name}` };
}
