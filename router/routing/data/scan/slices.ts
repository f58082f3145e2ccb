import type { Sliced } from "#proto";
import { invariant, type Permit } from "#runtime";
import { type Procedure, run, wait } from "../../core/procedure.ts";
import { isEmptyRange } from "../../core/routes/key-ranges.ts";
import type { KeyRange } from "../../core/routes/route-map.ts";
import type { DeletePace } from "./delete-pace.ts";

/** What the slices need from their range delete. */
export interface SlicesOwner {
  readonly pace: Pick<DeletePace, "admit" | "sliceKeys">;
  /**
   * Deletes the first keys of a span. It may release the permit early.
   * @returns undefined after a failure
   */
  deleteSlice(span: KeyRange, permit: Permit): Procedure<Sliced | undefined>;
}

/** What remains of one shard's portion of a span. Its slices run one after another. */
interface Part {
  span: KeyRange;
  isBusy: boolean;
}

/**
 * Deletes spans of encoded keys, slice by slice. The lowest idle part always goes next, so the parts end
 * almost in order, and one position describes the progress. A response says where its part continues, so the
 * boundaries may be out of date.
 * @param spans - one for each known shard, ascending
 * @returns the position before which no key remains, after a failure; otherwise undefined
 */
export function* deleteSpans(
  owner: SlicesOwner,
  spans: readonly KeyRange[],
): Procedure<Uint8Array | undefined> {
  const parts = spans.filter((span) => !isEmptyRange(span)).map((span): Part => ({ span, isBusy: false }));
  let busy = 0;
  let hasFailed = false;
  /** Falls by half with each smaller slice, so that shards with few keys are passed together. */
  let expectedKeys: number | undefined;
  const nextKeys = (): number => expectedKeys ?? owner.pace.sliceKeys;
  let wake = (): void => {};

  function* advance(part: Part, permit: Permit): Procedure {
    const sliced = yield* owner.deleteSlice(part.span, permit);
    if (sliced === undefined) hasFailed = true;
    else if (sliced.rest === undefined) {
      parts.splice(parts.indexOf(part), 1);
      expectedKeys = Math.max(sliced.deleted, nextKeys() / 2);
    } else {
      part.span = { ...part.span, start: sliced.rest };
      expectedKeys = undefined;
    }
    part.isBusy = false;
    busy -= 1;
    if (!permit.isReleased) permit.release();
  }

  while (busy > 0 || (parts.length > 0 && !hasFailed)) {
    if (hasFailed || busy === parts.length) {
      yield* wait((done) => {
        wake = done;
      });
      continue;
    }
    const permit = yield* owner.pace.admit(nextKeys);
    if (hasFailed) {
      permit.release();
      continue;
    }
    const part = parts.find(({ isBusy }) => !isBusy);
    invariant(part !== undefined, "only this loop makes a part busy");
    part.isBusy = true;
    busy += 1;
    run(advance(part, permit), () => wake());
  }
  return parts[0]?.span.start;
}
