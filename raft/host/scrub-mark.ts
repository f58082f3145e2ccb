import type { GroupId } from "#proto";
import type { OverlayBatch, Range } from "#storage";

/** A range that a scrub reads, which verifies its checksums. */
export interface ScrubbedRange {
  readonly range: Range;
  /** Names the rows if they are compared too. Every release must have written them alike (R106). */
  readonly kind?: string | undefined;
  /** Reduces a value to the part that is compared. */
  readonly project?: (value: Uint8Array) => Uint8Array;
}

/** The position in a group's log at which its replicas are compared. It is valid only during its apply. */
export interface ScrubMark {
  readonly check: string;
  readonly group: GroupId;
  readonly index: number;
  /** The range version at this position. */
  readonly version: number;
  readonly ranges: readonly ScrubbedRange[];
  /** The rows that this turn has applied so far, which the engine does not have yet. */
  readonly tx: OverlayBatch;
}
