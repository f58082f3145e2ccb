import type { Indivisibility, LoadReport } from "./reports.ts";

type Fields = Pick<LoadReport, "indivisible" | "indivisibleText">;

/**
 * Each reason as a clause of a message. Release 0.10.0 identifies a reason by this text, so the texts must
 * not change while a cluster can upgrade from that release.
 */
export const indivisibilityTexts: Readonly<Record<Indivisibility, string>> = {
  one_key: "nearly all of the load is on one key",
  one_slot: "nearly all of the load is on one slot",
  moving_keys: "the load moves through the keys, and would stay in one shard",
  related_keys: "a boundary would separate keys that the same requests use",
  little_load: "the shard has too little load to choose a boundary",
};

/** The fields of a report for this reason. */
export function indivisibilityFields(indivisible: Indivisibility): Fields {
  return { indivisible, indivisibleText: indivisibilityTexts[indivisible] };
}

export function indivisibilityOf({ indivisible, indivisibleText }: Fields): Indivisibility | undefined {
  if (indivisible !== undefined || indivisibleText === undefined) return indivisible;
  const reasons = Object.keys(indivisibilityTexts) as Indivisibility[];
  return reasons.find((reason) => indivisibilityTexts[reason] === indivisibleText);
}
