import { describe, expect, it } from "vitest";
import { Cluster, confOf, led } from "./testing/cluster.ts";

const L = 200;
/** R17 switched on: leases of 200 ms, ticks of 50 ms. */
const leased = { leaseMs: L, preVote: true, checkQuorum: true };
const afterLease = L + L / 10;

describe("pre-vote (thesis 9.6)", () => {
  it("a partitioned replica does not disrupt the leader when it returns", () => {
    const cluster = led({ config: { preVote: true } });
    cluster.isolate(3);
    cluster.tick(3, 50);
    cluster.settle();
    expect(cluster.core(3)).toMatchObject({ role: "preCandidate", term: 1 });
    cluster.propose(1, "x");
    cluster.settle();
    cluster.lose();
    cluster.tick(3, 10);
    cluster.settle();
    cluster.tick(1);
    cluster.settle();
    expect(cluster.core(1)).toMatchObject({ role: "leader", term: 1 });
    expect(cluster.core(3)).toMatchObject({ role: "follower", term: 1, leader: 1 });
  });

  it("changes the term and vote of neither the candidate nor the voter", () => {
    const cluster = new Cluster({ voters: [1, 2, 3], config: { preVote: true } });
    cluster.campaign(1);
    cluster.process(1);
    expect(cluster.sentOf("preVote").map(({ term }) => term)).toEqual([1, 1]);
    cluster.deliver(2);
    cluster.process(2);
    expect(cluster.core(2).status()).toMatchObject({ term: 0, vote: 0 });
    expect(cluster.core(1).status()).toMatchObject({ term: 0, vote: 0 });
  });

  it("only a quorum of pre-votes starts the election", () => {
    const cluster = new Cluster({ voters: [1, 2, 3], config: { preVote: true } });
    cluster.lose(({ kind }) => kind === "preVote");
    cluster.campaign(1);
    cluster.settle();
    expect(cluster.core(1)).toMatchObject({ role: "preCandidate", term: 0 });
    cluster.receive(1, { kind: "preVoteResponse", from: 2, term: 1 });
    expect(cluster.core(1)).toMatchObject({ role: "candidate", term: 1 });
  });

  it("a leader is elected when one candidate has the longer log and another has the higher term", () => {
    const cluster = led({ voters: [1, 2], config: { preVote: true } });
    cluster.isolate(2);
    cluster.propose(1, "x");
    cluster.settle();
    // Replica 2 has advanced to a higher term, as a replica without pre-vote would.
    cluster.receive(2, { kind: "appendResponse", from: 1, term: 5, index: 0 });
    cluster.settle();
    cluster.lose();
    cluster.tick(2, 10);
    cluster.settle();
    cluster.tick(1, 10);
    cluster.settle();
    cluster.tick(1, 10);
    cluster.settle();
    expect(cluster.leader()?.id).toBe(1);
    expect(cluster.texts(2)).toEqual(["x"]);
  });

  it("a replica with a higher term makes the leader advance its term, so that it can rejoin", () => {
    for (const config of [{ preVote: true }, { checkQuorum: true }, { leaseMs: L }]) {
      const cluster = led({ config });
      cluster.receive(3, { kind: "appendResponse", from: 1, term: 9, index: 0 });
      cluster.settle();
      cluster.tick(1);
      cluster.settle();
      expect(cluster.core(1).term).toBe(9);
    }
  });
});

