/** Draws the panels of a run as one SVG image. @module */
import type { Point } from "./levels.ts";
import type { SoakOptions } from "./options.ts";
import { type Panel, panels, pointsOf } from "./panels.ts";
import { type FaultPeriod, type Sample, steadyHost } from "./recording.ts";

const columns = 2;
const headerHeight = 56;
const cell = { width: 470, height: 205 };
/** The plotting area within a cell. */
const area = { left: 56, top: 42, width: 395, height: 130 };
const colours = ["#0072b2", "#d55e00", "#009e73", "#cc79a7"];
const grey = "#999";

interface Axis {
  readonly ticks: readonly number[];
  /** The position of a value, from 0 to 1. */
  readonly shareOf: (value: number) => number;
}

export function plot(
  options: SoakOptions,
  samples: readonly Sample[],
  faults: readonly FaultPeriod[],
): string {
  const width = columns * cell.width;
  const height = headerHeight + Math.ceil(panels.length / columns) * cell.height;
  const endMs = Math.max(samples.at(-1)?.atMs ?? 0, faults.at(-1)?.endMs ?? 0);
  const time = linearAxis(Math.max(options.minutes, endMs / 60_000));
  const cells = panels.map((panel, at) => {
    const left = (at % columns) * cell.width + area.left;
    const top = headerHeight + Math.floor(at / columns) * cell.height + area.top;
    const parts = [...faults.map((fault) => drawFault(fault, time)), ...drawPanel(panel, samples, time)];
    return `<g transform="translate(${left} ${top})">\n${parts.join("\n")}\n</g>`;
  });
  const title = `Five nodes with ${options.memoryMib} MiB of memory each, and ${options.dataMib} MiB of data`;
  const key = "Shaded: a kill (K), lost quorum (Q), wrong clock (C), replacement (R) or damage (D).";
  return `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${width} ${height}" width="${width}"
font-family="sans-serif" font-size="12" fill="#222">
<title>${title}</title>
<rect width="${width}" height="${height}" fill="#fff"/>
${text(area.left, 26, title, 'font-size="16" font-weight="bold"')}
${text(area.left, 46, `Time is in minutes. ${key} n${steadyHost} runs throughout.`)}
${cells.join("\n")}
</svg>
`;
}

function drawFault({ kind, startMs, endMs }: FaultPeriod, time: Axis): string {
  const [left, right] = [xOf(time, startMs), xOf(time, endMs)];
  const label = text(
    (left + right) / 2,
    -3,
    kind.charAt(0).toUpperCase(),
    'font-size="9" text-anchor="middle"',
  );
  return `<path d="M${left} 0H${right}V${area.height}H${left}z" fill="#f5edd6"/>${label}`;
}

function drawPanel(
  { title, series, isLogarithmic }: Panel,
  samples: readonly Sample[],
  time: Axis,
): string[] {
  const lines = series.map(({ name, measure, tolerance }, at) => ({
    name,
    points: pointsOf(samples, measure),
    colour: tolerance === undefined ? grey : colours[at],
  }));
  const highest = Math.max(1, ...lines.flatMap(({ points }) => points.map(({ value = 0 }) => value)));
  const axis = isLogarithmic ? logarithmicAxis(highest) : linearAxis(1.1 * highest);
  const parts = [text(0, -19, title, 'font-weight="bold"')];
  for (const tick of axis.ticks) {
    parts.push(`<path d="M0 ${yOf(axis, tick)}H${area.width}" stroke="#ddd"/>`);
    parts.push(text(-6, yOf(axis, tick) + 4, tick.toLocaleString("en-US"), 'text-anchor="end"'));
  }
  for (const tick of time.ticks)
    parts.push(text(xOf(time, tick * 60_000), area.height + 16, `${tick}`, 'text-anchor="middle"'));
  // The first series is drawn last, so that it is on top.
  for (const { points, colour } of lines.toReversed()) {
    const stroke = `stroke="${colour}" stroke-width="${colour === grey ? 0.6 : 1.4}" stroke-linejoin="round"`;
    parts.push(`<path d="${pathOf(points, time, axis)}" fill="none" ${stroke}/>`);
  }
  const names = lines.map(({ name, colour }) => `<tspan dx="10" fill="${colour}">${name}</tspan>`);
  return [...parts, text(area.width, -19, [...new Set(names)].join(""), 'text-anchor="end"')];
}

/** A failed measurement leaves a gap in the line. */
function pathOf(points: readonly Point[], time: Axis, axis: Axis): string {
  const steps = points.map(({ atMs, value }, at) => {
    if (value === undefined) return "";
    return `${points[at - 1]?.value === undefined ? "M" : "L"}${xOf(time, atMs)} ${yOf(axis, value)}`;
  });
  return steps.join("");
}

function linearAxis(end: number): Axis {
  const power = 10 ** Math.floor(Math.log10(end));
  const step = [0.2, 0.5, 1].map((factor) => factor * power).find((size) => end / size < 7) ?? 2 * power;
  const ticks = Array.from({ length: Math.floor(end / step) + 1 }, (_, at) => tenths(at * step));
  return { ticks, shareOf: (value) => value / end };
}

/** The axis starts at 1. */
function logarithmicAxis(highest: number): Axis {
  const decades = Math.floor(Math.log10(highest)) + 1;
  const ticks = Array.from({ length: decades + 1 }, (_, at) => 10 ** at);
  return { ticks, shareOf: (value) => Math.log10(Math.max(1, value)) / decades };
}

function xOf(time: Axis, atMs: number): number {
  return tenths(area.width * time.shareOf(atMs / 60_000));
}

function yOf(axis: Axis, value: number): number {
  return tenths(area.height * (1 - axis.shareOf(value)));
}

function tenths(value: number): number {
  return Math.round(10 * value) / 10;
}

function text(x: number, y: number, content: string, attributes = ""): string {
  return `<text x="${tenths(x)}" y="${tenths(y)}" ${attributes}>${content}</text>`;
}
