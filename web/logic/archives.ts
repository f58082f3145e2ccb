/**
 * The texts of the card of archives. The server has judged their health.
 * @module
 */
import type { Archive, Tone } from "../api/types.ts";
import { capital, duration, plural, time } from "./format.ts";

export function toneOf({ state, problem }: Archive): Tone {
  if (state === "ok") return problem === undefined ? "good" : "warning";
  if (state === "starting") return "info";
  return state === "unchecked" ? "warning" : "critical";
}

export function holdsText({ keyspace }: Archive): string {
  return keyspace === undefined ? "All keyspaces" : `Partial: only ${keyspace}`;
}

export function periodText(period: Archive["restorable"]): string {
  return period === undefined ? "No time" : `${time(period.from / 1_000)} to ${time(period.to / 1_000)}`;
}

export function gapsText({ gap_count: gaps, gap_ms: ms }: Archive): string {
  return gaps === 0 ? "None" : `${plural(gaps, "gap")}, ${duration(ms)}`;
}

export function ageText(ms: number | undefined): string {
  return ms === undefined ? "Never" : `${duration(1_000 * Math.max(1, Math.round(ms / 1_000)))} ago`;
}

/** One sentence for each archive that needs attention. */
export function archiveProblems(archives: readonly Archive[]): string[] {
  return archives.flatMap(({ location, problem }) =>
    problem === undefined ? [] : [`Archive ${location}: ${problem}.`],
  );
}

export function stateText({ state }: Archive): string {
  return state === "ok" ? "OK" : capital(state);
}
