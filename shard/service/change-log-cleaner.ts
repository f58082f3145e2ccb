import type { GroupId } from "#proto";
import type { Cancel, Clock } from "#runtime";
import type { LocalShards } from "./local-shards.ts";

/** How often shards are checked for lapsed history. */
const pollEveryMs = 60_000;
/** The pause between no-op entries. Each entry deletes a slice on every replica (R13). */
const sliceEveryMs = 100;

/**
 * Proposes no-op entries in shards whose retention has lapsed. Chunks are deleted only while entries are
 * applied, so an idle shard would otherwise keep them permanently.
 */
export class ChangeLogCleaner {
  readonly #shards: LocalShards;
  readonly #clock: Clock;
  readonly #proposeNoop: (group: GroupId) => void;
  #cancel: Cancel;

  constructor(shards: LocalShards, clock: Clock, proposeNoop: (group: GroupId) => void) {
    this.#shards = shards;
    this.#clock = clock;
    this.#proposeNoop = proposeNoop;
    this.#cancel = clock.after(pollEveryMs, () => this.#poll());
  }

  close(): void {
    this.#cancel();
  }

  #poll(): void {
    const nowMicros = this.#clock.wallMicros();
    const lapsed = this.#shards
      .led()
      .filter((group) => this.#shards.find(group)?.machine.changeLog.hasLapsedChunks(nowMicros));
    this.#cancel = this.#clock.after(lapsed.length > 0 ? sliceEveryMs : pollEveryMs, () => this.#poll());
    for (const group of lapsed) this.#proposeNoop(group);
  }
}
