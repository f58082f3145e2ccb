import {
  appendCutResponse,
  appendReadRejection,
  barrierStepMsMax,
  type CutCommand,
  type CutCount,
  type CutLimits,
  type CutOwnership,
  type CutRequest,
  type CutResult,
  cutRequestCodec,
  encodeCutCommand,
  encodeNoop,
  type GroupId,
  inRange,
  type ReadRejection,
  type Settings,
  type ShardDescriptor,
} from "#proto";
import type { Responder } from "#transport";
import type { CutApplied } from "../../apply/cut.ts";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import type { WriteWaits } from "../../locking/write-waits.ts";
import type { LocalShards } from "../replicas/local-shards.ts";
import { redirectFrom } from "../replicas/not-leader.ts";
import type { ProposeMaintenance } from "../replicas/proposer.ts";
import { type CutOrigin, limitOf, placesOf } from "./cut-places.ts";
import type { WritePauses } from "./write-pauses.ts";

export interface SnapshotSettings extends CutLimits {
  readonly pauseMs: number;
}

export function snapshotSettingsOf(settings: Settings): SnapshotSettings {
  const {
    max_open_snapshots: openMax,
    snapshot_keep_bytes: keepBytes,
    snapshot_pause_ms: pauseMs,
  } = settings;
  return { openMax, keepBytes, pauseMs };
}

export interface CutHandlerOptions {
  readonly locks: Pick<WriteWaits, "exclude" | "stalledHolder">;
  readonly shards: LocalShards;
  readonly pauses: WritePauses;
  readonly settings: () => SnapshotSettings;
  readonly origin: CutOrigin | undefined;
  readonly propose: ProposeMaintenance;
  /** Proposes what must precede a hold in the log, so that the cut contains no overdue key (R26). */
  readonly beforeHold: (group: GroupId) => void;
}

/** A step gets `pauseMs` for each so many shards of its barrier, up to a limit. */
const shardsPerPause = 256;
const lapsed: CutResult = { kind: "void", reason: "a leader ended its pause before the next step arrived" };
const resting: CutResult = { kind: "void", reason: "another snapshot has just paused the shard" };

interface PendingStep {
  readonly request: CutRequest;
  readonly machine: ShardStateMachine;
  readonly responder: Responder;
  readonly number: number;
}

/** Opens, renews, lists and closes snapshots for routers. Its entries bypass admission control (R56). */
export class CutHandler {
  readonly #options: CutHandlerOptions;

  constructor(options: CutHandlerOptions) {
    this.#options = options;
  }

  /** @throws ProtocolError if the request does not decode; no response is sent */
  handle(responder: Responder, number: number, message: Uint8Array, start: number, end: number): void {
    const { shards, pauses } = this.#options;
    const request = cutRequestCodec.decode(message.subarray(start, end));
    const { step, shard: group, version, keyspace, key } = request;
    const machine = shards.get(group)?.machine;
    if (machine === undefined) {
      const result = shards.redirect(version, keyspace, key);
      responder.respond(number, { clockMicros: 0, result }, appendReadRejection);
      return;
    }
    const pending = { request, machine, responder, number };
    const current = machine.mismatch(version, keyspace, key);
    if (!machine.leadership.isLeader) reject(pending, redirectFrom(machine));
    else if (current !== undefined) reject(pending, { kind: "epoch_mismatch", current });
    else this.#serve(pending);
    // The queued writes follow the release in the log at once. They do not wait for it to be committed.
    if (step.kind === "release" || step.kind === "cancel") pauses.end(group, step.barrier);
  }

