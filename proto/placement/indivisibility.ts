import type { Indivisibility } from "./reports.ts";

/** Each reason as a clause of a message. */
export const indivisibilityTexts: Readonly<Record<Indivisibility, string>> = {
  one_key: "nearly all of the load is on one key",
  one_slot: "nearly all of the load is on one slot",
  moving_keys: "the load moves through the keys, and would stay in one shard",
  related_keys: "a boundary would separate keys that the same requests use",
  little_load: "the shard has too little load to choose a boundary",
};
