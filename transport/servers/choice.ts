/**
 * Decides whether another NATS server is better than the current one (R109). The module does no I/O.
 * @module
 */
import type { Address } from "#proto";
import type { ServerWire } from "../wire.ts";
import type { Reach } from "./reach.ts";

/** Consecutive rounds that must favour a server before the move. */
const roundsNeeded = { reach: 2, tie: 5, preference: 3 } as const;

/** What one round has found out about a server. */
export interface Survey {
  readonly server: string;
  readonly rank: number;
  readonly reach: Reach;
}

export interface Choice {
  readonly server: string;
  readonly reason: "reach" | "preference";
  readonly roundsNeeded: number;
}

/**
 * The position of the first preference that a server matches; after the last one if it matches none.
 * @param preferences - URLs, or labels such as `zone=a` among the comma-separated parts of a server's name
 */
export function rankOf(
  { server, serverName }: Pick<ServerWire, "server" | "serverName">,
  preferences: readonly string[],
): number {
  const names = [server, ...serverName.split(",")];
  const rank = preferences.findIndex((preference) => names.includes(preference));
  return rank < 0 ? preferences.length : rank;
}

/**
 * A server is better if it reaches more peers, or if it is preferred and reaches every node that the current
 * one does. Nodes that are down are missing from every reach, so they cause no move.
 */
export function chooseServer(self: Address, current: Survey, others: readonly Survey[]): Choice | undefined {
  const peersOf = ({ reach }: Survey): number => reach.size - Number(reach.has(self));
  const isNearer = ({ rank, reach }: Survey): boolean =>
    rank < current.rank && reach.size > 0 && [...current.reach].every((node) => reach.has(node));
  const [best] = others
    .filter((other) => peersOf(other) > peersOf(current) || isNearer(other))
    .sort(
      (a, b) =>
        peersOf(b) - peersOf(a) ||
        b.reach.size - a.reach.size ||
        lowestOf(a) - lowestOf(b) ||
        a.rank - b.rank,
    );
  if (best === undefined) return undefined;
  const { server } = best;
  if (peersOf(best) === peersOf(current))
    return { server, reason: "preference", roundsNeeded: roundsNeeded.preference };
  // Two sides of equal size would exchange their servers, so the side with the lowest node id waits for the
  // other. It moves in the end, because the other side may be unable to.
  const waits = best.reach.size === current.reach.size && lowestOf(current) < lowestOf(best);
  return { server, reason: "reach", roundsNeeded: waits ? roundsNeeded.tie : roundsNeeded.reach };
}

function lowestOf({ reach }: Survey): number {
  return [...reach].reduce((lowest, node) => Math.min(lowest, Number(node)), Number.MAX_SAFE_INTEGER);
}
