import { describe, expect, it } from "vitest";
import type { Message } from "#raft/core";
import { restFactor } from "#transport";
import { defaultTiming } from "../config.ts";
import { readMessages } from "../io/wire.ts";
import { HostHarness } from "../testing/harness.ts";
import { hedgeMs, restingHedgeMs } from "./deferral.ts";

const { tickMs, readRetryMs, electionMaxMs } = defaultTiming;

/**
 * A quiesced group whose leader has just found `first` faster than `second`, and its messages from then on.
 */
function fixture({ nodes = [1, 2, 3], flip = false } = {}) {
  const sent: (Message & { quiesce: string })[] = [];
  const faults = { drops: (_from: number, _to: number): boolean => false };
  const h = new HostHarness({
    nodes: nodes.length,
    tap: (node, transport) => {
      const send = transport.send.bind(transport);
      transport.send = (to, channel, body, priority) => {
        for (const { message, quiesce } of readMessages(body)) sent.push({ ...message, quiesce });
        return faults.drops(node, Number(to)) ? "queued" : send(to, channel, body, priority);
      };
      return transport;
    },
  });
  const allQuiesced = () => nodes.every((node) => h.host(node).view(1)?.quiesced);
  h.create(1, nodes);
  h.until("all quiesce", allQuiesced);
  h.run(2_000);
  const leader = h.leaderOf(1) ?? 0;
  const followers = nodes.filter((node) => node !== leader);
  const [first = 0, second = 0] = flip ? followers.reverse() : followers;
  const delay = (node: number, ms: number) =>
    h.network.setLink(`n${node}`, `n${leader}`, { delayMsMin: ms, delayMsMax: ms });
  delay(first, 0.2);
  delay(second, 1);
  h.read(leader, 1);
  // This ends just after a tick of the leader.
  h.put(1, "tick");
  h.until("all quiesce", allQuiesced);
  sent.length = 0;
  const kinds = () => sent.map(({ kind, from, to }) => `${kind} ${from}>${to}`);
  return { h, sent, kinds, faults, allQuiesced, leader, first, second, delay };
}

describe("a linearizable read of a quiesced group (R18, R20)", () => {
  it("takes one exchange with the faster follower at the leader, and wakes no replica", () => {
    const { h, kinds, allQuiesced, leader, first } = fixture();
    expect(h.read(leader, 1)).toEqual({ outcome: "ready", commands: ["tick"] });
    expect(allQuiesced()).toBe(true);
    h.run(5_000);
    expect(kinds()).toEqual([`heartbeat ${leader}>${first}`, `heartbeatResponse ${first}>${leader}`]);
  });

  it("takes one exchange at a follower, and wakes no replica", () => {
    const { h, kinds, allQuiesced, leader, second } = fixture();
    expect(h.read(second, 1)).toEqual({ outcome: "ready", commands: ["tick"] });
    expect(allQuiesced()).toBe(true);
    h.run(5_000);
    expect(kinds()).toEqual([`readIndex ${second}>${leader}`, `readIndexResponse ${leader}>${second}`]);
  });

  it("wakes no replica of five", () => {
    const { h, allQuiesced } = fixture({ nodes: [1, 2, 3, 4, 5] });
    for (const node of [1, 2, 3, 4, 5]) {
      expect(h.read(node, 1).outcome).toBe("ready");
      expect(allQuiesced()).toBe(true);
    }
  });

  it("reports the group as recently active, so that placement learns of its load", () => {
    const { h, leader } = fixture();
    h.host(leader).takeRecentlyActive();
    h.read(leader, 1);
    expect([...h.host(leader).takeRecentlyActive()]).toEqual([1]);
  });

  it.each(["leader", "second"] as const)("is retried at the %s if its messages are lost", (at) => {
    const { h, faults, allQuiesced, ...nodes } = fixture();
    const term = h.host(nodes.leader).view(1)?.term;
    faults.drops = () => true;
    h.clock.after(readRetryMs / 2, () => {
      faults.drops = () => false;
    });
    expect(h.read(nodes[at], 1).outcome).toBe("ready");
    h.until("all quiesce", allQuiesced);
    expect(h.host(nodes.leader).view(1)?.term).toBe(term);
  });

  it("is not served by a leader that was replaced while it was quiesced", () => {
    const { h, faults, leader, first, second } = fixture();
    // Node heartbeats still pass, so the old leader has no reason to wake.
    faults.drops = (from, to) => from === leader || to === leader;
    h.read(first, 1);
    h.until("another leader", () => h.leaderOf(1) !== leader);
    h.put(1, "new");
    h.run(tickMs);
    faults.drops = () => false;
    expect(h.host(leader).view(1)).toMatchObject({ role: "leader", quiesced: true });
    const { outcome, commands } = h.read(leader, 1);
    expect(outcome === "refused" || commands.includes("new")).toBe(true);
    expect(h.read(second, 1).commands).toContain("new");
  });

  it("finds an unresponsive leader, even if each read times out before its retry", () => {
    const { h, faults, leader, first } = fixture();
    faults.drops = (from, to) => from === leader || to === leader;
    h.wait("read", (done) => h.host(first).read(1, { lease: false, timeoutMs: readRetryMs / 3 }, done));
    h.until("the follower wakes", () => h.host(first).view(1)?.quiesced === false, readRetryMs);
  });

  it("does not keep a group from quiescing after a write, however often it comes", () => {
    const { h, sent, leader, second } = fixture();
    h.put(1, "x");
    for (let i = 0; i < 100; i++) {
      h.read(i % 2 === 0 ? leader : second, 1);
      h.run(17);
    }
    expect(sent.filter(({ kind, context }) => kind === "heartbeat" && context === undefined)).toHaveLength(2);
  });
});

