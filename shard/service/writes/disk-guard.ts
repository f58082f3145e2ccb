import type { DecodedWrite, WriteResult } from "#proto";
import type { GroupHost } from "#raft/host";
import type { Clock } from "#runtime";
import type { Engine } from "#storage";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import { fitsSpace, type SpaceNeed, savedCopies } from "./space-needs.ts";

/** On a low disk, locks and sessions can still be renewed and released. */
const lowLimit: SpaceNeed = { addedBytes: 64 * 1_024, transientBytes: 64 * 1_024 };
/** Without space, nothing may accumulate. Leases have no history, so they can still be renewed. */
const noSpaceLimit: SpaceNeed = { addedBytes: 0, transientBytes: 4 * 1_024 };
/** The pause between a node's slices of expiry on a low disk. The free space is checked meanwhile. */
const expiryPauseMs = 250;

/** Keeps writes and expiry from filling the disks of the shards that this node leads (R36). */
export class DiskGuard {
  readonly #host: Pick<GroupHost, "spaceStatus">;
  readonly #engine: Pick<Engine, "get">;
  readonly #clock: Clock;
  #nextExpiryMs = 0;

  constructor(host: Pick<GroupHost, "spaceStatus">, engine: Pick<Engine, "get">, clock: Clock) {
    this.#host = host;
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Returns the rejection of a write that needs too much space. An idempotent replay needs none. */
  checkWrite(machine: ShardStateMachine, write: DecodedWrite): WriteResult | undefined {
    const space = this.#host.spaceStatus(machine.group);
    if (space === "enough") return undefined;
    const limit = space === "low" ? lowLimit : noSpaceLimit;
    if (fitsSpace(machine, this.#engine, write, limit) || machine.hasIdempotencyRecord(write))
      return undefined;
    if (space !== "elsewhere") return { kind: "storage_full" };
    const detail = "this node's disk is nearly full; leadership is moving to another replica";
    return { kind: "not_now", detail };
  }

  /**
   * Decides whether a slice of expired keys is deleted now. Otherwise the watermark hides them (R26). Expiry
   * that copies values continues slowly on a low disk, because their space returns only after it.
   */
  admitExpiry(machine: ShardStateMachine): boolean {
    const space = this.#host.spaceStatus(machine.group);
    if (space === "enough" || savedCopies(machine) === 0) return true;
    const nowMs = this.#clock.nowMs();
    if (space !== "low" || nowMs < this.#nextExpiryMs) return false;
    this.#nextExpiryMs = nowMs + expiryPauseMs;
    return true;
  }
}