describe("check-quorum and stickiness (thesis 6.2, 4.2.3)", () => {
  it("a leader steps down after an election timeout without contact with a quorum", () => {
    const cluster = new Cluster({ voters: [1, 2, 3], config: { checkQuorum: true } });
    const leader = cluster.elect(1);
    cluster.isolate(1);
    cluster.tick(1, 20);
    expect(leader).toMatchObject({ role: "follower", term: 1, leader: 0 });
  });

  it("one follower of two is enough, a learner is not", () => {
    const cluster = new Cluster({ voters: [1, 2, 3], learners: [4], config: { checkQuorum: true } });
    const leader = cluster.elect(1);
    for (const [lost, want] of [
      [[3], "leader"],
      [[2, 3], "follower"],
    ] as const) {
      cluster.isolate(...lost);
      for (let i = 0; i < 20; i++) {
        cluster.tick(1);
        cluster.settle();
      }
      expect(leader.role).toBe(want);
    }
  });

  it("a follower in recent contact with its leader ignores a vote request of a higher term", () => {
    const cluster = led({ config: { checkQuorum: true } });
    cluster.receive(2, { kind: "vote", from: 3, term: 9, index: 99, logTerm: 9 });
    expect(cluster.core(2)).toMatchObject({ term: 1, leader: 1 });
    cluster.tick(2, 10);
    cluster.receive(2, { kind: "vote", from: 3, term: 9, index: 99, logTerm: 9 });
    expect(cluster.core(2).status()).toMatchObject({ term: 9, vote: 3 });
  });

  it("a follower grants its vote after forgetting its leader", () => {
    const cluster = led({ config: { checkQuorum: true } });
    expect(cluster.step(2, { kind: "forgetLeader" })).toBe("ok");
    cluster.receive(2, { kind: "vote", from: 3, term: 9, index: 99, logTerm: 9 });
    expect(cluster.core(2).status()).toMatchObject({ term: 9, vote: 3 });
  });

  it("the next message restores a forgotten leader; leaders and lease readers do not forget", () => {
    const cluster = led();
    expect(cluster.step(1, { kind: "forgetLeader" })).toBe("ignored");
    cluster.step(2, { kind: "forgetLeader" });
    expect(cluster.core(2)).toMatchObject({ role: "follower", term: 1, leader: 0 });
    cluster.tick(1);
    cluster.settle();
    expect(cluster.core(2).leader).toBe(1);
    const lease = new Cluster({ voters: [1, 2, 3], config: { checkQuorum: true, readOnly: "lease" } });
    lease.elect(1);
    expect(lease.step(2, { kind: "forgetLeader" })).toBe("ignored");
  });
});

describe("R17: no vote within a lease", () => {
  function withLeader(): Cluster {
    const cluster = led({ config: leased });
    return cluster;
  }
  const request = { kind: "vote", from: 3, term: 2, index: 99, logTerm: 1 } as const;

  it.each([
    { name: "right after contact with the leader", waitMs: 0, granted: false },
    { name: "just after the lease expires, within the allowance for clock drift", waitMs: L, granted: false },
    { name: "10% later", waitMs: afterLease, granted: true },
  ])("$name: granted $granted, even after forgetting the leader", ({ waitMs, granted }) => {
    for (const kind of ["vote", "preVote"] as const) {
      const cluster = withLeader();
      cluster.step(2, { kind: "forgetLeader" });
      cluster.nowMs += waitMs;
      cluster.receive(2, { ...request, kind });
      cluster.process(2);
      const responses = cluster.sent.filter(
        ({ kind: of, from, term }) => of === `${kind}Response` && from === 2 && term === 2,
      );
      expect(responses).toHaveLength(granted ? 1 : 0);
    }
  });

  it("a replica does not campaign during the lease", () => {
    const cluster = withLeader();
    expect(cluster.campaign(2)).toBe("ignored");
    cluster.nowMs += afterLease;
    expect(cluster.campaign(2)).toBe("ok");
  });

  it("a node heartbeat counts as contact only for rejecting votes", () => {
    const cluster = withLeader();
    cluster.nowMs += afterLease;
    expect(cluster.step(2, { kind: "contact", nowMs: 0 })).toBe("ok");
    cluster.receive(2, request);
    expect(cluster.core(2).term).toBe(1);
    expect(cluster.core(1).leaseHeld(cluster.nowMs)).toBe(false);
    cluster.tick(2, 10);
    expect(cluster.core(2).role).toBe("follower");
    cluster.nowMs += afterLease;
    cluster.tick(2, 10);
    expect(cluster.core(2).role).toBe("preCandidate");
  });

  it("a vote that follows the leader's TimeoutNow is exempt", () => {
    const cluster = withLeader();
    cluster.receive(2, { ...request, transfer: true });
    expect(cluster.core(2).status()).toMatchObject({ term: 2, vote: 3 });
  });

  it("a vote request does not depose a leader with healthy followers", () => {
    const cluster = withLeader();
    cluster.nowMs += 10 * L;
    cluster.receive(1, request);
    expect(cluster.core(1)).toMatchObject({ role: "leader", term: 1 });
  });

  it("R20: followers forget a leader that requests votes", () => {
    const cluster = withLeader();
    cluster.receive(2, { kind: "preVote", from: 1, term: 2, index: 9, logTerm: 1 });
    expect(cluster.core(2)).toMatchObject({ role: "follower", term: 1, leader: 0 });
  });

  it("no vote within an election timeout of a restart, unless the replica never had a leader", () => {
    const cluster = new Cluster({ voters: [1, 2, 3], config: { ...leased, noVoteBeforeMs: 1600 } });
    // New replicas are bound by no lease.
    cluster.elect(1);
    cluster.restart(2);
    cluster.nowMs = 1599;
    cluster.receive(2, request);
    expect(cluster.campaign(2)).toBe("ignored");
    cluster.receive(2, { ...request, term: 1 });
    expect(cluster.core(2).status()).toMatchObject({ term: 1, vote: 1 });
    cluster.nowMs = 1600;
    cluster.receive(2, request);
    expect(cluster.core(2).status()).toMatchObject({ term: 2, vote: 3 });
  });

  it("a replica without a configuration votes, but not within an election timeout of the start (R5)", () => {
    const cluster = new Cluster({ voters: [1, 3], config: { ...leased, noVoteBeforeMs: 1600 } });
    cluster.add(2, confOf([]));
    cluster.nowMs = 1599;
    cluster.receive(2, request);
    expect(cluster.core(2).status()).toMatchObject({ term: 0, vote: 0 });
    cluster.nowMs = 1600;
    cluster.receive(2, request);
    expect(cluster.core(2).status()).toMatchObject({ term: 2, vote: 3 });
  });

  it("a sole voter campaigns at once", () => {
    const cluster = led({ voters: [1], config: { ...leased, noVoteBeforeMs: 9999 } });
    cluster.restart(1);
    expect(cluster.campaign(1)).toBe("ok");
    cluster.settle();
    expect(cluster.core(1).role).toBe("leader");
  });
});

