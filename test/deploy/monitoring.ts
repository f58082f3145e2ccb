/** Reads the files of deploy/monitoring. @module */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { root } from "../support/launcher/root.ts";

export interface Alert {
  readonly alert: string;
  readonly expr: string;
  readonly annotations: { readonly runbook: string };
}

export function readMonitoring(name: string): string {
  return readFileSync(join(root, "deploy/monitoring", name), "utf8");
}

export function alerts(): Alert[] {
  const { groups }: { groups: { rules: Alert[] }[] } = parse(readMonitoring("alerts.yml"));
  return groups.flatMap(({ rules }) => rules);
}

export function panelQueries(): string[] {
  const { panels }: { panels: { targets?: { expr: string }[] }[] } = JSON.parse(
    readMonitoring("grafana.json"),
  );
  return panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
}

export function monitoringQueries(): string[] {
  return [...alerts().map(({ expr }) => expr), ...panelQueries()];
}

/** A histogram's buckets count as the histogram. */
export function metricNamesIn(queries: readonly string[]): string[] {
  return [
    ...new Set(
      queries
        .flatMap((query) => query.match(/kvorum_\w+/g) ?? [])
        .map((name) => name.replace(/_bucket$/, "")),
    ),
  ];
}
