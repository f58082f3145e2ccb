/**
 * The shard map above the heat map. Both have the same key axis, so a hot range is below the node that leads
 * it.
 * @module
 */
import type { ComponentChildren } from "preact";
import { useCallback, useMemo, useState } from "preact/hooks";
import type { Keyspace, Operation, Status } from "../../api/types.ts";
import { bytes, count, errorText, plural, rate, words } from "../../logic/format.ts";
import type { HeatRow, Measure } from "../../logic/heat.ts";
import { boundText, rangeText } from "../../logic/keys.ts";
import { hrefOf } from "../../logic/route.ts";
import { cellsOf, leaderOf, type MapShard, worstHealth } from "../../logic/shard-map.ts";
import { navigate, useWidth } from "../../state/browser.ts";
import type { Polled } from "../../state/use-poll.ts";
import { Card, Legend, Segments } from "../../ui/basics.tsx";
import { Canvas } from "./canvas.tsx";
import { HeatScale, HeatTimes, heatHeight, useHeat } from "./heat-map.tsx";
import { conditionColours, healthHeight, paintHeat, paintMap } from "./paint.ts";
import { type Axis, useAxis } from "./use-axis.ts";

interface MapProps {
  readonly shards: readonly MapShard[];
  readonly moves: ReadonlyMap<number, Operation>;
  readonly keyspace: Keyspace;
  readonly status: Status;
  readonly history: Polled<readonly HeatRow[]>;
}

const legend = [
  ["accent", "leader"],
  ["follower", "follower"],
  [conditionColours.moving, "moving"],
  [conditionColours.lagging, "catching up"],
  [conditionColours.missing, "missing"],
] as const;
const measures = [
  ["requests", "All"],
  ["reads", "Reads"],
  ["writes", "Writes"],
] as const;
const noRows: readonly HeatRow[] = [];

export function ShardMapCard({ shards, moves, keyspace, status, history }: MapProps) {
  const [box, width] = useWidth();
  const [measure, setMeasure] = useState<Measure>("requests");
  const axis = useAxis(shards.length, width, (index) =>
    navigate(hrefOf("shards", { id: shards[index]?.id })),
  );
  const { columns, view, cursor } = axis;
  const nodes = useMemo(() => status.nodes.map(({ name }) => name), [status]);
  const rowHeight = nodes.length > 12 ? 16 : 26;
  const drawMap = useCallback(
    (context: CanvasRenderingContext2D) => {
      const groups = columns.map(({ from, to }) => shards.slice(from, to));
      const cells = groups.map((own) => ({
        shards: own.length,
        health: worstHealth(own),
        cells: cellsOf(own, moves),
      }));
      paintMap(context, width, cells, nodes, rowHeight);
    },
    [shards, moves, columns, nodes, width, rowHeight],
  );
  const heat = useHeat(history.data ?? noRows, shards, columns, measure);
  const drawHeat = useCallback(
    (context: CanvasRenderingContext2D) => paintHeat(context, width, heat.bands, heat.peak),
    [heat, width],
  );
  const pointed = columns[cursor];
  const about = pointed && describe(shards.slice(pointed.from, pointed.to), moves, keyspace);
  return (
    <Card
      title="Shard map"
      note={<Legend items={legend} />}
      controls={<Zoom axis={axis} total={shards.length} />}
    >
      <div class="map">
        <div class="rows">
          <span class="muted" style={{ lineHeight: `${healthHeight}px` }}>
            health
          </span>
          {status.nodes.map(({ name, liveness }) => (
            <span
              key={name}
              title={name}
              class={liveness === "up" ? "strong" : "strong lost"}
              style={{ lineHeight: `${rowHeight}px` }}
            >
              {name}
            </span>
          ))}
          <HeatTimes heat={heat} />
        </div>
        <div ref={box}>
          <Surface axis={axis} about={about}>
            <Canvas width={width} height={healthHeight + nodes.length * rowHeight} paint={drawMap} />
            <div class="bounds">
              <span>{boundText(shards[view.from]?.start ?? "", "start", keyspace)}</span>
              <span>{boundText(shards[view.to - 1]?.end ?? "", "end", keyspace)}</span>
            </div>
            <div class="heat">
              <Canvas width={width} height={heatHeight} paint={drawHeat} />
              {heat.bands.length === 0 && <p class="empty">{whyNoHeat(history)}</p>}
            </div>
          </Surface>
        </div>
        <p class="inspector">
          {about ?? (
            <span class="muted">
              Point at a shard, or use the arrow keys. Click or press Enter to open it.
            </span>
          )}
        </p>
      </div>
      <footer>
        <h2>Load over time</h2>
        <Segments label="Load" value={measure} options={measures} onChange={setMeasure} />
        <div class="controls">
          <HeatScale heat={heat} />
        </div>
      </footer>
    </Card>
  );
}

