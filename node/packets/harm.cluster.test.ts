// @module-tag slow
import { describe, expect, it } from "vitest";
import { encode } from "#proto";
import type { Message } from "#raft/core";
import type { GroupMessage } from "#raft/host";
import { families } from "#storage";
import { type PacketMessage, withBoot, withPosition } from "#transport/testing/forgery";
import { TestCluster } from "../testing/cluster.ts";
import { raftBody, Wiretap } from "./wiretap.ts";

const names = ["n1", "n2", "n3"];
const group = 1;

/** Three nodes with one shard, and a wiretap that has captured their packets. */
class Fixture {
  readonly cluster = new TestCluster(names, { shards: 1, replicas: 3, partition: "hash" });
  readonly tap = new Wiretap(this.cluster);
  readonly leader: string;
  readonly follower: string;
  readonly other: string;
  #written = 0;

  constructor() {
    this.cluster.until("all replicas are caught up", () => this.cluster.isCaughtUp);
    this.write();
    const leads = (name: string): boolean => this.cluster.node(name).host.view(group)?.role === "leader";
    this.leader = names.find(leads) ?? "none";
    [this.follower = "", this.other = ""] = names.filter((name) => !leads(name));
    this.tap.listen(300, () => this.write());
  }

  view(name: string) {
    const view = this.cluster.node(name).host.view(group);
    if (view === undefined) throw new Error(`${name} has no replica`);
    return view;
  }

  /** A message from the leader to the follower, with optional overrides. */
  message(
    parts: Partial<Message> & Pick<Message, "kind">,
    from = this.leader,
    to = this.follower,
  ): GroupMessage {
    const { replica, term } = this.view(from);
    return { group, message: { from: replica, to: this.view(to).replica, term, ...parts }, quiesce: "none" };
  }

  send(parts: Partial<Message> & Pick<Message, "kind">, from = this.leader, to = this.follower): void {
    this.tap.sendRaft(from, to, [this.message(parts, from, to)]);
    this.cluster.clock.advance(5);
  }

  /** Writes a new key. */
  write(): void {
    this.#written += 1;
    expect(this.cluster.put(`k${this.#written}`)).toMatchObject({ kind: "put" });
  }

