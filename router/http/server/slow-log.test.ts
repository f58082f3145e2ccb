import { expect, it } from "vitest";
import { silentLogger, VirtualClock } from "#runtime";
import { readTraceparent } from "../request/traceparent.ts";
import { SlowLog } from "./slow-log.ts";

it("logs ten slow requests per second, and then counts the others", () => {
  const clock = new VirtualClock();
  const lines: object[] = [];
  const logger = { ...silentLogger, warn: (fields: object) => lines.push(fields) };
  const log = new SlowLog({ thresholdMs: 1, clock, logger, nodeName: String, endedCall: () => undefined });
  for (let i = 0; i < 25; i++) log.add(clock.nowMs() - 7, () => ({ resource: `r${i}` }));
  expect(lines).toHaveLength(10);
  clock.advance(1_000);
  log.add(clock.nowMs() - 7, () => ({ resource: "key" }));
  expect(lines.slice(9)).toEqual([
    { resource: "r9", total_ms: 7 },
    { count: 15 },
    { resource: "key", total_ms: 7 },
  ]);
  for (let i = 0; i < 300; i++) {
    clock.advance(100);
    log.add(clock.nowMs() - 7, () => ({ resource: `r${i}` }));
  }
  expect([log.recent.length, log.recent.at(-1)?.resource]).toEqual([200, "r299"]);
});

const [trace, parent] = ["4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"];

it.each([
  [`00-${trace}-${parent}-01`, `00-${trace}-${parent}-01`],
  [`01-${trace}-${parent}-00-later`, `01-${trace}-${parent}-00`],
  [`01-${trace}-${parent}-00later`, undefined],
  [`00-${trace}-${parent}-01-later`, undefined],
  [`ff-${trace}-${parent}-01`, undefined],
  [`00-${trace.toUpperCase()}-${parent}-01`, undefined],
  [`00-${"0".repeat(32)}-${parent}-01`, undefined],
  [`00-${trace}-${"0".repeat(16)}-01`, undefined],
  [`01-${trace}-${parent}-01-a, 01-${trace}-${parent}-01`, undefined],
  ["", undefined],
])("the traceparent %s is read as %s", (header, expected) => {
  expect(readTraceparent(header)).toBe(expected);
});
