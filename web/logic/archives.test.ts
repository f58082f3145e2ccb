import { expect, it } from "vitest";
import type { Archive } from "../api/types.ts";
import { ageText, archiveProblems, gapsText, holdsText, periodText, toneOf } from "./archives.ts";

const whole: Archive = {
  ...{ id: "a", location: "/a", by: "b", state: "ok", lag_ms: 0, contact_age_ms: 0 },
  ...{ gaps: [], gap_count: 2, gap_ms: 3_000 },
};

it("shows an archive as good only without a problem, and says what it lacks", () => {
  const lost: Archive = { ...whole, problem: "it lost an object" };
  const silent: Archive = { ...whole, state: "silent", problem: "its archiver has been silent" };
  expect([whole, lost, silent].map(toneOf)).toEqual(["good", "warning", "critical"]);
  expect(archiveProblems([whole, silent])).toEqual(["Archive /a: its archiver has been silent."]);
  expect(holdsText({ ...whole, keyspace: "users" })).toBe("Partial: only users");
  expect([gapsText(whole), periodText(undefined), ageText(undefined)]).toEqual([
    "2 gaps, 3 s",
    "No time",
    "Never",
  ]);
});