  #serve(pending: PendingStep): void {
    const { pauses, settings, origin } = this.#options;
    const { machine, request } = pending;
    const { step, shard: group } = request;
    const { openMax, keepBytes } = settings();
    switch (step.kind) {
      case "probe": {
        // A drain would keep the shard's other transactions out in vain (R111).
        const holder = this.#options.locks.stalledHolder(machine);
        if (holder !== undefined) return reject(pending, { kind: "timeout", holder });
        const times = { waitMs: pauses.waitMs(group), stepMs: this.#stepMs(step) };
        return respond(pending, { kind: "probed", ...times, ...this.#countOf(machine, step) });
      }
      case "drain":
        if (!pauses.begin(group, step.barrier, this.#stepMs(step), step.shards))
          return respond(pending, resting);
        return this.#drain(pending, step.barrier);
      case "hold":
        if (!pauses.has(group, step.barrier)) return respond(pending, lapsed);
        this.#options.beforeHold(group);
        pauses.hold(group, step.barrier);
        return this.#apply(pending, { kind: "hold" });
      case "release": {
        const places = placesOf(machine, origin);
        const limit = limitOf(places, openMax, step.cuts[0]?.label ?? {}) + places.inherited.length;
        return this.#apply(pending, { ...step, openMax: limit, keepBytes });
      }
      case "list": {
        const cuts = placesOf(machine, origin).usable.map((cut) => ({ ...cut, id: cut.label?.id ?? "" }));
        return respond(pending, { kind: "listed", cuts });
      }
      case "cancel":
        return respond(pending, { kind: "done" });
      case "renew":
        return this.#apply(pending, { kind: "renew", ...step.cut });
      default:
        return this.#apply(pending, step);
    }
  }

  /** Responds after the shard has no parts. If the barrier lapses first, the router's step times out too. */
  #drain(pending: PendingStep, barrier: string): void {
    const { pauses, locks, propose } = this.#options;
    const { machine } = pending;
    const onKeptOut = (): void => pauses.recordDelay(machine.group);
    const admitPrepares = locks.exclude(machine, onKeptOut, () =>
      // The entry wakes a quiesced group, which would otherwise prolong the pause.
      propose(machine.group, encodeNoop(), (applied) => {
        if (applied === undefined) reject(pending, redirectFrom(machine));
        else respond(pending, { kind: "done" });
      }),
    );
    pauses.onEnd(machine.group, barrier, admitPrepares);
  }

  #countOf(machine: ShardStateMachine, ownership: CutOwnership): CutCount {
    const places = placesOf(machine, this.#options.origin);
    return {
      open: places.usable.length,
      openMax: limitOf(places, this.#options.settings().openMax, ownership),
    };
  }

  #stepMs({ shards, stepMs }: { readonly shards: number; readonly stepMs?: number | undefined }): number {
    const firstMs = this.#options.settings().pauseMs * Math.ceil(shards / shardsPerPause);
    return Math.min(stepMs ?? firstMs, barrierStepMsMax);
  }

  #apply(pending: PendingStep, command: CutCommand): void {
    const { machine, request } = pending;
    this.#options.propose<CutApplied>(request.shard, encodeCutCommand(command), (applied) => {
      if (applied === undefined) return reject(pending, redirectFrom(machine));
      const { cut, shard } = applied;
      if (cut === undefined) return reject(pending, { kind: "epoch_mismatch", current: [shard] });
      const ownership = request.step.kind === "hold" ? request.step : {};
      respond(pending, cut.kind === "held" ? { ...cut, ...this.#countOf(machine, ownership) } : cut, shard);
    });
  }
}

/** @param shard - as it was when the step took effect; a split may have preceded the step in the log */
function respond(
  pending: PendingStep,
  result: CutResult,
  shard: ShardDescriptor = pending.machine.currentDescriptor,
): void {
  const { request, machine, responder, number } = pending;
  if (inRange(request.key, shard.start, shard.end))
    responder.respond(
      number,
      { clockMicros: machine.clockMicros, end: shard.end, result },
      appendCutResponse,
    );
  else reject(pending, { kind: "epoch_mismatch", current: [shard] });
}

function reject({ machine, responder, number }: PendingStep, result: ReadRejection): void {
  responder.respond(number, { clockMicros: machine.clockMicros, result }, appendReadRejection);
}
