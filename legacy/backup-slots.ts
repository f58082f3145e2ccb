import { defaultSlots, slotOf } from "#proto";

const slotBitsMax = 16;
const slotsMax = 2 ** slotBitsMax;

/**
 * Infers the slot count of a hash keyspace from a backup whose parts do not record it. A part lists the keys
 * of its slots, sorted by slot and then by key, and that order fits few counts.
 */
export class SlotCandidates {
  /** The slot counts that fit all keys so far, in ascending order. */
  #remaining: readonly number[] = Array.from({ length: slotBitsMax + 1 }, (_, i) => 2 ** i);
  #endSlot = slotsMax;
  #startSlot = 0;
  #previous: { readonly hash: number; readonly key: Uint8Array } | undefined;

  /** The bounds are in hex, and empty at the ends of the keyspace. */
  startPart({ start, end }: { readonly start: string; readonly end: string }): void {
    this.#startSlot = start === "" ? 0 : Number.parseInt(start, 16);
    this.#endSlot = end === "" ? slotsMax : Number.parseInt(end, 16);
    this.#previous = undefined;
    this.#remaining = this.#remaining.filter((slots) => slots > this.#startSlot);
  }

  addKey(key: Uint8Array): void {
    if (this.#remaining.length <= 1) return;
    const hash = slotOf(key, slotsMax);
    const previous = this.#previous;
    this.#remaining = this.#remaining.filter((slots) => {
      const slot = hash % slots;
      if (slot < this.#startSlot || slot >= this.#endSlot) return false;
      return (
        previous === undefined || (slot - (previous.hash % slots) || Buffer.compare(key, previous.key)) > 0
      );
    });
    this.#previous = { hash, key };
  }

  /**
   * A few keys usually leave one candidate. Otherwise this chooses one with even boundaries, and then the
   * nearest to the default.
   * @param isEvenOver - whether the parts divide that many slots evenly
   */
  mostLikely(shards: number, isEvenOver: (slots: number) => boolean): number | undefined {
    const even = this.#remaining.filter(isEvenOver);
    const likely = even.length > 0 ? even : this.#remaining;
    return likely.find((slots) => slots >= defaultSlots(shards)) ?? likely.at(-1);
  }
}
