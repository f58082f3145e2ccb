import {
  appendPurgeResponse,
  appendReadRejection,
  decodePurgeRequest,
  encodePurge,
  type GroupId,
  type ReadRejection,
} from "#proto";
import type { Responder } from "#transport";
import type { PurgeApplied } from "../apply/command.ts";
import type { LocalShards } from "./local-shards.ts";
import { notLeader } from "./not-leader.ts";
import type { Proposal } from "./proposer.ts";

/** `done` receives undefined if the command may not have been applied. */
type Propose = (
  group: GroupId,
  proposal: Proposal<PurgeApplied>,
  done: (applied: PurgeApplied | undefined) => void,
) => void;

/** Proposes the slices of routers' purges. They free space, so they pass on a full disk (R36). */
export class PurgeHandler {
  readonly #shards: LocalShards;
  readonly #propose: Propose;

  constructor(shards: LocalShards, propose: Propose) {
    this.#shards = shards;
    this.#propose = propose;
  }

  /** @throws ProtocolError if the request does not decode; no response is sent */
  handle(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    const request = decodePurgeRequest(message.subarray(start, end));
    const { shard: group, version, keyspace, span } = request;
    const machine = this.#shards.get(group)?.machine;
    const reject = (result: ReadRejection): void =>
      responder.respond(number, { clockMicros: machine?.clockMicros ?? 0, result }, appendReadRejection);
    if (machine === undefined) return reject(this.#shards.redirect(version, keyspace, span.start));
    const redirect = (): void =>
      reject(notLeader(machine.leadership.isLeader ? undefined : machine.leadership.leaderNode));
    if (!machine.leadership.isLeader) return redirect();
    const current = machine.mismatch(version, keyspace, span.start);
    if (current !== undefined) return reject({ kind: "epoch_mismatch", current });
    const proposal: Proposal<PurgeApplied> = {
      resultIfVoid: () => undefined,
      encode: () => encodePurge(request),
      resultOf: (applied) => applied as PurgeApplied,
    };
    this.#propose(group, proposal, (applied) => {
      if (applied === undefined) return redirect();
      const { clockMicros, purged } = applied;
      if (purged === undefined) reject({ kind: "epoch_mismatch", current: [machine.currentDescriptor] });
      else responder.respond(number, { clockMicros, ...purged }, appendPurgeResponse);
    });
  }
}
