import { expect, it } from "vitest";
import type { ScrubRow } from "../state/records.ts";
import { neverScrubbed } from "../state/scrubs.ts";
import { emptyState } from "../state/state.ts";
import { Tables } from "../state/tables.ts";

const newTables = (): Tables => new Tables(emptyState(), { put: () => {}, delete: () => {} });

it.each<[string, Partial<ScrubRow>]>([
  ["a mismatch has its evidence", { state: "mismatch" }],
  ["only a full check makes a group ok", { state: "ok" }],
  ["a list of unreadable replicas is never empty", { unreadable: [] }],
])("R106: no scrub row is stored unless %s", (message, fields) => {
  const tables = newTables();
  expect(() => tables.putScrub({ ...neverScrubbed(1, 0), ...fields })).toThrow(message);
  expect(tables.state.scrubs.size).toBe(0);
});

it("R106: an earlier run never replaces a later one", () => {
  const tables = newTables();
  const run = { state: "running", startedMicros: 0, total: 0, checked: 0, skips: [] } as const;
  tables.putScrubRun({ ...run, id: 2 });
  expect(() => tables.putScrubRun({ ...run, id: 1 })).toThrow("never falls");
});
