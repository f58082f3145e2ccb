import type { Clock } from "#runtime";
import type { AssembledNode } from "../mod.ts";

/** The clients have left if no request has completed for this long. */
const quietMs = 100;
/** Clients that do not follow leaders never leave. */
const departureMsMax = 1_000;

export interface HandOverParts {
  readonly node: AssembledNode;
  readonly clock: Clock;
  /** The number of data requests that the node's listener has completed. */
  readonly servedRequests: () => number;
}

/**
 * Transfers the leaders of a stopping node, and waits until its clients have followed them (R35). Each client
 * does so after its next write, whose response names the new leader. If the node closed its port at once, all
 * clients would fail over together, to a node that has neither their connections nor warm code.
 */
export function handOverLeadersAndClients(parts: HandOverParts, done: () => void): void {
  const { node, clock } = parts;
  const ledBefore = node.shards.ledShards().length;
  node.handOver(() => {
    if (node.shards.ledShards().length >= ledBefore) done();
    else awaitDeparture(parts, clock.nowMs() + departureMsMax, done);
  });
}

function awaitDeparture(parts: HandOverParts, untilMs: number, done: () => void): void {
  const { clock, servedRequests } = parts;
  const servedBefore = servedRequests();
  clock.after(quietMs, () => {
    if (servedRequests() === servedBefore || clock.nowMs() >= untilMs) done();
    else awaitDeparture(parts, untilMs, done);
  });
}