  /** No node has crashed, all serve now and after a restart, and no write is lost. */
  expectHealthy(): void {
    for (const restarted of [false, true]) {
      if (restarted) for (const name of names) this.cluster.crash(name);
      if (restarted) for (const name of names) this.cluster.start(name);
      this.cluster.until("whole", () => this.cluster.nodes.size === 3 && this.cluster.isHealthy);
      this.write();
      for (let i = 1; i <= this.#written; i++)
        for (const node of this.cluster.nodes.values())
          expect(this.cluster.get(`k${i}`, node)).toMatchObject({ kind: "found" });
      this.cluster.until("all replicas are caught up", () => this.cluster.isCaughtUp);
    }
  }
}

describe("R40: no packet from a peer crashes a node or corrupts its disk", () => {
  it("R20: a quiesce request in a term that has no leader", () => {
    const fixture = new Fixture();
    const { cluster, tap, leader, follower } = fixture;
    cluster.until("the shard is quiesced", () => names.every((name) => fixture.view(name).quiesced));
    const { term, commit } = fixture.view(leader);
    const request = fixture.message({ kind: "heartbeat", term: term + 100, commit });
    tap.sendRaft(leader, follower, [{ ...request, quiesce: "ask" }]);
    cluster.until("all replicas have that term", () => names.every((name) => fixture.view(name).term > term));
    fixture.expectHealthy();
  });

  it("a heartbeat that commits entries that do not exist", () => {
    const fixture = new Fixture();
    fixture.send({ kind: "heartbeat", commit: fixture.view(fixture.follower).lastIndex + 1 });
    expect(fixture.cluster.node(fixture.follower).host.stats.messagesRefused).toBe(1);
    fixture.expectHealthy();
  });

  it.each([
    "vote",
    "preVote",
    "append",
    "heartbeat",
    "appendResponse",
    "voteResponse",
    "timeoutNow",
  ] as const)("a %s of a term that no election could have reached", (kind) => {
    const fixture = new Fixture();
    const term = 2 ** 48 - 1;
    const last = fixture.view(fixture.leader).lastIndex;
    const rest = { term, index: last, logTerm: term, transfer: true, reject: true, commit: 0 };
    for (const to of [fixture.leader, fixture.follower]) fixture.send({ kind, ...rest }, fixture.other, to);
    expect(fixture.view(fixture.follower).term).toBeLessThan(100);
    fixture.expectHealthy();
  });

  it.each([
    ["bytes that are no entry", { kind: "normal", data: Buffer.from("nonsense") }],
    ["an unknown operation", { kind: "normal", data: Buffer.of(2, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 99) }],
    ["a change of members that is none", { kind: "conf", data: Buffer.from("nonsense") }],
  ] as const)("an entry of %s", (_, entry) => {
    const fixture = new Fixture();
    const { lastIndex: index, term } = fixture.view(fixture.follower);
    fixture.send({
      kind: "append",
      index,
      logTerm: term,
      commit: index + 1,
      entries: [{ index: index + 1, term, ...entry }],
    });
    expect(fixture.view(fixture.follower).lastIndex).toBe(index);
    fixture.expectHealthy();
  });

  it("an entry of a later term than its leader's, which would win every election", () => {
    const fixture = new Fixture();
    const { lastIndex: index, term } = fixture.view(fixture.follower);
    const entry = { index: index + 1, term: term + 1000, kind: "normal", data: new Uint8Array(0) } as const;
    fixture.send({ kind: "append", index, logTerm: term, commit: 0, entries: [entry] });
    expect(fixture.view(fixture.follower).lastIndex).toBe(index);
    fixture.expectHealthy();
  });

  it("a response with a later term to a quiesced leader", () => {
    const fixture = new Fixture();
    fixture.cluster.until("sleep", () => fixture.view(fixture.leader).quiesced);
    fixture.send(
      { kind: "heartbeatResponse", term: fixture.view(fixture.leader).term + 5 },
      fixture.follower,
      fixture.leader,
    );
    const leads = (name: string): boolean => fixture.view(name).role === "leader";
    fixture.cluster.until("another leader", () => names.some(leads));
    fixture.expectHealthy();
  });

  it("entries from a node that does not lead the term", () => {
    const fixture = new Fixture();
    const { lastIndex: index, term } = fixture.view(fixture.follower);
    const entry = { index: index + 1, term, kind: "normal", data: new Uint8Array(0) } as const;
    fixture.send(
      { kind: "append", index, logTerm: term, commit: index + 1, entries: [entry] },
      fixture.other,
    );
    expect(fixture.view(fixture.follower).lastIndex).toBe(index);
    fixture.expectHealthy();
  });

  it("replicas of groups that do not exist yet, which would block the real ones", () => {
    const fixture = new Fixture();
    for (const id of [2, 77, 2 ** 32 - 1]) {
      const message = { kind: "heartbeat", from: 1, to: 2 ** 20, term: 1, commit: 0 } as const;
      fixture.tap.sendRaft(fixture.leader, fixture.follower, [{ group: id, message, quiesce: "none" }]);
    }
    fixture.cluster.clock.advance(5);
    expect(fixture.cluster.node(fixture.follower).host.groups()).toEqual([0, 1]);
    fixture.expectHealthy();
  });

  it("a snapshot that would overwrite the node's own rows", () => {
    const fixture = new Fixture();
    const { replica: from, conf, term } = fixture.view(fixture.leader);
    const { replica: to, lastIndex } = fixture.view(fixture.follower);
    const logs = [[families.indexOf("raft"), new Uint8Array(0), null]];
    const meta = [lastIndex + 100, term, [conf.voters, [], [], [], false]];
    const end = [0, 0, term, meta, logs, null];
    const chunk = ["chunk", "forged:1", group, from, to, 0, null, end, logs];
    fixture.tap.sendAs(fixture.leader, fixture.follower, [{ channel: "bulk", body: encode(chunk) }]);
    fixture.cluster.clock.advance(100);
    fixture.expectHealthy();
  });
});

describe("R40: no packet from a peer locks another peer out", () => {
  /** Between all pairs of nodes, six packets in all. */
  const everywhere = (fixture: Fixture, forge: (packet: Uint8Array) => Uint8Array): void => {
    for (const from of names) {
      for (const to of names) {
        if (from === to) continue;
        const { subject, data } = fixture.tap.last(from, to);
        fixture.tap.send(subject, forge(data));
      }
    }
  };

  it("a forged boot id", () => {
    const fixture = new Fixture();
    everywhere(fixture, withBoot);
    fixture.cluster.clock.advance(3_000);
    for (let i = 0; i < 20; i++) fixture.write();
    fixture.expectHealthy();
  });

  it("a forged position far ahead of the sender's", () => {
    const fixture = new Fixture();
    everywhere(fixture, (packet) => withPosition(packet, Number.MAX_SAFE_INTEGER));
    const large = new Uint8Array(1024 * 1024);
    for (let i = 0; i < 40; i++)
      expect(fixture.cluster.put("large", large, fixture.cluster.node(fixture.follower))).toMatchObject({
        kind: "put",
      });
    fixture.expectHealthy();
  });
});

describe("R40: the work that one packet causes is bounded, whatever its size", () => {
  const packetBytes = 8 * 1024 * 1024;
  const full = (message: PacketMessage): PacketMessage[] =>
    Array<PacketMessage>(Math.floor(packetBytes / (message.body.length + 5))).fill(message);
  const heartbeats = (fixture: Fixture, count: number): PacketMessage => {
    const one = fixture.message({ kind: "heartbeat", commit: 0 });
    return { channel: "raft", body: raftBody(Array<GroupMessage>(count).fill(one)) };
  };

  it.each([
    ["one message of garbage", () => [{ channel: "raft", body: Buffer.alloc(packetBytes, 0x91) } as const]],
    ["many messages of garbage", () => full({ channel: "request", body: Buffer.alloc(16_384, 0x91) })],
    ["many sound messages", (fixture: Fixture) => full(heartbeats(fixture, 4096))],
  ])("8 MiB with %s: at most the first is read", (_, messages) => {
    const fixture = new Fixture();
    const { mesh } = fixture.cluster.node(fixture.follower);
    const before = structuredClone(mesh.stats);
    fixture.tap.sendInFragments(fixture.leader, fixture.follower, messages(fixture));
    fixture.cluster.clock.advance(5);
    expect(mesh.stats.packetsReassembled).toBe(before.packetsReassembled + 1);
    // Other nodes may have sent messages too.
    expect(mesh.stats.messagesReceived).toBeLessThan(before.messagesReceived + 10);
    fixture.expectHealthy();
  });

  it("many Raft messages are stepped over several turns", () => {
    const fixture = new Fixture();
    const { host } = fixture.cluster.node(fixture.follower);
    const before = host.stats.turns;
    const bodies = 4;
    fixture.tap.sendAs(fixture.leader, fixture.follower, Array(bodies).fill(heartbeats(fixture, 4096)));
    fixture.cluster.clock.advance(5);
    expect(host.stats.turns - before).toBeGreaterThanOrEqual(bodies);
    fixture.expectHealthy();
  });
});
