/** What the overview says about the loss of a host or zone. @module */
import type { Cluster } from "../api/types.ts";
import { capital } from "./format.ts";

export function survivalStats({ survival }: Cluster): (readonly [string, string])[] {
  return Object.entries(survival).flatMap(([kind, { survives }]) =>
    survives === null ? [] : [[`Can lose a ${kind}`, survives ? "Yes" : "No"] as const],
  );
}

export function survivalProblems({ survival, placement }: Cluster): string[] {
  const risks = Object.values(survival).flatMap(({ survives, reason }) => (survives === false ? reason : []));
  return [...risks, placement.warning].flatMap((text) => (text === undefined ? [] : `${capital(text)}.`));
}
