import type { GroupId } from "#proto";
import type { Cancel, Clock } from "#runtime";
import type { LocalShards } from "./local-shards.ts";

/** How often shards are checked for lapsed history. */
const lookEveryMs = 60_000;
/** The pause between no-op entries. Each entry deletes a slice on every replica (R13). */
const sliceEveryMs = 100;

/**
 * Proposes no-op entries in shards whose retention has lapsed. Chunks are deleted only while entries are applied, so an
 * idle shard would otherwise keep them permanently.
 */
export class Leftovers {
  readonly #shards: LocalShards;
  readonly #clock: Clock;
  readonly #floor: (group: GroupId) => void;
  #cancel: Cancel = () => {};

  constructor(shards: LocalShards, clock: Clock, floor: (group: GroupId) => void) {
    this.#shards = shards;
    this.#clock = clock;
    this.#floor = floor;
    this.#lookIn(lookEveryMs);
  }

  close(): void {
    this.#cancel();
  }

  #lookIn(ms: number): void {
    this.#cancel = this.#clock.after(ms, () => this.#look());
  }

  #look(): void {
    const nowMicros = this.#clock.wallMicros();
    const left = this.#shards
      .led()
      .filter((group) => this.#shards.find(group)?.machine.history.isLeft(nowMicros));
    this.#lookIn(left.length > 0 ? sliceEveryMs : lookEveryMs);
    for (const group of left) this.#floor(group);
  }
}
