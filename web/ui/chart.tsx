import { useContext, useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { isolatedIndexes } from "../logic/activity.ts";
import { bytes, time, timeOfDay } from "../logic/format.ts";
import { colourOf, ThemeContext, useWidth } from "../state/browser.ts";

export interface ChartSpec {
  readonly title: string;
  readonly series: readonly { readonly label: string; readonly colour: string }[];
  readonly format: (value: number | null | undefined) => string;
  /** The axis reaches at least this value. */
  readonly topMin: number;
  /** The axis never exceeds this value. */
  readonly topMax?: number;
}

const height = 116;
const secondsMin = 120;
const powersOfTwo = Array.from({ length: 50 }, (_, i) => 2 ** i);

/**
 * A time series with its latest values, or those under the pointer.
 * @param data - seconds, then one column per series
 */
export function Chart({ spec, data }: { readonly spec: ChartSpec; readonly data: uPlot.AlignedData }) {
  const [box, width] = useWidth();
  const theme = useContext(ThemeContext);
  const plot = useRef<uPlot | undefined>(undefined);
  const [pointed, setPointed] = useState<number | undefined>(undefined);
  useEffect(() => {
    if (box.current === null || width === 0) return;
    const created = new uPlot(optionsOf(spec, width, setPointed), [[]], box.current);
    plot.current = created;
    return () => created.destroy();
  }, [spec, width, theme]);
  useEffect(() => plot.current?.setData(data), [data, width, theme]);
  const at = pointed ?? data[0].length - 1;
  return (
    <section class="card chart" aria-label={spec.title}>
      <header>
        <h2>{spec.title}</h2>
        {pointed !== undefined && <span class="note">{time((data[0][at] ?? 0) * 1_000)}</span>}
      </header>
      <dl>
        {spec.series.map(({ label, colour }, i) => (
          <div key={label}>
            <dt>
              <i style={{ background: `var(--${colour})` }} />
              {label}
            </dt>
            <dd>{spec.format(data[i + 1]?.[at])}</dd>
          </div>
        ))}
      </dl>
      <div ref={box} class="plot" aria-hidden="true" style={{ height: `${height}px` }} />
    </section>
  );
}

/** Without data, the axis ends now. */
function timeRange(min: number | null, max: number | null): [number, number] {
  const end = max ?? Date.now() / 1_000;
  return [Math.min(min ?? end, end - secondsMin), end];
}

function optionsOf(
  spec: ChartSpec,
  width: number,
  onPoint: (index: number | undefined) => void,
): uPlot.Options {
  const font = `11px ${getComputedStyle(document.body).fontFamily}`;
  const axis = { font, stroke: colourOf("muted"), ticks: { show: false }, gap: 4 };
  const top = (max: number | null): number =>
    Math.min(spec.topMax ?? Number.MAX_VALUE, Math.max(spec.topMin, (max ?? 0) * 1.15));
  return {
    width,
    height,
    // The last label of the time axis can be centred on the right edge.
    padding: [8, 20, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [(plot) => onPoint(plot.cursor.idx ?? undefined)] },
    scales: {
      x: { range: (_plot, min, max) => timeRange(min, max) },
      y: { range: (_plot, _min, max) => [0, top(max)] },
    },
    axes: [
      {
        ...axis,
        size: 22,
        space: 52,
        incrs: [60, 120, 300, 600],
        grid: { show: false },
        values: (_plot, ticks) => ticks.map((seconds) => timeOfDay(seconds * 1_000).slice(0, -3)),
      },
      {
        ...axis,
        size: 58,
        space: 26,
        ...(spec.format === bytes ? { incrs: powersOfTwo } : {}),
        grid: { stroke: colourOf("line"), width: 1 },
        values: (_plot, ticks) => ticks.map(spec.format),
      },
    ],
    series: [
      {},
      ...spec.series.map(({ colour }) => ({
        stroke: colourOf(colour),
        fill: `${colourOf(colour)}14`,
        width: 1.5,
        points: {
          show: false,
          size: 4,
          fill: colourOf(colour),
          filter: (plot: uPlot, series: number) => isolatedIndexes(plot.data[series] ?? []),
        },
      })),
    ],
  };
}
