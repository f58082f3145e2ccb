import { expect, it } from "vitest";
import { decode } from "#proto";
import { heartbeatCodec } from "./heartbeat-payload.ts";
import { echoesMax, RoundTrips } from "./round-trips.ts";

it("R39: a heartbeat has few echoes among 100 nodes, and each peer gets one within a window", () => {
  const roundTrips = new RoundTrips(100, 100);
  const echoed = new Set<number>();
  for (let nowMs = 0; nowMs < 2_500; nowMs += 100) {
    for (let node = 1; node < 100; node++) roundTrips.onHeartbeat(node, { sentMs: nowMs }, nowMs);
    const echoes = roundTrips.nextEchoes(nowMs);
    expect(echoes).toHaveLength(echoesMax);
    for (const { node } of echoes) echoed.add(node);
  }
  expect(echoed.size).toBe(99);
});

it("R39: a round trip excludes the wait for the peer's next heartbeat, and the offset of its clock", () => {
  const [one, two] = [new RoundTrips(1, 100), new RoundTrips(2, 100)];
  const offsetMs = 1e9;
  two.onHeartbeat(1, { sentMs: 1_000 }, offsetMs + 1_020);
  one.onHeartbeat(2, { sentMs: offsetMs + 1_090, echoes: two.nextEchoes(offsetMs + 1_090) }, 1_120);
  expect([...one.takeWindow()]).toEqual([[2, 50]]);
  expect([...one.takeWindow()]).toEqual([]);
});

it.each([
  { isSparse: true, lateMs: 10 },
  { isSparse: false, lateMs: 160 },
])(
  "R143: a heartbeat 260 ms after one with isSparse $isSparse is $lateMs ms late",
  ({ isSparse, lateMs }) => {
    const one = new RoundTrips(1, 100);
    one.onHeartbeat(2, { sentMs: 0, isSparse }, 0);
    one.onHeartbeat(2, { sentMs: 260, echoes: [{ node: 1, sentMs: 259 }] }, 260);
    expect([...one.takeWindow()]).toEqual([[2, lateMs]]);
  },
);

it("R11: the fields of round trips keep their positions in a heartbeat", () => {
  const old = { wallMicros: 1, sinceSyncMs: 2, draining: false, retainedLogs: [] };
  const roundTrips = { recentMs: 6, historyMs: 7 };
  const states = { isSlow: true, isResting: true, isSparse: false };
  const heartbeat = { ...old, sentMs: 3, echoes: [{ node: 4, sentMs: 5 }], roundTrips, ...states };
  const body = heartbeatCodec.encode(heartbeat);
  expect(decode(body)).toEqual([
    1,
    2,
    false,
    null,
    null,
    null,
    null,
    [],
    3,
    [[4, 5]],
    [6, 7],
    true,
    true,
    false,
  ]);
  expect(heartbeatCodec.decode(body)).toEqual(heartbeat);
});
