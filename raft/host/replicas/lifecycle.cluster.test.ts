// @module-tag slow
import { describe, expect, it } from "vitest";
import { ByteWriter } from "#proto";
import type { Core, Message } from "#raft/core";
import { writeMessage } from "../io/wire.ts";
import { readReplica, replicaRow } from "../log/rows.ts";
import { type HarnessOptions, HostHarness, withLeaders } from "../testing/harness.ts";

const three = [1, 2, 3];

function started(options: HarnessOptions = {}): HostHarness {
  const h = withLeaders(options);
  h.run(300);
  return h;
}

/** Slow syncs, so that crashes and calls happen during writes. */
const slow = { syncDelayMs: (): number => 20 };

function rowsOf(h: HostHarness, node: number, family: "raft" | "data" | "meta", group: number): number {
  const engine = h.engines.get(node);
  const { rows } = engine?.scan({ family, start: new Uint8Array(0) }, { limit: 100_000 }) ?? { rows: [] };
  const at = family === "raft" ? 0 : 1;
  const mine = rows.filter((row, i) => {
    if (i % 2 === 1) return false;
    const bytes = Buffer.from(row);
    return family === "data" ? bytes.readUInt32BE(1) === group : Number(bytes.readBigUInt64BE(at)) === group;
  });
  return mine.length;
}

/** Sends a Raft message from one node to another, bypassing the sender's core. */
function inject(h: HostHarness, from: number, to: number, message: Message, group = 1): void {
  const body = new ByteWriter();
  writeMessage(body, group, message, "none");
  h.transport(from).send(String(to), "raft", body.take(), "urgent");
}

describe("a destroyed replica", () => {
  it("leaves only a destruction record, whatever was in flight (R34)", () => {
    for (let wait = 0; wait < 30; wait += 1) {
      const h = started({ ...slow, seed: wait + 1 });
      const leader = h.leaderOf(1) ?? 0;
      for (let i = 0; i < 20; i++) h.host(leader).propose(1, Buffer.from(`v${i}`), () => {});
      h.run(wait);
      const node = three.find((other) => other !== leader) ?? 0;
      let done = 0;
      h.host(node).destroy(1, () => {
        done += 1;
      });
      // A second request while the first is in progress.
      h.host(node).destroy(1, () => {
        done += 1;
      });
      expect(done).toBe(0);
      h.until("destroyed", () => done === 2);
      h.run(500);
      expect([rowsOf(h, node, "raft", 1), rowsOf(h, node, "data", 1)]).toEqual([0, 0]);
      expect(rowsOf(h, node, "meta", 1)).toBe(1);
      expect(h.host(node).view(1)).toBeUndefined();
    }
  });

  it("finishes its clean-up after a crash before another replica is created (R34, R5)", () => {
    for (let wait = 1; wait < 40; wait += 1) {
      const h = started({ ...slow, seed: wait, limits: { sliceRows: 1 } });
      for (let i = 0; i < 5; i++) h.put(1, `v${i}`);
      const leader = h.leaderOf(1) ?? 0;
      const node = three.find((other) => other !== leader) ?? 0;
      h.run(200);
      h.host(node).destroy(1, () => {});
      // The sync, then one slice per step.
      const endMs = h.clock.nowMs() + 30;
      for (let i = 0; i < wait * 3; i++) h.clock.step(endMs);
      h.crash(node, wait % 2 === 0 ? "all" : "random");
      h.boot(node);
      const engine = h.engines.get(node);
      const record = readReplica(engine?.get("meta", replicaRow(1)) ?? new Uint8Array(0));
      const result = h.wait("the result", (done) => h.createOne(1, node, node + 10, [node + 10], done));
      expect(result).toBe(record.state === "live" ? "exists" : "created");
      if (record.state === "live") continue;
      expect(h.host(node).view(1)?.replica).toBe(node + 10);
      // The no-op entry of its first term may already exist.
      expect(h.host(node).view(1)?.lastIndex).toBeLessThan(12);
      h.until("leads alone", () => h.host(node).view(1)?.role === "leader");
      expect(h.machine(node, 1).commands()).toEqual([]);
    }
  });

  it("is not recreated by a message or a request, but a higher id is created (R5)", () => {
    const h = started();
    const leader = h.leaderOf(1) ?? 0;
    const node = three.find((other) => other !== leader) ?? 0;
    h.host(node).destroy(1, () => {});
    h.run(3_000);
    expect(h.host(node).view(1)).toBeUndefined();
    const results: string[] = [];
    h.createOne(1, node, node, three, (result) => results.push(result));
    h.createOne(1, node, node + 10, three, (result) => results.push(result));
    h.until("both results", () => results.length === 2);
    expect(results).toEqual(["destroyed", "created"]);
  });

  it("keeps rows that a live replica now owns (R34)", () => {
    const h = started();
    h.create(2, three);
    h.until("leader", () => h.leaderOf(2) !== undefined);
    h.put(2, "mine");
    h.run(500);
    // Make the replica of group 1 claim all rows of group 2 as well.
    const greedy = h.machine(1, 1);
    const ranges = [...greedy.snapshotRanges(), ...h.machine(1, 2).snapshotRanges()];
    Object.defineProperty(greedy, "snapshotRanges", { value: () => ranges });
    h.wait<void>("destroyed", (done) => h.host(1).destroy(1, done));
    expect(h.machine(1, 2).commands()).toEqual(["mine"]);
  });

  it("whose creation is pending is destroyed after it is created", () => {
    const h = new HostHarness(slow);
    const events: string[] = [];
    h.createOne(1, 1, 1, [1], (result) => events.push(result));
    h.host(1).destroy(1, () => events.push("destroyed"));
    h.until("both", () => events.length === 2);
    expect(events).toEqual(["created", "destroyed"]);
    expect(rowsOf(h, 1, "raft", 1)).toBe(0);
  });
});

