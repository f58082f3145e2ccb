/** Reads are confirmed between turns, and only by a quorum (R18). @module */
import { expect, it } from "vitest";
import type { ConfChange } from "#raft/core";
import { defaultTiming } from "../config.ts";
import { withLeaders } from "../testing/harness.ts";

function fixture(voters: readonly number[], nodes = voters.length) {
  /** These nodes send no Raft message. Their heartbeats pass, so no other node suspects them. */
  const muted = new Set<number>();
  const h = withLeaders(
    {
      nodes,
      tap: (node, transport) => {
        const send = transport.send.bind(transport);
        transport.send = (...message) => (muted.has(node) ? "queued" : send(...message));
        return transport;
      },
    },
    voters,
  );
  h.run(3_000);
  const leader = h.leaderOf(1) ?? 0;
  /** Whether a read succeeds without the muted nodes, before its first retry. */
  const isConfirmedWithout = (at: number, ...silent: number[]) => {
    for (const node of silent) muted.add(node);
    let isReady = false;
    h.host(at).read(1, { lease: false, timeoutMs: 1_000 }, ({ kind }) => (isReady = kind === "ready"));
    h.run(defaultTiming.readRetryMs / 2);
    const result = isReady;
    muted.clear();
    h.run(defaultTiming.readRetryMs);
    return result;
  };
  const change = (wanted: Omit<ConfChange, "context">) =>
    h.wait<string>("the change", (done) =>
      h
        .host(leader)
        .proposeConfChange(1, { ...wanted, context: new Uint8Array(0) }, ({ kind }) => done(kind)),
    );
  return { h, leader, followers: voters.filter((node) => node !== leader), isConfirmedWithout, change };
}

it.each([[[1]], [[1, 2, 3]], [[1, 2, 3, 4, 5]]])(
  "R18: a read takes no turn on any of the nodes %j",
  (nodes) => {
    const { h } = fixture(nodes);
    const turns = () => nodes.map((node) => h.host(node).stats.turns);
    const [first] = turns();
    h.until("a tick", () => turns()[0] !== first);
    h.run(10);
    const before = turns();
    for (const node of nodes) expect(h.read(node, 1).outcome).toBe("ready");
    expect(turns()).toEqual(before);
  },
);

it("R18: a read among five voters needs three of them, at the leader and at a follower", () => {
  const { leader, followers, isConfirmedWithout } = fixture([1, 2, 3, 4, 5]);
  const [reader = 0, ...others] = followers;
  for (const at of [leader, reader]) {
    expect(isConfirmedWithout(at, ...others.slice(1))).toBe(true);
    expect(isConfirmedWithout(at, ...others)).toBe(false);
  }
});

it("R18: a read during a change of membership needs a quorum of the old and of the new voters", () => {
  const { h, leader, followers, isConfirmedWithout, change } = fixture([1, 2, 3], 4);
  const [leaver = 0, stayer = 0] = followers;
  expect(change({ transition: "auto", changes: [{ kind: "learner", id: 4 }] })).toBe("applied");
  h.run(1_000);
  expect(isConfirmedWithout(leader, leaver, stayer)).toBe(false);
  const changes = [
    { kind: "voter", id: 4 },
    { kind: "remove", id: leaver },
  ] as const;
  expect(change({ transition: "explicit", changes })).toBe("applied");
  expect(isConfirmedWithout(leader, stayer)).toBe(true);
  expect(isConfirmedWithout(leader, leaver, 4)).toBe(true);
  for (const at of [leader, 4]) expect(isConfirmedWithout(at, stayer, leaver)).toBe(false);
  for (const at of [leader, leaver]) expect(isConfirmedWithout(at, stayer, 4)).toBe(false);
  expect(h.host(leader).view(1)?.conf.outgoing).toEqual([1, 2, 3]);
});