describe("campaign eligibility", () => {
  it.each([
    { name: "a learner", id: 4, want: "not_voter" },
    { name: "a non-member", id: 9, want: "not_voter" },
    { name: "a voter", id: 2, want: "ok" },
  ])("$name: $want", ({ id, want }) => {
    const cluster = new Cluster({ voters: [1, 2, 3], learners: [4] });
    if (id === 9) cluster.add(9);
    expect(cluster.campaign(id)).toBe(want);
    cluster.tick(id, 20);
    expect(cluster.core(id).role).toBe(want === "ok" ? "candidate" : "follower");
  });

  it("a learner votes, because it may have been promoted without knowing it", () => {
    const cluster = new Cluster({ voters: [1], learners: [2] });
    cluster.receive(2, { kind: "vote", from: 1, term: 3, index: 5, logTerm: 2 });
    cluster.process(2);
    expect(cluster.sentOf("voteResponse")).toMatchObject([{ to: 1, term: 3 }]);
  });

  it("a replica with a committed but unapplied configuration change does not campaign", () => {
    const cluster = led();
    cluster.step(1, {
      kind: "proposeConfChange",
      change: { transition: "auto", changes: [{ kind: "learner", id: 4 }], context: new Uint8Array(0) },
    });
    cluster.settle();
    cluster.lose();
    cluster.tick(1);
    for (const id of [1, 2]) {
      cluster.process(id);
      cluster.deliver(2);
    }
    // Committed but not applied on replica 2, which crashes in between.
    const { log } = cluster.member(2);
    cluster.member(2).applied.length = 1;
    log.setHardState({ term: 1, vote: 1, commit: 2 });
    const again = cluster.restart(2);
    expect(again).toMatchObject({ commit: 2, applied: 1 });
    expect(cluster.campaign(2)).toBe("ignored");
    cluster.process(2);
    expect(cluster.campaign(2)).toBe("ok");
  });
});

describe("a rejected vote carries the commit index", () => {
  it("so that no replica is stuck in a joint configuration that the others have left", () => {
    const cluster = led({ voters: [1, 2] });
    const change = {
      transition: "explicit",
      changes: [{ kind: "learner", id: 1 }],
      context: new Uint8Array(0),
    } as const;
    cluster.step(1, { kind: "proposeConfChange", change });
    cluster.settle();
    cluster.tick(1);
    cluster.settle();
    // Replica 2 gets the entry that leaves the joint configuration, but not its commit. Replica 1 has a
    // longer log.
    cluster.lose(
      ({ kind, commit, entries }) => kind !== "appendResponse" && (commit === 3 || entries?.[0]?.index === 4),
    );
    cluster.step(1, {
      kind: "proposeConfChange",
      change: { transition: "auto", changes: [], context: change.context },
    });
    cluster.propose(1, "late");
    cluster.settle();
    expect(cluster.core(1)).toMatchObject({ role: "follower", commit: 3, lastIndex: 4 });
    expect(cluster.core(2)).toMatchObject({ commit: 2, lastIndex: 3 });
    cluster.lose();
    cluster.campaign(2);
    cluster.settle();
    expect(cluster.core(2)).toMatchObject({
      role: "follower",
      commit: 3,
      conf: { voters: [2], learners: [1] },
    });
    cluster.elect(2);
    cluster.settle();
    expect(cluster.texts(1)).toEqual([]);
    expect(cluster.core(1).leader).toBe(2);
  });
});

