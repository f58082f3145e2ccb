import { expect, it } from "vitest";
import { Phases } from "./phases.ts";
import { workTable } from "./report.ts";

it("shows the latency before and during the operations, without failed requests", () => {
  const phases = new Phases();
  for (let i = 0; i < 100; i++) phases.record("read", 1000, true);
  phases.record("write", 2000, true);
  const before = phases.cut();
  phases.record("read", 3000, true);
  phases.record("write", 2000, true);
  phases.record("write", 9_000_000, false);
  const rows = workTable([{ name: "split", before, during: phases.cut() }]).split("\n");
  expect(rows.slice(2).map((row) => row.replaceAll(" ", ""))).toEqual([
    "|before|1.0|1.0|2.0|2.0|",
    "|during|3.0|3.0|2.0|2.0|",
  ]);
});
