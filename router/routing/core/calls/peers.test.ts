import { describe, expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { PeerHints } from "./peers.ts";

describe("suspicion", () => {
  it("starts when a node is unreachable, and ends on its response or on expiry", () => {
    const clock = new VirtualClock();
    const peers = new PeerHints(clock, () => undefined);
    clock.advance(10);
    expect(peers.isSuspect(1)).toBe(false);
    peers.recordUnreachable(1);
    expect([peers.isSuspect(1), peers.isSuspect(2)]).toEqual([true, false]);
    peers.recordResponse(1);
    expect(peers.isSuspect(1)).toBe(false);
    peers.recordUnreachable(1);
    clock.advance(1_001);
    expect(peers.isSuspect(1)).toBe(false);
  });

  it("a timeout counts only if the node has sent no response since", () => {
    const clock = new VirtualClock();
    const peers = new PeerHints(clock, () => undefined);
    clock.advance(100);
    peers.recordResponse(1);
    peers.recordTimeout(1, 50);
    expect(peers.isSuspect(1)).toBe(false);
    peers.recordTimeout(1, 100);
    expect(peers.isSuspect(1)).toBe(true);
  });

  it("ends as soon as any packet arrives from the node", () => {
    const clock = new VirtualClock();
    let lastSeenAtMs: number | undefined;
    const peers = new PeerHints(clock, () => lastSeenAtMs);
    clock.advance(100);
    lastSeenAtMs = 100;
    peers.recordUnreachable(1);
    expect(peers.isSuspect(1)).toBe(true);
    clock.advance(100);
    lastSeenAtMs = 200;
    expect(peers.isSuspect(1)).toBe(false);
  });
});

it("the round trip is smoothed, and forgotten after a while", () => {
  const clock = new VirtualClock();
  const peers = new PeerHints(clock, () => undefined);
  clock.advance(20);
  peers.recordRoundTrip(1, 10);
  peers.recordRoundTrip(1, 0);
  expect(peers.roundTripMs(1)).toBe(12);
  clock.advance(10_001);
  expect(peers.roundTripMs(1)).toBe(0);
});
