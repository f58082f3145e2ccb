import type { GroupId } from "#proto";
import type { Cancel, Clock } from "#runtime";
import type { LocalShards } from "./local-shards.ts";

/** How often shards are looked for that keep changes which nobody may ask for any more. */
const lookEveryMs = 60_000;
/** Between two entries while some do: each clears a slice on every replica (R13). */
const sliceEveryMs = 100;

/**
 * History that is over goes as entries are applied. In shards led here that have none to apply, this brings some: what
 * they kept would lie on the disks for ever.
 */
export class Leftovers {
  readonly #shards: LocalShards;
  readonly #clock: Clock;
  readonly #floor: (group: GroupId) => void;
  #cancel: Cancel = () => {};

  /** @param floor - proposes an entry that does nothing else */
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
