import { expect, it } from "vitest";
import { noBytes, nodeReportCodec } from "#proto";
import { silentLogger, VirtualClock } from "#runtime";
import { ReportQueue } from "./report-queue.ts";

it("R13: handles one large report per turn, only the last of each node, and survives a malformed one", () => {
  const clock = new VirtualClock();
  const queue = new ReportQueue(clock, silentLogger);
  const handled: string[] = [];
  for (const node of ["1", "2", "3"]) queue.add(node, 1e5, () => handled.push(`large ${node}`));
  queue.add("4", 1e5, () => nodeReportCodec.decode(noBytes));
  queue.add("5", 1e5, () => handled.push("large 5"));
  queue.add("2", 100, () => handled.push("small 2"));
  clock.step();
  expect(handled).toEqual(["small 2", "large 1"]);
  clock.advance(1);
  expect(handled.slice(2)).toEqual(["large 3", "large 5"]);
});
