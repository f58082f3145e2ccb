import type { GroupId } from "#proto";
import type { GroupHost } from "#raft/host";
import { type Clock, EarliestTimer } from "#runtime";
import { type Engine, OverlayBatch } from "#storage";
import type { ShardStateMachine } from "../../apply/state-machine.ts";
import type { LocalShards } from "../replicas/local-shards.ts";

/** How often the replicas are checked for lapsed chunks. */
const pollEveryMs = 60_000;
/** The pause between two slices (R13). */
const pauseMs = 10;

/**
 * Deletes the chunks of lapsed change logs, in all local replicas. Applying entries deletes them too, but
 * only one slice in each turn, so no number of entries would suffice for a replica that catches up.
 */
export class LapsedChunks {
  readonly #host: GroupHost;
  readonly #engine: Engine;
  readonly #shards: LocalShards;
  readonly #timer: EarliestTimer;
  /** The shards that had lapsed chunks at the last poll. The last one has the next slice. */
  #queued: GroupId[] = [];

  constructor(host: GroupHost, engine: Engine, shards: LocalShards, clock: Clock) {
    this.#host = host;
    this.#engine = engine;
    this.#shards = shards;
    this.#timer = new EarliestTimer(clock, () => this.#work());
    this.#timer.schedule(pollEveryMs);
  }

  close(): void {
    this.#timer.close();
  }

  #work(): void {
    const group = this.#queued.at(-1);
    if (group === undefined)
      this.#queued = [...this.#host.groups()].filter((id) => this.#findLapsed(id) !== undefined);
    else if (!this.#deleteSlice(group)) this.#queued.pop();
    this.#timer.schedule(this.#queued.length > 0 ? pauseMs : pollEveryMs);
  }

  /** @returns false if the shard has nothing to delete */
  #deleteSlice(group: GroupId): boolean {
    const machine = this.#findLapsed(group);
    if (machine === undefined) return false;
    const tx = new OverlayBatch(this.#engine);
    machine.changeLog.checkpoint(machine.clockMicros, tx);
    // After an error, the host's next write fails too, and stops the node (R8).
    if (tx.batch.size > 0) this.#engine.write(tx.batch, { sync: false }, () => {});
    return true;
  }

  /** A frozen shard is skipped, because the target of its merge adopts its logs. */
  #findLapsed(group: GroupId): ShardStateMachine | undefined {
    const machine = this.#shards.find(group)?.machine;
    if (machine === undefined || !machine.changeLog.hasLapsedChunks(machine.clockMicros)) return undefined;
    return machine.frozen === undefined && this.#shards.hasRows(machine, this.#host) ? machine : undefined;
  }
}