describe("creation", () => {
  it("requested twice in one turn creates one replica", () => {
    const h = new HostHarness(slow);
    const results: string[] = [];
    h.createOne(1, 1, 1, [1], (result) => results.push(result));
    h.createOne(1, 1, 11, [11], (result) => results.push(result));
    h.until("both results", () => results.length === 2);
    expect(results).toEqual(["created", "exists"]);
    h.crash(1, "all");
    h.boot(1);
    expect(h.host(1).view(1)).toMatchObject({ replica: 1, lastIndex: 10 });
  });

  it("wins over messages that arrive while it is being written (R5)", () => {
    for (let wait = 0; wait < 25; wait++) {
      const h = new HostHarness({ syncDelayMs: () => 15, seed: wait + 1 });
      h.createOne(1, 2, 2, [2]);
      h.until("leads", () => h.host(2).view(1)?.role === "leader");
      h.run(100);
      // The message arrives in the same turn as the creation request, or during its write.
      const hello = (): void => inject(h, 2, 1, { kind: "heartbeat", from: 2, to: 1, term: 9, commit: 0 });
      hello();
      if (wait < 12) h.run(wait / 20);
      let result = "";
      h.createOne(1, 1, 1, [1, 2, 3], (outcome) => {
        result = outcome;
      });
      for (let i = 0; i < wait; i++) {
        hello();
        h.run(1);
      }
      h.run(200);
      if (result === "created") {
        expect(h.host(1).view(1)).toMatchObject({ applied: 10, conf: { voters: [1, 2, 3] } });
      } else expect(h.host(1).view(1)).toMatchObject({ applied: 0, conf: { voters: [] } });
      expect(result === "created" || wait < 12).toBe(true);
    }
  });
});

describe("an uninitialised replica", () => {
  function uninitialised() {
    const h = new HostHarness();
    h.createOne(1, 2, 2, [2]);
    h.until("leads", () => h.host(2).view(1)?.role === "leader");
    inject(h, 2, 1, { kind: "heartbeat", from: 2, to: 1, term: 6, commit: 0 });
    h.run(1_000);
    expect(h.host(1).view(1)).toMatchObject({ lastIndex: 0, conf: { voters: [] } });
    return h;
  }

  it("never campaigns (R5)", () => {
    const h = uninitialised();
    inject(h, 2, 1, { kind: "timeoutNow", from: 2, to: 1, term: 6 });
    h.host(1).campaign(1);
    h.run(5_000);
    expect(h.host(1).view(1)).toMatchObject({ term: 6, role: "follower" });
  });

  it("votes once per term, also across a power loss (R5)", () => {
    const h = uninitialised();
    const request = { kind: "vote", to: 1, term: 50, index: 100, logTerm: 49 } as const;
    inject(h, 2, 1, { ...request, from: 2 });
    h.run(100);
    h.crash(1, "none");
    h.boot(1);
    h.run(2_000);
    inject(h, 3, 1, { ...request, from: 3 });
    h.run(100);
    const { core } = h.host(1).view(1) as unknown as { core: Core };
    expect(core.status()).toMatchObject({ term: 50, vote: 2 });
  });

  it("is not created by a vote request that the factory does not expect (R40)", () => {
    const h = new HostHarness();
    h.run(1_000);
    for (const kind of ["preVote", "vote"] as const)
      inject(h, 2, 1, { kind, from: 2, to: 1, term: 6, index: 10, logTerm: 5 });
    h.run(100);
    expect(h.host(1).view(1)).toBeUndefined();
    expect(h.host(1).stats.messagesToUnknown).toBe(0);
  });
});

