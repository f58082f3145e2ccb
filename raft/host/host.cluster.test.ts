import { describe, expect, it } from "vitest";
import { HostHarness, withLeaders } from "./testing/harness.ts";

const three = [1, 2, 3];

describe("a group over three hosts", () => {
  it("elects a leader, commits, and applies the same commands on every replica", () => {
    const h = withLeaders();
    expect(h.put(1, "a")).toBe("applied");
    expect(h.put(1, "b")).toBe("applied");
    h.run(1_000);
    for (const node of three) expect(h.machine(node, 1).commands()).toEqual(["a", "b"]);
  });

  it("puts the commands of one turn in one entry", () => {
    const h = withLeaders();
    const leader = h.host(h.leaderOf(1) ?? 0);
    h.run(100);
    const before = leader.stats.entriesAppended;
    const results: unknown[] = [];
    for (const text of ["a", "b", "c"]) {
      leader.propose(1, Buffer.from(text), (o) => results.push(o.kind === "applied" ? o.result : o));
    }
    h.until("three results", () => results.length === 3);
    expect(leader.stats.entriesAppended - before).toBe(1);
    expect(new Set(results.map((r) => String(r).split(".")[0])).size).toBe(1);
  });

  it("reads on any replica see all acknowledged writes (R18)", () => {
    const h = withLeaders();
    for (let i = 0; i < 5; i++) {
      expect(h.put(1, `v${i}`)).toBe("applied");
      for (const node of three) {
        const read = h.read(node, 1);
        expect(read.outcome).toBe("ready");
        expect(read.commands).toContain(`v${i}`);
      }
    }
  });

  it("rejects proposals on a follower, naming the leader", () => {
    const h = withLeaders();
    h.run(200);
    const leader = h.leaderOf(1) ?? 0;
    const follower = three.find((node) => node !== leader) ?? 0;
    const outcome = h.wait("outcome", (done) => h.host(follower).propose(1, Buffer.from("x"), done));
    expect(outcome).toMatchObject({ kind: "refused", leaderNode: leader });
  });
});

describe("failover", () => {
  it("R111: a proposal ends as unknown while its group has no quorum, and may still be applied", () => {
    const h = withLeaders();
    h.run(1_000);
    const leader = h.leaderOf(1) ?? 0;
    const [first = 0, second = 0] = three.filter((node) => node !== leader);
    for (const node of [first, second]) h.crash(node);
    const outcome = h.wait("outcome", (done) => h.host(leader).propose(1, Buffer.from("x"), done));
    expect(outcome).toEqual({ kind: "unknown" });
    h.boot(first);
    h.until("the command is applied", () => h.machine(first, 1).commands().includes("x"));
  });

  it("another leader takes over after a crash and nothing acknowledged is lost", () => {
    const h = withLeaders();
    h.run(1_000);
    expect(h.put(1, "before")).toBe("applied");
    const old = h.leaderOf(1) ?? 0;
    h.crash(old);
    h.until("new leader", () => {
      const leader = h.leaderOf(1);
      return leader !== undefined && leader !== old;
    });
    expect(h.put(1, "after")).toBe("applied");
    h.boot(old);
    h.run(2_000);
    for (const node of three) expect(h.machine(node, 1).commands()).toEqual(["before", "after"]);
  });

  it("a quiesced group whose leader's process died fails over on no-responders, soon after L (R21)", () => {
    const h = withLeaders();
    h.run(3_000);
    const old = h.leaderOf(1) ?? 0;
    expect(h.host(old).view(1)?.quiesced).toBe(true);
    h.crash(old);
    const at = h.clock.nowMs();
    h.until("new leader", () => {
      const leader = h.leaderOf(1);
      return leader !== undefined && leader !== old;
    });
    expect(h.clock.nowMs() - at).toBeLessThan(600);
  });

  it("all nodes crash at once and come back with everything acknowledged", () => {
    for (let seed = 1; seed <= 10; seed++) {
      const h = withLeaders({ seed });
      const acked: string[] = [];
      for (let i = 0; i < 10; i++) if (h.put(1, `v${i}`) === "applied") acked.push(`v${i}`);
      for (const node of three) h.crash(node);
      h.run(500);
      for (const node of three) h.boot(node);
      h.until("leader", () => h.leaderOf(1) !== undefined);
      expect(h.put(1, "last")).toBe("applied");
      h.run(1_000);
      for (const node of three) expect(h.machine(node, 1).commands()).toEqual([...acked, "last"]);
    }
  });

  it("a node that restarts while its groups are quiesced is detected by its boot id (R20)", () => {
    const h = withLeaders();
    h.run(3_000);
    const old = h.leaderOf(1) ?? 0;
    h.crash(old);
    h.boot(old);
    h.until("leader", () => {
      const leader = h.leaderOf(1);
      return leader !== undefined && (h.host(leader).view(1)?.term ?? 0) > 0;
    });
    expect(h.put(1, "x")).toBe("applied");
  });
});

