// @module-tag slow
import { describe, expect, it, vi } from "vitest";
import { type NodeId, nodeOf } from "#proto";
import { silentLogger, VirtualClock } from "#runtime";
import { type Engine, noPressure, PackedRows } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import type { Transport } from "#transport";
import { defaultLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import { OutgoingSnapshots } from "../group/outgoing-snapshots.ts";
import { type HarnessOptions, type HostHarness, withLeaders } from "../testing/harness.ts";
import { SnapshotReceiver } from "./receive.ts";
import { installMarkerRow, stagingRange } from "./rows.ts";
import { SnapshotSender } from "./send.ts";
import { addChecksum, type BulkMessage, bulkCodec } from "./wire.ts";

const three = [1, 2, 3];
const conf = { voters: three, outgoing: [], learners: [], learnersNext: [], autoLeave: false };
const small = { compactLogBytes: 1_000, compactCapBytes: 2_000, snapshotChunkBytes: 200, sliceRows: 3 };

type Options = NonNullable<HarnessOptions>;

/** A group with one crashed follower whose missing entries have been compacted. */
function lagging(options: Options): { h: HostHarness; away: NodeId; want: string[] } {
  const h = withLeaders({ limits: small, ...options });
  h.run(1_000);
  const away = three.find((node) => node !== h.leaderOf(1)) ?? 0;
  h.put(1, "old");
  h.run(300);
  h.crash(away, "all");
  const want = ["old"];
  for (let i = 0; i < 40; i++) {
    want.push(`v${i}-${"x".repeat(80)}`);
    h.put(1, want.at(-1) ?? "");
  }
  // The deferred appends would otherwise reach the follower after its restart.
  h.run(100);
  return { h, away, want };
}

function expectCaughtUp(h: HostHarness, away: NodeId, want: readonly string[]): void {
  h.until("caught up", () => h.machine(away, 1).commands().length >= want.length, 60_000);
  h.run(1_000);
  const leader = h.leaderOf(1) ?? 0;
  expect(h.machine(away, 1).commands()).toEqual(want);
  expect(h.machine(away, 1).chain).toBe(h.machine(leader, 1).chain);
  const rows = h.engines.get(away)?.scan(stagingRange(1), { limit: 10 }).rows;
  expect(rows).toEqual([]);
}

describe("a snapshot", () => {
  it("survives a crash after any step of its install (R4)", () => {
    let met = 0;
    for (let step = 0; step < 60; step++) {
      const limits = { ...small, sliceRows: 2 };
      const { h, away, want } = lagging({ seed: step + 1, syncDelayMs: () => 5, limits });
      h.boot(away);
      const isMarked = (): boolean => h.engines.get(away)?.get("meta", installMarkerRow(1)) !== undefined;
      h.until("the install marker", isMarked);
      for (let i = 0; i < step; i++) h.clock.step();
      if (isMarked()) met += 1;
      h.crash(away, (["none", "random", "all"] as const)[step % 3]);
      h.boot(away);
      expectCaughtUp(h, away, want);
    }
    expect(met).toBeGreaterThanOrEqual(20);
  });

  it("is sent under the index that its rows reflect, whenever the core requested it (R4)", () => {
    for (let wait = 0; wait < 25; wait++) {
      const { h, away, want } = lagging({ seed: wait + 1, syncDelayMs: () => 10 });
      const leader = h.leaderOf(1) ?? 0;
      h.network.setLink(`n${away}`, `n${leader}`, { loss: 0.3 });
      h.boot(away);
      // Make the core request a snapshot while a write is in flight and its commit is not yet applied.
      for (let i = 0; i < 12; i++) {
        want.push(`w${i}`);
        let done = false;
        const node = h.leaderOf(1) ?? leader;
        h.host(node).propose(1, Buffer.from(`w${i}`), ({ kind }) => {
          if (kind !== "applied") want.splice(want.indexOf(`w${i}`), 1);
          done = true;
        });
        h.run(wait);
        if (h.hosts.has(node)) h.host(node).transferLeader(1, away);
        h.until("the result", () => done);
      }
      h.network.heal();
      expectCaughtUp(h, away, want);
    }
  });

  it("to a replica that is destroyed during the install leaves nothing that breaks a restart (R34)", () => {
    for (let step = 0; step < 25; step++) {
      const { h, away } = lagging({ seed: step + 1, syncDelayMs: () => 5 });
      h.boot(away);
      h.until(
        "the install marker",
        () => h.engines.get(away)?.get("meta", installMarkerRow(1)) !== undefined,
      );
      for (let i = 0; i < step; i++) h.clock.step();
      let done = false;
      h.host(away).destroy(1, () => {
        done = true;
      });
      if (step % 2 === 0) h.until("destroyed", () => done);
      else h.run(step);
      h.crash(away, "random");
      h.boot(away);
      h.run(3_000);
      if (!done) continue;
      expect(h.engines.get(away)?.get("meta", installMarkerRow(1))).toBeUndefined();
      expect(h.engines.get(away)?.scan(stagingRange(1), { limit: 10 }).rows).toEqual([]);
    }
  });

  it("is aborted if its sender crashes or is destroyed, and the next leader sends another", () => {
    for (const how of ["crash", "destroy"] as const) {
      const { h, away, want } = lagging({
        limits: { ...small, snapshotBytesPerS: 700, snapshotChunkBytes: 100 },
      });
      const leader = h.leaderOf(1) ?? 0;
      h.boot(away);
      h.run(1_500);
      expect(h.host(away).stats.snapshotsInstalled).toBe(0);
      if (how === "crash") h.crash(leader);
      else h.host(leader).destroy(1, () => {});
      expectCaughtUp(h, away, want);
    }
  });

  it("is sent once, however long its install takes", () => {
    const { h, away, want } = lagging({ limits: { ...small, sliceRows: 1 }, syncDelayMs: () => 60 });
    const leader = h.host(h.leaderOf(1) ?? 0);
    h.boot(away);
    h.until("the install marker", () => h.engines.get(away)?.get("meta", installMarkerRow(1)) !== undefined);
    const sentBytes = leader.stats.snapshotBytesSent;
    // The install pauses while the store is stalled.
    const { maintenance } = h.engines.get(away) as Engine;
    Object.assign(maintenance, { pressure: () => ({ ...noPressure, bytesPerS: 0 }) });
    h.run(25_000);
    expect(h.host(away).stats.snapshotsInstalled).toBe(0);
    expect((leader.view(1) as Group).outgoing.any).toBe(true);
    Object.assign(maintenance, { pressure: () => noPressure });
    expectCaughtUp(h, away, want);
    expect(leader.stats.snapshotBytesSent).toBe(sentBytes);
  });

  it("is sent once, however long a stall of its receiver's store holds it (R102)", () => {
    const { h, away, want } = lagging({ limits: { ...small, snapshotBytesPerS: 4_000 } });
    const leader = h.host(h.leaderOf(1) ?? 0);
    h.boot(away);
    const { stats } = h.host(away);
    h.until("the stream starts", () => stats.snapshotBytesReceived > 0);
    const { snapshotsFailed } = leader.stats;
    h.disk(away).faults.slowTables = { bytesPerS: 0, debtBytesMax: 1 };
    h.run(70_000);
    expect(stats.snapshotBytesReceived).toBeLessThan(want.join("").length);
    h.disk(away).faults.slowTables = undefined;
    expectCaughtUp(h, away, want);
    expect(leader.stats.snapshotsFailed).toBe(snapshotsFailed);
  });

  it("holds back compaction while it is in flight (R9)", () => {
    const { h, away } = lagging({ limits: { ...small, snapshotBytesPerS: 2_000 } });
    const leader = h.leaderOf(1) ?? 0;
    h.boot(away);
    h.run(1_000);
    const group = h.host(leader).view(1) as Group;
    const index = group.outgoing.lowestIndex;
    expect(group.outgoing.any).toBe(true);
    for (let i = 0; i < 60; i++) h.put(1, `more-${i}-${"x".repeat(80)}`);
    const held = group.outgoing.lowestIndex === index;
    if (held) expect(group.log.firstIndex()).toBeLessThanOrEqual(index + 1);
    h.until("caught up", () => h.machine(away, 1).commands().length === 101, 120_000);
  });
});

describe("the receiver of a stream", () => {
  interface Fixture {
    readonly engine: Engine;
    readonly clock: VirtualClock;
    readonly receiver: SnapshotReceiver;
    readonly responses: BulkMessage[];
    readonly group: Group;
    taken: boolean;
  }

  function fixture(initialised = true): Fixture {
    const engine = openMemory(new MemoryDisk());
    const responses: BulkMessage[] = [];
    const send: Transport["send"] = (_to, _channel, body) => {
      responses.push(bulkCodec.decode(body));
      return "queued";
    };
    const clock = new VirtualClock();
    const made: Fixture = {
      engine,
      clock,
      responses,
      taken: false,
      group: {
        group: 1,
        initialised,
        installing: false,
        machine: { snapshotRanges: () => [] },
      } as unknown as Group,
      receiver: new SnapshotReceiver({
        engine,
        transport: { send } as unknown as Transport,
        logger: silentLogger,
        stats: { snapshotBytesReceived: 0 },
        clock,
        limits: defaultLimits,
        failStop: { guarded: (run) => run() },
        abandon: () => {},
        writer: {
          ingest: (page, then) => engine.ingest(page, { sync: false }, then),
          syncIngests: (then) => engine.write(engine.batch(), { sync: true }, then),
          holdsBackground: false,
          writeUnsynced: (batch) => engine.write(batch, { sync: false }, () => {}),
        },
        isTaken: () => made.taken,
      }),
    };
    return made;
  }

  const bodies = [0, 1, 2].map(
    (i) => PackedRows.of({ family: "data", rows: [new Uint8Array([i]), new Uint8Array([i])] }).block,
  );

  function chunk(id: string, sequence: number): Extract<BulkMessage, { kind: "chunk" }> {
    const head = { kind: "chunk", id, group: 1, from: 1, to: 2, sequence } as const;
    const body = bodies[sequence];
    const ranges = [{ family: "data", start: Uint8Array.of(0), end: Uint8Array.of(9) }] as const;
    if (body !== undefined) return sequence === 0 ? { ...head, ranges, body } : { ...head, body };
    const checksum = bodies.reduce(addChecksum, 0);
    return { ...head, end: { chunks: 3, checksum, term: 6, meta: { index: 20, term: 6, conf }, ranges: [] } };
  }

  /** @returns the message that the receiver offers to the core */
  function receive(
    { receiver }: Fixture,
    group: Group,
    node: NodeId,
    part: ReturnType<typeof chunk>,
  ): unknown {
    const offered: unknown[] = [];
    receiver.onChunk(group, node, part, (message) => offered.push(message));
    return offered[0];
  }

  const last = ({ responses }: Fixture): string => responses.at(-1)?.kind ?? "";
  const staged = ({ engine }: Fixture): number => engine.scan(stagingRange(1), { limit: 99 }).rows.length / 2;

  it("stages each chunk once, even if it is duplicated", () => {
    const r = fixture();
    for (const sequence of [0, 0, 1, 0, 1, 2, 2]) {
      expect(receive(r, r.group, 1, chunk("a", sequence))).toBeUndefined();
      expect(last(r)).toBe("ack");
    }
    expect(receive(r, r.group, 1, chunk("a", 3))).toMatchObject({ kind: "snapshot", term: 6 });
    expect(receive(r, r.group, 1, chunk("a", 3))).toBeUndefined();
    expect(staged(r)).toBe(3);
  });

  it("rejects a gap, and restarts with another stream", () => {
    const r = fixture();
    receive(r, r.group, 1, chunk("a", 0));
    receive(r, r.group, 1, chunk("a", 2));
    expect(last(r)).toBe("refused");
    receive(r, r.group, 3, chunk("b", 0));
    expect(last(r)).toBe("ack");
    receive(r, r.group, 1, chunk("a", 1));
    expect(last(r)).toBe("refused");
    expect(staged(r)).toBe(1);
  });

  it("rejects a newer stream while the core holds a complete one, and keeps its chunks (R4)", () => {
    const r = fixture();
    for (let sequence = 0; sequence < 4; sequence++) receive(r, r.group, 1, chunk("a", sequence));
    receive(r, r.group, 3, chunk("b", 0));
    expect(last(r)).toBe("refused");
    r.receiver.writeMarker(1, r.engine.batch(), []);
    expect(staged(r)).toBe(3);
    r.receiver.finish(1);
    expect(r.responses.at(-1)).toEqual({ kind: "done", id: "a" });
    receive(r, r.group, 3, chunk("b", 0));
    expect(last(r)).toBe("ack");
  });

  it("rejects undecodable chunks, a wrong checksum and overlap with another replica (R5)", () => {
    const r = fixture();
    receive(r, r.group, 1, { ...chunk("a", 0), body: new Uint8Array([1, 2]) });
    expect([last(r), staged(r)]).toEqual(["refused", 0]);
    for (const [id, spoil] of [
      ["b", "checksum"],
      ["c", "overlap"],
    ] as const) {
      for (let sequence = 0; sequence < 3; sequence++) receive(r, r.group, 1, chunk(id, sequence));
      const end = chunk(id, 3);
      r.taken = spoil === "overlap";
      const wrong = end.end === undefined ? {} : { end: { ...end.end, checksum: end.end.checksum + 1 } };
      const result = receive(r, r.group, 1, spoil === "checksum" ? { ...end, ...wrong } : end);
      expect(result).toBeUndefined();
      expect([last(r), staged(r)]).toEqual(["refused", 0]);
    }
  });

  it("rejects overlap with another group's complete but uninstalled snapshot (R5)", () => {
    const r = fixture();
    const other = { ...r.group, group: 2 } as typeof r.group;
    const stream = (group: typeof r.group, from: number, to: number): void => {
      for (let sequence = 0; sequence < 4; sequence++) {
        const part = { ...chunk(`g${group.group}`, sequence), group: group.group };
        const ranges = [{ family: "data", start: Uint8Array.of(from), end: Uint8Array.of(to) }] as const;
        const whole = part.end === undefined ? part : { ...part, end: { ...part.end, ranges } };
        receive(r, group, 1, whole);
      }
    };
    stream(r.group, 0, 9);
    expect(last(r)).toBe("ack");
    stream(other, 5, 12);
    expect(last(r)).toBe("refused");
    r.receiver.finish(1);
    stream(other, 5, 12);
    expect(last(r)).toBe("ack");
  });

  it("R40: rejects the node's own rows, and rows outside the declared ranges", () => {
    const r = fixture();
    const ranges = [{ family: "raft", start: new Uint8Array(0) }] as const;
    receive(r, r.group, 1, { ...chunk("a", 0), ranges });
    expect([last(r), staged(r)]).toEqual(["refused", 0]);
    const foreign = PackedRows.of({ family: "meta", rows: [Uint8Array.of(1), Uint8Array.of(1)] }).block;
    receive(r, r.group, 1, { ...chunk("b", 0), body: foreign });
    expect([last(r), staged(r)]).toEqual(["refused", 0]);
  });

  it("rejects overlap with another replica before staging anything (R5)", () => {
    const r = fixture();
    const ranges = [{ family: "data", start: Uint8Array.of(0), end: Uint8Array.of(9) }] as const;
    r.taken = true;
    receive(r, r.group, 1, { ...chunk("a", 0), ranges });
    expect([last(r), staged(r)]).toEqual(["refused", 0]);
    receive(r, r.group, 1, chunk("a", 1));
    expect([last(r), staged(r)]).toEqual(["refused", 0]);
    r.taken = false;
    receive(r, r.group, 1, { ...chunk("b", 0), ranges });
    expect([last(r), staged(r)]).toEqual(["ack", 1]);
  });

  /** A stream of chunks with these keys. Its ranges are claimed after the eighth. */
  function sendKeys(r: Fixture, sequence: number, keys: readonly number[], valueBytes = 1): void {
    const rows = keys.flatMap((key) => [Uint8Array.of(key), new Uint8Array(valueBytes)]);
    const ranges = [{ family: "data", start: Uint8Array.of(10), end: Uint8Array.of(200) }] as const;
    const body = PackedRows.of({ family: "data", rows }).block;
    receive(r, r.group, 1, { ...chunk("a", 0), sequence, ranges, body });
  }

  it.each([
    { keys: [30, 31], response: "ack", inPlace: 2 },
    { keys: [31, 30], response: "ack", inPlace: 0 },
    { keys: [9, 30], response: "refused", inPlace: 0 },
    { keys: [30, 200], response: "refused", inPlace: 0 },
    { keys: [30, 250, 31], response: "refused", inPlace: 0 },
  ])("R40: validates each of the keys $keys before it ingests any", ({ keys, response, inPlace }) => {
    const r = fixture(false);
    for (let sequence = 0; sequence < 8; sequence++) sendKeys(r, sequence, [10 + sequence]);
    sendKeys(r, 8, keys);
    const { rows } = r.engine.scan({ family: "data", start: Uint8Array.of(18) }, { limit: 10 });
    expect([last(r), rows.length / 2]).toEqual([response, inPlace]);
  });

  it.each([
    { claim: "succeeds", isPrepared: true, chunks: 10, inPlace: 10 },
    { claim: "fails", isPrepared: false, chunks: 10, inPlace: 0 },
    { claim: "lasts beyond the sender's window", isPrepared: true, chunks: 40, inPlace: 0 },
  ])("R4: stores each chunk that precedes a claim that $claim", ({ isPrepared, chunks, inPlace }) => {
    const r = fixture(false);
    const prepare = vi.spyOn(r.engine, "prepareIngest").mockImplementation(() => {});
    for (let sequence = 0; sequence < chunks; sequence++) sendKeys(r, sequence, [10 + sequence]);
    prepare.mock.calls[0]?.[0](isPrepared);
    const { rows } = r.engine.scan({ family: "data", start: Uint8Array.of() }, { limit: 100 });
    expect([rows.length / 2, staged(r)]).toEqual([inPlace, chunks - inPlace]);
  });

  it.each([
    { lateMs: 0, acked: 2 },
    { lateMs: 10, acked: 1 },
  ])("R13: delays acknowledgements only while its event loop is late: $lateMs ms", ({ lateMs, acked }) => {
    const r = fixture();
    const after = r.clock.after.bind(r.clock);
    r.clock.after = (ms, run) => after(ms + lateMs, run);
    for (const sequence of [0, 1]) sendKeys(r, sequence, [10 + sequence]);
    r.clock.advance(100);
    sendKeys(r, 2, [12], 4 * 2 ** 20);
    expect(r.responses.at(-1)).toMatchObject({ kind: "ack", sequence: acked });
    r.clock.advance(1_000);
    expect(r.responses.at(-1)).toMatchObject({ kind: "ack", sequence: 2 });
  });

  it("discards a stream that has timed out", () => {
    const r = fixture();
    receive(r, r.group, 1, chunk("a", 0));
    r.receiver.tick(59_000);
    expect(staged(r)).toBe(1);
    r.receiver.tick(61_000);
    expect(staged(r)).toBe(0);
  });
});

describe("the sender of a stream", () => {
  const meta = { index: 25, term: 6, conf };

  function sent(role: "leader" | "follower", term: number): BulkMessage[] {
    return sentOf(role, term, []).bodies;
  }

  /** Sends one row per chunk. */
  function sentOf(
    role: "leader" | "follower",
    term: number,
    rows: readonly Uint8Array[],
    isFull: () => boolean = () => false,
  ) {
    const logged: unknown[] = [];
    const engine = openMemory(new MemoryDisk());
    const batch = engine.batch();
    for (const row of rows) batch.put("data", row, row);
    engine.write(batch, { sync: false }, () => {});
    const bodies: BulkMessage[] = [];
    const send: Transport["send"] = (_to, _channel, body) => {
      if (isFull()) return "window_full";
      bodies.push(bulkCodec.decode(body));
      return "queued";
    };
    const clock = new VirtualClock();
    const sender = new SnapshotSender({
      failStop: { guarded: (run) => run() },
      outbox: { add() {} },
      engine,
      transport: { send } as unknown as Transport,
      clock,
      logger: { ...silentLogger, info: (fields, message) => logged.push({ ...fields, message }) },
      limits: { ...defaultLimits, sliceRows: 1 },
      boot: "b",
      stats: { snapshotBytesSent: 0 },
      finished: () => {},
      resumed: () => sender.resume(),
    });
    const ranges = rows.length === 0 ? [] : [{ family: "data", start: new Uint8Array(0) }];
    const group = {
      group: 1,
      replica: 1,
      core: { role, term: 6 },
      machine: { snapshotRanges: () => ranges },
      log: { snapshot: () => meta },
      outgoing: new OutgoingSnapshots(),
    } as unknown as Group;
    // The rate limiter starts without credit.
    clock.advance(1_000);
    // The core created its message before entries 21 to 25 were applied.
    const snapshot = { index: 20, term: 6, conf };
    sender.begin(group, 2, { kind: "snapshot", from: 1, to: 2, term, snapshot });
    expect(group.outgoing.lowestIndex).toBe(bodies.length > 0 ? 25 : Number.POSITIVE_INFINITY);
    return { sender, bodies, clock, logged };
  }

  it("sends the index of the state that it reads, not the one in the core's message (R4)", () => {
    expect(sent("leader", 6)).toMatchObject([{ kind: "chunk", end: { meta: { index: 25 } } }]);
  });

  it("declares the snapshot's ranges in the first chunk (R5)", () => {
    expect(sent("leader", 6)).toMatchObject([{ ranges: [] }]);
  });

  /**
   * Bytes sent in each second if every chunk is acknowledged after `delayMs(ms)`. No stream may fail.
   * @param delaysMs - one function for each receiver
   */
  function perSecond(perS: number, seconds: number, ...delaysMs: ((ms: number) => number)[]): number[] {
    const engine = openMemory(new MemoryDisk());
    const batch = engine.batch();
    for (let i = 0; i < 1_000; i++)
      batch.put("data", Buffer.from(`${i}`.padStart(4, "0")), Buffer.alloc(10_000));
    engine.write(batch, { sync: false }, () => {});
    const stats = { snapshotBytesSent: 0 };
    const clock = new VirtualClock();
    // RocksDB's cursors respond from a thread.
    const open = engine.cursor.bind(engine);
    engine.cursor = (ranges) => {
      const cursor = open(ranges);
      return { next: (...args) => clock.soon(() => cursor.next(...args)), close: () => cursor.close() };
    };
    const unacknowledged: { id: string; sequence: number; atMs: number }[] = [];
    const send: Transport["send"] = (to, _channel, body) => {
      const message = bulkCodec.decode(body);
      const { id } = message;
      const atMs = clock.nowMs() + delaysMs[nodeOf(to)! - 2]!(clock.nowMs());
      if (message.kind === "chunk") unacknowledged.push({ id, sequence: message.sequence, atMs });
      unacknowledged.sort((a, b) => a.atMs - b.atMs);
      return "queued";
    };
    const sender = new SnapshotSender({
      failStop: { guarded: (run) => run() },
      outbox: { add() {} },
      engine,
      transport: { send } as unknown as Transport,
      clock,
      logger: silentLogger,
      limits: { ...defaultLimits, snapshotBytesPerS: perS, snapshotChunkBytes: 20_000 },
      boot: "b",
      stats,
      finished: (_group, _to, ok) => expect(ok).toBe(true),
      resumed: () => sender.resume(),
    });
    const group = {
      group: 1,
      replica: 1,
      core: { role: "leader", term: 6 },
      machine: { snapshotRanges: () => [{ family: "data", start: new Uint8Array(0) }] },
      log: { snapshot: () => meta },
      outgoing: new OutgoingSnapshots(),
    } as unknown as Group;
    // A long idle period earns no credit.
    clock.advance(5_000);
    for (let to = 2; to < 2 + delaysMs.length; to++)
      sender.begin(group, to, { kind: "snapshot", from: 1, to, term: 6, snapshot: meta });
    const sent: number[] = [];
    for (let ms = 1; ms <= seconds * 1000; ms++) {
      clock.advance(1);
      if (ms % 50 === 0) sender.tick();
      while ((unacknowledged[0]?.atMs ?? Number.POSITIVE_INFINITY) <= clock.nowMs()) {
        const { id, sequence } = unacknowledged.shift() ?? { id: "", sequence: 0 };
        sender.onMessage({ kind: "ack", id, sequence });
      }
      if (ms % 1000 === 0) sent.push(stats.snapshotBytesSent - sent.reduce((sum, bytes) => sum + bytes, 0));
    }
    sender.close();
    return sent;
  }

  it("reaches but does not exceed its rate if chunks arrive promptly, even after a pause (R13)", () => {
    const sent = perSecond(1_000_000, 5, () => 2);
    expect(Math.max(...sent)).toBeLessThan(1.1 * 1_000_000);
    expect(sent.at(-1)).toBeGreaterThan(0.9 * 1_000_000);
  });

  it("keeps its rate although its chunks queue behind each other (R13)", () => {
    const sent = perSecond(1_000_000, 8, (ms) => (ms < 8_000 ? 2 : 40 + (ms % 30)));
    expect(sent.at(-1)).toBeGreaterThan(0.9 * 1_000_000);
  });

  it("keeps its rate beside one slow receiver (R13)", () => {
    const slow = (ms: number): number => (ms < 5_500 ? 2 : 1_000);
    expect(perSecond(1_000_000, 5, slow, () => 2).at(-1)).toBeGreaterThan(0.9 * 1_000_000);
  });

  it("does not fail a stream whose chunk waits long for the rate", () => {
    const prompt = (): number => 2;
    expect(perSecond(1_500, 15, prompt, prompt).filter((bytes) => bytes > 0)).toHaveLength(2);
  });

  it("sends the first chunk alone, then a few per acknowledgement (R13)", () => {
    const rows = [1, 2, 3].map((i) => Uint8Array.of(i));
    const { sender, bodies } = sentOf("leader", 6, rows);
    expect(bodies.map((body) => body.kind === "chunk" && body.sequence)).toEqual([0]);
    sender.onMessage({ kind: "ack", id: bodies[0]?.id ?? "", sequence: 0 });
    expect(bodies.map((body) => body.kind === "chunk" && body.sequence)).toEqual([0, 1, 2]);
  });

  it("waits while the transport window is full, then sends the chunk that it had read (R28)", () => {
    let full = false;
    const rows = [1, 2].map((i) => Uint8Array.of(i));
    const { sender, bodies } = sentOf("leader", 6, rows, () => full);
    full = true;
    const id = bodies[0]?.id ?? "";
    sender.onMessage({ kind: "ack", id, sequence: 0 });
    sender.tick();
    expect(bodies).toHaveLength(1);
    expect(sender.active).toBe(1);
    full = false;
    sender.tick();
    sender.onMessage({ kind: "ack", id, sequence: 1 });
    expect(bodies.map((body) => body.kind === "chunk" && body.sequence)).toEqual([0, 1, 2]);
    expect(bodies.at(-1)).toMatchObject({ end: { chunks: 2 } });
  });

  it("logs why it stops, and how much the follower had received", () => {
    const { sender, bodies, clock, logged } = sentOf("leader", 6, [Uint8Array.of(1), Uint8Array.of(2)]);
    sender.onMessage({ kind: "ack", id: bodies[0]?.id ?? "", sequence: 0 });
    const bytes = sender.bytesAcknowledged(1);
    clock.advance(11_000);
    sender.tick();
    const reason = "the follower does not respond";
    expect(logged.at(-1)).toEqual({ group: 1, to: 2, bytes, reason, message: "stopped sending a snapshot" });
  });

  it("ignores a request from an earlier leadership", () => {
    expect(sent("follower", 6)).toEqual([]);
    expect(sent("leader", 5)).toEqual([]);
  });
});
