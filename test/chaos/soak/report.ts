import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { judgedMinutesMin, levelOf, longestStallMs } from "./levels.ts";
import { mebibyte } from "./options.ts";
import { panels, pointsOf } from "./panels.ts";
import { plot } from "./plot.ts";
import type { Recording } from "./recording.ts";

const stallMsMax = 120_000;

/**
 * Plots and evaluates the samples.
 * @returns whether all series level off, all nodes keep their memory budget, and no workload has stalled
 */
export function report(recording: Recording, say: (line: string) => void): boolean {
  const { folder, options } = recording;
  const samples = recording.samples();
  const path = join(folder, "soak.svg");
  writeFileSync(path, plot(options, samples, recording.faults()));
  const violations: string[] = [];
  const isJudged = options.minutes >= judgedMinutesMin;
  say(`${"levels of the thirds".padEnd(42)}   middle     last     peak`);
  for (const { title, series } of panels) {
    for (const { name, measure, tolerance } of series) {
      if (tolerance === undefined) continue;
      const points = pointsOf(samples, measure);
      const { verdict, middle, last } = levelOf(points, options.minutes * 60_000, tolerance);
      const peak = Math.max(0, ...points.map(({ value = 0 }) => value));
      const figures = [middle, last, peak].map((value) => value.toFixed(2).padStart(9)).join("");
      say(`${`${title}: ${name}`.padEnd(42)}${figures}  ${verdict}`);
      if (isJudged && verdict !== "level") violations.push(`${title}: ${name}: ${verdict}`);
    }
  }
  if (!isJudged) say(`growth does not fail a run of less than ${judgedMinutesMin} minutes`);
  const residentBytes = samples.flatMap(({ nodes }) => nodes.map((node) => node.residentBytes));
  const peakMib = Math.ceil(Math.max(0, ...residentBytes) / mebibyte);
  say(`the largest node has used ${peakMib} of ${options.memoryMib} MiB`);
  if (peakMib > options.memoryMib) violations.push("a node has exceeded its memory budget");
  for (const name of Object.keys(samples[0]?.progress ?? {})) {
    const stallMs = longestStallMs(pointsOf(samples, ({ progress }) => progress[name]));
    if (stallMs > stallMsMax) violations.push(`${name}: no progress for ${Math.round(stallMs / 1_000)} s`);
  }
  for (const line of violations) say(`VIOLATION: ${line}`);
  say(`the plot is ${path}`);
  return violations.length === 0;
}
