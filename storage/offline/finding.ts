import type { Range } from "../contract/engine.ts";

/** A defect in the files of a stopped node. */
export interface Finding {
  /**
   * - `none`: every key is read as if the file were sound.
   * - `torn`: a log ends in an invalid record. A crash leaves the same, and then loses no synced write.
   * - `lost`: rows are missing, so older versions of them may appear.
   */
  readonly effect: "none" | "torn" | "lost";
  /** Names the file by its path in the data directory. */
  readonly text: string;
  /** The rows that are affected, if they are known. */
  readonly range?: Range;
}

export type Report = (finding: Finding) => void;