describe("quiescing (R20)", () => {
  it("a read succeeds even if responses take longer than the retry interval (R18, R39)", () => {
    const h = new HostHarness();
    h.create(1, [1, 2, 3]);
    h.put(1, "x");
    h.network.setDefaultLink({ delayMsMin: 190, delayMsMax: 200 });
    for (const node of [1, 2, 3]) expect(h.read(node, 1)).toEqual({ outcome: "ready", commands: ["x"] });
  });

  it("an idle group sends nothing and wakes for a proposal and a read", () => {
    const h = withLeaders({ groups: 5 });
    h.run(3_000);
    for (const node of three) {
      for (let group = 1; group <= 5; group++) expect(h.host(node).view(group)?.quiesced).toBe(true);
    }
    const term = h.host(1).view(1)?.term;
    h.run(60_000);
    expect(h.host(1).view(1)?.term).toBe(term);
    expect(h.put(1, "x")).toBe("applied");
    expect(h.read(1, 1).commands).toEqual(["x"]);
    h.run(3_000);
    expect(h.host(1).view(1)?.quiesced).toBe(true);
  });

  it("a follower that was down when the group quiesced catches up when it returns", () => {
    const h = withLeaders();
    h.run(1_000);
    const leader = h.leaderOf(1) ?? 0;
    const away = three.find((node) => node !== leader) ?? 0;
    h.crash(away);
    h.run(2_000);
    expect(h.put(1, "missed")).toBe("applied");
    h.until("quiesced without it", () => h.host(leader).view(1)?.quiesced === true);
    h.boot(away);
    h.until("caught up", () => h.machine(away, 1).commands().includes("missed"));
  });
});

describe("snapshots", () => {
  it("a follower whose missing entries were compacted gets a snapshot, then continues from the log", () => {
    const h = withLeaders({
      limits: { compactLogBytes: 2_000, compactCapBytes: 4_000, snapshotChunkBytes: 500 },
    });
    h.run(1_000);
    const leader = h.leaderOf(1) ?? 0;
    const away = three.find((node) => node !== leader) ?? 0;
    h.crash(away);
    const want: string[] = [];
    for (let i = 0; i < 60; i++) {
      want.push(`value-${i}-${"x".repeat(100)}`);
      expect(h.put(1, want[i] ?? "")).toBe("applied");
    }
    h.boot(away);
    h.until("installed", () => h.host(away).stats.snapshotsInstalled === 1, 60_000);
    expect(h.machine(away, 1).commands()).toEqual(want);
    expect(h.put(1, "next")).toBe("applied");
    h.until("goes on", () => h.machine(away, 1).commands().at(-1) === "next");
  });
});

describe("the disk", () => {
  it("a failed sync stops the node without running the write's callback (R8)", () => {
    const h = withLeaders();
    const leader = h.leaderOf(1) ?? 0;
    const disk = h.disks.get(leader);
    if (disk !== undefined) disk.faults.failSyncs = true;
    let outcome: string | undefined;
    h.host(leader).propose(1, Buffer.from("x"), (o) => {
      outcome = o.kind;
    });
    expect(() => h.run(1_000)).toThrow();
    expect(h.fatal.has(leader)).toBe(true);
    expect(outcome).toBeUndefined();
  });
});
