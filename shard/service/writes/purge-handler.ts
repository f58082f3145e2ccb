import {
  appendPurgeResponse,
  appendReadRejection,
  decodePurgeRequest,
  encodePurge,
  type PurgeRequest,
  type ReadRejection,
  standbyText,
} from "#proto";
import type { GroupHost } from "#raft/host";
import { type Clock, type StepLimits, StepTimeout } from "#runtime";
import type { Responder } from "#transport";
import type { PurgeApplied } from "../../apply/command.ts";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import { type BlockedRead, blockerOfRead, type ReadWaits } from "../../locking/read-waits.ts";
import { rangeFootprint } from "../../transactions/footprint.ts";
import type { LocalShards } from "../replicas/local-shards.ts";
import { redirectFrom } from "../replicas/not-leader.ts";
import type { ProposeMaintenance } from "../replicas/proposer.ts";
import type { WriteGate } from "./write-handler.ts";

interface PurgeHandlerOptions {
  readonly clock: Clock;
  readonly shards: LocalShards;
  readonly host: GroupHost;
  readonly locks: ReadWaits;
  readonly gate: Pick<WriteGate, "routes">;
  readonly propose: ProposeMaintenance;
}

/** How long a slice waits for its shard's state, and then for locks. The router then sends it again. */
const waitLimits: StepLimits = { name: "the wait of a purge", firstMs: 900, maxMs: 30_000 };

/** Proposes the slices of routers' purges. They free space, so they pass on a full disk (R36). */
export class PurgeHandler {
  readonly #options: PurgeHandlerOptions;
  readonly #timeouts = new WeakMap<ShardStateMachine, StepTimeout>();

  constructor(options: PurgeHandlerOptions) {
    this.#options = options;
  }

  /** @throws ProtocolError if the request does not decode; no response is sent */
  handle(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    const { clock, shards, host, gate } = this.#options;
    const request = decodePurgeRequest(message.subarray(start, end));
    const { shard: group, version, keyspace, span } = request;
    const machine = shards.get(group)?.machine;
    const reject = (result: ReadRejection): void =>
      responder.respond(number, { clockMicros: machine?.clockMicros ?? 0, result }, appendReadRejection);
    if (machine === undefined) return reject(shards.redirect(version, keyspace, span.start));
    const redirect = (): void => reject(redirectFrom(machine));
    if (!machine.leadership.isLeader) return redirect();
    const current = machine.mismatch(version, keyspace, span.start);
    if (current !== undefined) return reject({ kind: "epoch_mismatch", current });
    const onApplied = (applied: PurgeApplied | undefined): void => {
      if (applied === undefined) return redirect();
      const { clockMicros, purged } = applied;
      if (purged === undefined) reject({ kind: "epoch_mismatch", current: [machine.currentDescriptor] });
      else responder.respond(number, { clockMicros, ...purged }, appendPurgeResponse);
    };
    const attempt = this.#timeouts
      .getOrInsertComputed(machine, () => new StepTimeout(clock, waitLimits))
      .begin();
    const timeoutMs = attempt.limitMs;
    // Checked after every wait (R82). Reads have no rejection for a standby, and this one ends the purge.
    const resume = (): void => {
      attempt.end(true);
      if (gate.routes?.isStandby === true) reject({ kind: "too_busy", detail: standbyText });
      else this.#options.propose(group, commandOf(request), onApplied);
    };
    const giveUp = (result: ReadRejection): void => {
      attempt.end(false);
      reject(result);
    };
    // A new leader may have yet to apply the prepare of an acknowledged transaction.
    host.read(group, { lease: false, timeoutMs }, ({ kind }) => {
      if (kind === "refused") giveUp(redirectFrom(machine));
      else this.#afterParts(machine, request, { timeoutMs, resume, reject: giveUp });
    });
  }

  /** An acknowledged transaction saves its versions at its finish, so the purge must follow that (R87). */
  #afterParts(
    machine: ShardStateMachine,
    { span, inSlots }: PurgeRequest,
    read: Pick<BlockedRead, "timeoutMs" | "reject"> & { readonly resume: () => void },
  ): void {
    const footprint = rangeFootprint({ ...span, ...(inSlots && { keys: inSlots }) });
    const part = blockerOfRead(machine, footprint);
    if (part === undefined) return read.resume();
    this.#options.locks.wait({ ...read, machine, footprint, reserves: undefined, earlier: undefined }, part);
  }
}

function commandOf(request: PurgeRequest): Uint8Array {
  return encodePurge({ ...request, erasesCopies: true, erasesResults: true });
}