describe("messages", () => {
  it("from a node that does not host the sending replica are dropped (R1)", () => {
    const h = started();
    const leader = h.leaderOf(1) ?? 0;
    const [liar, victim] = three.filter((node) => node !== leader) as [number, number];
    inject(h, liar, victim, { kind: "heartbeat", from: leader, to: victim, term: 1000, commit: 0 });
    h.run(100);
    expect(h.host(victim).view(1)?.term).toBeLessThan(1000);
  });

  it("that are invalid are dropped and stop no node", () => {
    const h = started();
    const snapshot = {
      index: 99,
      term: 99,
      conf: { voters: three, outgoing: [], learners: [], learnersNext: [], autoLeave: false },
    };
    for (const to of three) {
      const from = (to % 3) + 1;
      inject(h, from, to, { kind: "snapshot", from, to, term: 1000, snapshot });
      inject(h, from, to, { kind: "propose", from, to, term: 0, entries: [] });
      h.transport(from).send(String(to), "raft", new Uint8Array([1, 2, 3]), "urgent");
      h.transport(from).send(String(to), "bulk", new Uint8Array([1, 2, 3]), "urgent");
    }
    h.run(2_000);
    expect(h.put(1, "fine")).toBe("applied");
  });
});

describe("re-entrant callbacks", () => {
  it("may propose again after a rejection, indefinitely", () => {
    const h = started();
    const follower = three.find((node) => node !== h.leaderOf(1)) ?? 0;
    let refused = 0;
    const again = (): void =>
      h.host(follower).propose(1, Buffer.from("x"), () => {
        refused += 1;
        if (refused < 100_000) again();
      });
    again();
    h.run(500);
    expect(refused).toBeGreaterThan(10);
  });

  const actions: Readonly<Record<string, (h: HostHarness, node: number) => void>> = {
    "destroy the group": (h, node) => h.host(node).destroy(1, () => {}),
    "stop the host": (h, node) => h.host(node).stop(),
    "create another group": (h, node) => h.createOne(9, node, node, [node]),
    "call every other method": (h, node) => {
      h.host(node).propose(1, Buffer.from("more"), () => {});
      h.host(node).read(1, { lease: true, timeoutMs: 100 }, () => {});
      h.host(node).transferLeader(1, (node % 3) + 1);
      h.host(node).campaign(1);
    },
  };
  it.each(Object.entries(actions))("may %s", (_name, act) => {
    for (let seed = 1; seed <= 8; seed++) {
      const h = started({ seed, ...(seed % 2 === 0 ? slow : {}) });
      const leader = h.leaderOf(1) ?? 0;
      const results: string[] = [];
      for (let i = 0; i < 4; i++) {
        h.host(leader).propose(1, Buffer.from(`a${i}`), ({ kind }) => {
          if (results.push(kind) === seed % 4) act(h, leader);
        });
        h.host(leader).read(1, { lease: i % 2 === 0, timeoutMs: 500 }, ({ kind }) => {
          if (results.push(kind) === seed % 4) act(h, leader);
        });
        if (i % 2 === 1) h.run(1);
      }
      h.run(3_000);
      expect(results).toHaveLength(8);
    }
  });

  it("each run once when the host stops, and never after it is killed or fails (R8, R11)", () => {
    for (const how of ["stop", "kill", "poison"] as const) {
      const h = started(slow);
      const leader = h.leaderOf(1) ?? 0;
      const results: string[] = [];
      const host = h.host(leader);
      for (const text of ["a", how === "poison" ? "poison" : "b"]) {
        host.propose(1, Buffer.from(text), ({ kind }) => results.push(kind));
      }
      host.read(1, { lease: false, timeoutMs: 500 }, ({ kind }) => results.push(kind));
      h.clock.advance(1);
      if (how === "poison") {
        h.clock.advance(3_000);
        expect(h.fatal.has(leader)).toBe(true);
        expect(results.filter((kind) => kind === "applied")).toEqual([]);
        continue;
      }
      // The writes are still in flight, and a read does not wait for them.
      expect(results).toEqual(["ready"]);
      if (how === "stop") host.stop();
      else host.kill();
      const expected = how === "stop" ? 3 : 1;
      expect(results).toHaveLength(expected);
      h.clock.advance(3_000);
      expect(results).toHaveLength(expected);
    }
  });
});

describe("reads", () => {
  it("are retried under a new id when a response is lost, and fail at their deadline (R18)", () => {
    const h = started();
    const leader = h.leaderOf(1) ?? 0;
    const follower = three.find((node) => node !== leader) ?? 0;
    const outcomes: string[] = [];
    h.network.setLink(`n${leader}`, `n${follower}`, { cut: true });
    h.host(follower).read(1, { lease: false, timeoutMs: 450 }, (o) =>
      outcomes.push(o.kind === "refused" ? o.reason : o.kind),
    );
    h.run(400);
    expect(outcomes).toEqual([]);
    h.run(200);
    expect(outcomes).toHaveLength(1);
    h.network.heal();
    h.run(2_000);
    let late = "";
    h.network.setLink(`n${h.leaderOf(1)}`, `n${follower}`, { loss: 1 });
    h.host(follower).read(1, { lease: false, timeoutMs: 3_000 }, (o) => {
      late = o.kind;
    });
    h.run(100);
    h.network.heal();
    h.until("a retry succeeds", () => late !== "");
    expect(outcomes).toHaveLength(1);
  });
});
