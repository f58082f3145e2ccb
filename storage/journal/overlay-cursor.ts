import type { Engine, Range, RangeCursor } from "../contract/engine.ts";
import { inOrder } from "../rows/merged-rows.ts";
import type { OverlayBatch } from "../rows/overlay.ts";
import { MergedCursor } from "./merged-cursor.ts";

/** Takes a snapshot of `range` as reads through `tx` see it now. The cursor outlives the batch. */
export function overlayCursor(engine: Engine, tx: OverlayBatch, range: Range): RangeCursor {
  const changes = [...inOrder(tx.changesIn(range), false)];
  return new MergedCursor([{ family: range.family, base: engine.cursor([range]), changes }], () => {});
}
