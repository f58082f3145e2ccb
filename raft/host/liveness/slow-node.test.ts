import { expect, it } from "vitest";
import { SlowNode } from "./slow-node.ts";

function sample(node: SlowNode, roundTripMs: number, peersMs = 1): void {
  const report = { recentMs: peersMs, historyMs: peersMs };
  node.sample({ roundTripsMs: [roundTripMs, roundTripMs], reports: [report, report] }, false);
}

/** Makes the node slow. @returns the number of healthy windows until it has recovered */
function episode(node: SlowNode): number {
  for (let i = 0; i < 10; i++) sample(node, 200);
  let windows = 0;
  for (; node.slowness !== undefined; windows++) sample(node, 1);
  return windows;
}

it("R39: each relapse doubles the wait up to a limit, and a long healthy time resets it", () => {
  const node = new SlowNode(150);
  const waits = Array.from({ length: 7 }, () => episode(node));
  // The slow windows remain decisive for five more.
  expect(waits.map((windows) => windows - 5)).toEqual([8, 16, 32, 64, 128, 256, 256]);
  for (let i = 0; i < 450; i++) sample(node, 1);
  expect(episode(node)).toBe(waits[0]);
});

it.each([
  { roundTripMs: 149, peersMs: 1, isSlow: false },
  { roundTripMs: 150, peersMs: 1, isSlow: true },
  { roundTripMs: 399, peersMs: 100, isSlow: false },
  { roundTripMs: 400, peersMs: 100, isSlow: true },
])(
  "R39: $roundTripMs ms beside peers with $peersMs ms is slow: $isSlow",
  ({ roundTripMs, peersMs, isSlow }) => {
    const node = new SlowNode(150);
    for (let i = 0; i < 20; i++) sample(node, roundTripMs, peersMs);
    expect(node.slowness).toEqual(isSlow ? { roundTripMs, peersRoundTripMs: peersMs } : undefined);
  },
);

it("R39: a node stays slow just below the threshold, and recovers once its peers are as slow", () => {
  const node = new SlowNode(150);
  for (let i = 0; i < 10; i++) sample(node, 160);
  for (let i = 0; i < 100; i++) sample(node, 120);
  expect(node.slowness).toEqual({ roundTripMs: 160, peersRoundTripMs: 1 });
  for (let i = 0; i < 8; i++) sample(node, 120, 120);
  expect(node.slowness).toBeUndefined();
});
