import { useMemo, useState } from "preact/hooks";
import { columnsOf, type Span, spanAround, spanIncluding } from "../../logic/shard-map.ts";

/** In pixels. A narrower column would be hard to see. */
const columnWidthMin = 4;
const zoomFactor = 4;

/**
 * The key axis that the shard map and the heat map share: what is in view, and the column under the cursor.
 */
export interface Axis {
  readonly view: Span;
  readonly columns: readonly Span[];
  /** An index into `columns`, or -1. */
  readonly cursor: number;
  readonly canZoomIn: boolean;
  readonly canZoomOut: boolean;
  readonly zoomIn: () => void;
  readonly zoomOut: () => void;
  /** Moves the view by half its width. */
  readonly pan: (direction: -1 | 1) => void;
  /** @param share - the pointer's position, from 0 to 1 */
  readonly point: (share: number) => void;
  /** Opens the shard at a position, or zooms into a column of several. */
  readonly click: (share: number) => void;
  readonly onKeyDown: (event: KeyboardEvent) => void;
}

export function useAxis(total: number, width: number, open: (index: number) => void): Axis {
  const [zoomed, setView] = useState<Span | undefined>(undefined);
  const [index, setIndex] = useState(-1);
  // Merges can shorten the axis under a zoomed view.
  const view = zoomed === undefined || zoomed.to > total ? { from: 0, to: total } : zoomed;
  const size = view.to - view.from;
  const columns = useMemo(() => columnsOf(view, width / columnWidthMin), [view.from, view.to, width]);
  const cursor = columns.findIndex(({ from, to }) => from <= index && index < to);
  const centre = (view.from + view.to - 1) / 2;
  const show = (around: number, shards: number): void =>
    setView(shards >= total ? undefined : spanAround(around, shards, total));
  const zoom = (factor: number): void => show(cursor < 0 ? centre : index, size * factor);
  const columnAt = (share: number): Span | undefined => columns[Math.floor(share * columns.length)];
  const activate = (column: Span | undefined): void => {
    if (column === undefined) return;
    if (column.to - column.from === 1) open(column.from);
    else show(column.from, size / zoomFactor);
  };
  const moveTo = (wanted: number): void => {
    const next = Math.max(0, Math.min(total - 1, wanted));
    setIndex(next);
    if (size < total) setView(spanIncluding(view, next));
  };
  const keys: Readonly<Record<string, () => void>> = {
    ArrowLeft: () => moveTo((columns[cursor]?.from ?? view.to) - 1),
    ArrowRight: () => moveTo(columns[cursor]?.to ?? view.from),
    Home: () => moveTo(0),
    End: () => moveTo(total - 1),
    Enter: () => activate(columns[cursor]),
    "+": () => zoom(1 / zoomFactor),
    "-": () => zoom(zoomFactor),
  };
  return {
    view,
    columns,
    cursor,
    canZoomIn: spanAround(0, 0, total).to < size,
    canZoomOut: size < total,
    zoomIn: () => zoom(1 / zoomFactor),
    zoomOut: () => zoom(zoomFactor),
    pan: (direction) => show(centre + (direction * size) / 2, size),
    point: (share) => setIndex(columnAt(share)?.from ?? -1),
    click: (share) => activate(columnAt(share)),
    onKeyDown: (event) => {
      const run = event.ctrlKey || event.metaKey || event.altKey ? undefined : keys[event.key];
      if (run === undefined) return;
      event.preventDefault();
      run();
    },
  };
}