function whyNoHeat(history: MapProps["history"]): string {
  return history.error === undefined
    ? "Waiting for the first sample of the load…"
    : `Could not load this: ${errorText(history.error)}.`;
}

interface SurfaceProps {
  readonly axis: Axis;
  readonly about: string | undefined;
  readonly children: ComponentChildren;
}

/** To assistive technology, the map is a slider over its columns. */
function Surface({ axis, about, children }: SurfaceProps) {
  const { cursor, columns } = axis;
  const shareOf = ({ clientX, currentTarget }: MouseEvent): number => {
    const { left, width } = (currentTarget as HTMLElement).getBoundingClientRect();
    return (clientX - left) / width;
  };
  return (
    <div
      class="surface"
      role="slider"
      tabIndex={0}
      aria-label="Shards in key order"
      aria-valuemin={0}
      aria-valuemax={columns.length - 1}
      aria-valuenow={Math.max(0, cursor)}
      aria-valuetext={about}
      onKeyDown={axis.onKeyDown}
      onPointerMove={(event) => axis.point(shareOf(event))}
      onClick={(event) => axis.click(shareOf(event))}
    >
      {children}
      {cursor >= 0 && (
        <i
          class="cursor"
          style={{ left: `${(100 * cursor) / columns.length}%`, width: `${100 / columns.length}%` }}
        />
      )}
    </div>
  );
}

function Zoom({ axis, total }: { readonly axis: Axis; readonly total: number }) {
  const { from, to } = axis.view;
  const buttons = [
    ["Earlier keys", "‹", from > 0, () => axis.pan(-1)],
    ["Zoom out", "−", axis.canZoomOut, axis.zoomOut],
    ["Zoom in", "+", axis.canZoomIn, axis.zoomIn],
    ["Later keys", "›", to < total, () => axis.pan(1)],
  ] as const;
  return (
    <>
      <span class="note">
        {axis.canZoomOut ? `${count(from + 1)}–${count(to)} of ${count(total)}` : plural(total, "shard")}
      </span>
      <fieldset class="segments" aria-label="View">
        {buttons.map(([label, sign, isEnabled, run]) => (
          <button
            key={label}
            type="button"
            aria-label={label}
            title={label}
            disabled={!isEnabled}
            onClick={run}
          >
            {sign}
          </button>
        ))}
      </fieldset>
    </>
  );
}

function describe(
  shards: readonly MapShard[],
  moves: MapProps["moves"],
  keyspace: Keyspace,
): string | undefined {
  const [first] = shards;
  if (first === undefined) return undefined;
  const sum = (of: (shard: MapShard) => number): number =>
    shards.reduce((total, shard) => total + of(shard), 0);
  const range = rangeText({ start: first.start, end: shards.at(-1)?.end ?? "" }, keyspace);
  const load = [
    bytes(sum((s) => s.bytes)),
    `${rate(sum((s) => s.reads))} reads/s`,
    `${rate(sum((s) => s.writes))} writes/s`,
  ];
  if (shards.length > 1) {
    const unhealthy = sum(({ health }) => Number(health !== "healthy"));
    return [
      plural(shards.length, "shard"),
      range,
      unhealthy === 0 ? "healthy" : `${unhealthy} unhealthy`,
      ...load,
    ].join(" · ");
  }
  const move = moves.get(first.id);
  const moving = move === undefined ? [] : [`moving to ${move.to}`];
  return [
    `Shard ${first.id}`,
    range,
    words(first.health),
    `leader ${leaderOf(first) ?? "none"}`,
    ...load,
    ...moving,
  ].join(" · ");
}
