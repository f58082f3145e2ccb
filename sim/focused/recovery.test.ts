import { expect, it } from "vitest";
import { Monitor } from "../probes/monitor.ts";
import { RecoveredMonitor } from "./recovery.ts";

it("R10: a replica that had state before the disaster may become a voter after the recovery", () => {
  const former = new Monitor(() => {});
  former.durability.opened(1, 4, "n4");
  former.durability.entrySynced(1, 4, 11, 6);
  const monitor = new RecoveredMonitor(former, () => {});
  expect([monitor.hasState(1, 4), monitor.hasState(1, 5)]).toEqual([true, false]);
});
