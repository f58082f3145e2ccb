import { type Address, joinRequestCodec, nodeOf } from "#proto";
import type { Cancel, Clock, Random } from "#runtime";
import { decodeJoinPacket, encodeJoinPacket, kindRequest, kindResponse } from "../mesh/join.ts";
import { inboxSubject, joinAddress, packetSubject, sourceOf } from "../mesh/subjects.ts";
import type { Wire } from "../wire.ts";

const echoTimeoutMs = 2_000;
const listenMs = 500;
const nodesMax = 65_536;
/** Above the ids of every `JoinExchange`, which receives the same responses. */
const idMin = 2 ** 31;

/** The nodes that respond through one server. A node is in the reach of its own server. */
export type Reach = ReadonlySet<Address>;

export interface ReachOptions {
  readonly clusterName: string;
  readonly self: Address;
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * Finds the reach of a wire's server with a join probe, to which the nodes of every build respond. The wait
 * begins after an echo that follows the probe, so that a backlog on the connection hides no node.
 * @param done - receives undefined if the server does not respond, or if the connection was lost
 */
export function measureReach(
  wire: Wire,
  { clusterName, self, clock, random }: ReachOptions,
  done: (reach: Reach | undefined) => void,
): void {
  if (!wire.connected) return clock.soon(() => done(undefined));
  const { epoch } = wire;
  const probeId = idMin + random.below(idMin - 1);
  const echoId = probeId + 1;
  const nodes = new Set<Address>();
  let awaitsEcho = true;
  const finishAfter = (delayMs: number, reach: Reach | undefined): Cancel =>
    clock.after(delayMs, () => {
      awaitsEcho = false;
      // After a stall, first read the responses that are waiting in the socket (R15).
      clock.soon(() => {
        unsubscribe();
        done(wire.connected && wire.epoch === epoch ? reach : undefined);
      });
    });
  const cancelTimeout = finishAfter(echoTimeoutMs, undefined);
  const unsubscribe = wire.subscribe(inboxSubject("main", clusterName, self), (subject, data) => {
    const packet = decodeJoinPacket(data);
    if (packet?.kind !== kindResponse) return;
    const from = sourceOf(subject);
    if (packet.id === probeId && nodeOf(from) !== undefined && nodes.size < nodesMax) nodes.add(from);
    if (packet.id !== echoId || !awaitsEcho) return;
    awaitsEcho = false;
    cancelTimeout();
    finishAfter(listenMs, nodes);
  });
  // The probe has no reply subject: a `JoinExchange` would count its "no responders" as its own (R30).
  const probe = encodeJoinPacket(kindRequest, probeId, joinRequestCodec.encode({ kind: "probe" }));
  wire.publish(packetSubject("main", clusterName, joinAddress, self), probe);
  const echo = encodeJoinPacket(kindResponse, echoId, new Uint8Array(0));
  wire.publish(packetSubject("main", clusterName, self, self), echo);
}