describe("leader transfer (thesis 3.10)", () => {
  it("a caught-up target campaigns at once and wins without a pre-vote", () => {
    const cluster = led({ config: leased });
    expect(cluster.step(1, { kind: "transferLeader", to: 2, nowMs: 0 })).toBe("ok");
    cluster.settle();
    expect(cluster.core(2)).toMatchObject({ role: "leader", term: 2 });
    expect(cluster.core(1)).toMatchObject({ role: "follower", leader: 2 });
    expect(cluster.sentOf("preVote").filter(({ from }) => from === 2)).toEqual([]);
    expect(
      cluster
        .sentOf("vote")
        .filter(({ from }) => from === 2)
        .every(({ transfer }) => transfer === true),
    ).toBe(true);
  });

  it("a lagging target is caught up first", () => {
    const cluster = led();
    cluster.isolate(2);
    cluster.propose(1, "x");
    cluster.settle();
    cluster.lose();
    cluster.step(1, { kind: "transferLeader", to: 2, nowMs: 0 });
    expect(cluster.core(1).transferTarget).toBe(2);
    cluster.tick(1);
    cluster.settle();
    expect(cluster.core(2).role).toBe("leader");
    expect(cluster.texts(2)).toEqual(["x"]);
  });

  it("rejects proposals meanwhile, and is aborted after an election timeout", () => {
    const cluster = led();
    cluster.isolate(2);
    cluster.step(1, { kind: "transferLeader", to: 2, nowMs: 0 });
    expect(cluster.propose(1, "x")).toBe("transferring");
    cluster.tick(1, 9);
    expect(cluster.propose(1, "x")).toBe("transferring");
    cluster.tick(1);
    expect(cluster.core(1)).toMatchObject({ role: "leader", transferTarget: 0 });
    expect(cluster.propose(1, "x")).toBe("ok");
  });

  it.each([
    { name: "to itself", to: 1, want: "ignored" },
    { name: "to a learner", to: 4, want: "not_voter" },
    { name: "to a non-member", to: 9, want: "not_voter" },
  ])("$name: $want", ({ to, want }) => {
    const cluster = led({ learners: [4] });
    expect(cluster.step(1, { kind: "transferLeader", to, nowMs: 0 })).toBe(want);
    expect(cluster.propose(1, "x")).toBe("ok");
  });

  it("repeating the target changes nothing; a different target replaces it", () => {
    const cluster = led();
    cluster.isolate(2);
    cluster.step(1, { kind: "transferLeader", to: 2, nowMs: 0 });
    expect(cluster.step(1, { kind: "transferLeader", to: 2, nowMs: 0 })).toBe("ignored");
    expect(cluster.step(1, { kind: "transferLeader", to: 3, nowMs: 0 })).toBe("ok");
    cluster.settle();
    expect(cluster.core(3).role).toBe("leader");
  });

  it("is aborted by a higher term or by the target's removal", () => {
    const cluster = led();
    cluster.isolate(2);
    cluster.step(1, { kind: "transferLeader", to: 2, nowMs: 0 });
    cluster.core(1).applyConfChange({
      transition: "auto",
      changes: [{ kind: "remove", id: 2 }],
      context: new Uint8Array(0),
    });
    expect(cluster.core(1).transferTarget).toBe(0);
    cluster.receive(1, { kind: "appendResponse", from: 3, term: 7, index: 0 });
    expect(cluster.core(1)).toMatchObject({ role: "follower", transferTarget: 0 });
  });

  it("a follower forwards the request to the leader", () => {
    const cluster = led();
    cluster.step(3, { kind: "transferLeader", to: 2, nowMs: 0 });
    cluster.settle();
    expect(cluster.core(2).role).toBe("leader");
    expect(new Cluster({ voters: [1, 2] }).step(1, { kind: "transferLeader", to: 2, nowMs: 0 })).toBe(
      "no_leader",
    );
  });

  it("an ineligible replica ignores TimeoutNow", () => {
    const cluster = led({ learners: [4] });
    cluster.receive(4, { kind: "timeoutNow", from: 1, term: 1 });
    expect(cluster.core(4).role).toBe("follower");
  });
});