describe("the first follower of a resting leader", () => {
  it("applies the writes of a rest together, and takes no turn for the reads between them", () => {
    const { h, leader, first } = fixture();
    for (const text of ["a", "b", "c"]) {
      h.put(1, text);
      const { turns } = h.host(first).stats;
      expect(h.read(leader, 1).commands).toContain(text);
      expect(h.host(first).stats.turns).toBe(turns);
    }
    expect(h.machine(first, 1).commands()).toEqual(["tick"]);
    h.run(restFactor * defaultTiming.heartbeatMs + tickMs);
    expect(h.machine(first, 1).commands()).toEqual(["tick", "a", "b", "c"]);
  });

  it("gets the commit index for its own read at once (R18)", () => {
    const { h, leader, first } = fixture();
    for (const text of ["a", "b"]) h.put(1, text);
    h.read(leader, 1);
    const startMs = h.clock.nowMs();
    expect(h.read(first, 1).commands).toEqual(["tick", "a", "b"]);
    expect(h.clock.nowMs() - startMs).toBeLessThan(hedgeMs);
  });
});

describe("the follower that the quorum does not need", () => {
  it("gets the entries of a tick in one append, and applies them without another message", () => {
    const { h, sent, first, second } = fixture();
    for (const text of ["a", "b", "c"]) h.put(1, text);
    expect(sent.filter(({ to }) => to === first)).toHaveLength(3);
    expect(sent.filter(({ to }) => to === second)).toEqual([]);
    const startMs = h.clock.nowMs();
    h.until("applied", () => h.machine(second, 1).commands().length === 4);
    expect(h.clock.nowMs() - startMs).toBeLessThan(restFactor * defaultTiming.heartbeatMs);
    expect(sent.filter(({ to }) => to === second).map(({ entries }) => entries?.length)).toEqual([3]);
  });

  it.each(["put", "read"])(
    "completes a %s that the first does not respond to, and becomes the first",
    (op) => {
      const { h, faults, leader, first } = fixture();
      faults.drops = (from) => from === first;
      const tookMs = () => {
        const startMs = h.clock.nowMs();
        expect(op === "put" ? h.put(1, "x") : h.read(leader, 1).outcome).toMatch(/applied|ready/);
        return h.clock.nowMs() - startMs;
      };
      const hedgedMs = tookMs();
      expect(hedgedMs).toBeGreaterThan(restingHedgeMs);
      expect(hedgedMs).toBeLessThan(restingHedgeMs + hedgeMs);
      expect(tookMs()).toBeLessThan(hedgeMs);
    },
  );

  it.each(["another read arrives", "the node does not rest"])(
    "gets a late read's copy sooner if %s",
    (why) => {
      const { h, faults, leader, first } = fixture();
      faults.drops = (from) => from === first;
      if (why === "the node does not rest") h.host(leader).wake();
      else
        h.clock.after(hedgeMs + 1, () =>
          h.host(leader).read(1, { lease: false, timeoutMs: 1_000 }, () => {}),
        );
      const startMs = h.clock.nowMs();
      expect(h.read(leader, 1).outcome).toBe("ready");
      expect(h.clock.nowMs() - startMs).toBeLessThan(2 * hedgeMs);
    },
  );

  it("gets a lone write and the request to quiesce, and no heartbeat (R143)", () => {
    const { h, kinds, leader, first, second } = fixture();
    h.put(1, "x");
    h.run(2_000);
    const exchanges = [first, second].flatMap((to) => [
      `append ${leader}>${to}`,
      `appendResponse ${to}>${leader}`,
    ]);
    const requests = [first, second].map((to) => `heartbeat ${leader}>${to}`);
    expect(kinds().toSorted()).toEqual([...exchanges, ...requests].toSorted());
  });

  it("becomes the first within a second once it is the faster one", () => {
    const { h, sent, leader, first, second, delay } = fixture();
    delay(first, 2);
    h.run(1_000);
    h.read(leader, 1);
    h.run(10);
    sent.length = 0;
    h.read(leader, 1);
    expect(sent.map(({ to }) => to)).toEqual([second, leader]);
  });

  it("gets the deferred entries for its own read, in order, and later ones at once", () => {
    const { h, sent, second } = fixture();
    h.put(1, "a");
    const startMs = h.clock.nowMs();
    expect(h.read(second, 1).commands).toEqual(["tick", "a"]);
    expect(h.clock.nowMs() - startMs).toBeLessThan(hedgeMs);
    h.put(1, "b");
    expect(sent.filter(({ to, entries }) => to === second && Boolean(entries?.length))).toHaveLength(2);
    expect(sent.filter(({ reject }) => reject)).toEqual([]);
  });

  it("gets the commit index for its own read, although a heartbeat that carried it was omitted", () => {
    const { h, leader, second } = fixture();
    h.put(1, "x".repeat(100_000));
    h.run(2);
    h.read(leader, 1);
    const startMs = h.clock.nowMs();
    expect(h.read(second, 1).commands).toHaveLength(2);
    expect(h.clock.nowMs() - startMs).toBeLessThan(hedgeMs);
  });

  it("gets a large entry at once", () => {
    const { h, sent, second } = fixture();
    h.put(1, "x".repeat(100_000));
    expect(sent.filter(({ to }) => to === second)).toHaveLength(1);
  });

  it("does not campaign while reads keep an active leader busy", () => {
    const { h, sent, leader } = fixture();
    const endMs = h.clock.nowMs() + 2 * electionMaxMs;
    h.put(1, "x");
    const read = (): void => h.host(leader).read(1, { lease: false, timeoutMs: 1_000 }, read);
    read();
    h.until("the end", () => h.clock.nowMs() > endMs);
    expect(sent.filter(({ kind }) => kind === "preVote")).toEqual([]);
  });

  it("does not delay the election after the leader's crash, although its log is shorter (R20)", () => {
    const electionMs = (flip: boolean, lags: boolean) => {
      const { h, leader } = fixture({ flip });
      h.put(1, "x");
      if (!lags) h.host(leader).propose(1, Buffer.alloc(100_000), () => {});
      h.run(5);
      h.crash(leader);
      const startMs = h.clock.nowMs();
      h.until("another leader", () => h.leaderOf(1) !== undefined);
      return h.clock.nowMs() - startMs;
    };
    for (const flip of [false, true])
      expect(electionMs(flip, true)).toBeLessThan(electionMs(flip, false) + tickMs);
  });
});
