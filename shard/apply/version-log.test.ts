import { describe, expect, it } from "vitest";
import {
  dataKey,
  emptyTxn,
  encodeDeleteSlice,
  encodeDivideVersions,
  encodeTrimVersions,
  encodeTxn,
  hexOf,
  latin1Of,
  metaTags,
  ProtocolError,
  revisionOfRow,
} from "#proto";
import { largestHistoryKey } from "../stats/largest-key.ts";
import { SplitBySize } from "../stats/split-keys.ts";
import { isLatestChange } from "../store/latest-change.ts";
import { recordsOf } from "../store/log-blocks.ts";
import { allRows, metered } from "../store/ranges.ts";
import { bytes, putOp } from "../testing/commit-steps.ts";
import { first, HistoryFixture, hourMs, touchOp } from "../testing/history-fixture.ts";
import { stateAtTime } from "./read-state.ts";

const purging = { by: "", action: "", isPurge: true };

function logging(keepMs = hourMs, keepBytes = 2 ** 30) {
  const f = new HistoryFixture().upgrade();
  f.isCompact = true;
  f.setLimits(keepMs, keepBytes);
  return f;
}

/** Writes 100 keys of a prefix in each round. @returns the time and the first key's row after each */
function overwrite(f: HistoryFixture, prefixes: readonly string[], rounds: number, size = 100) {
  return Array.from({ length: rounds }, (_, round) => {
    for (const prefix of prefixes) {
      const ops = Array.from({ length: 100 }, (_, i) => putOp(`${prefix}${i}`, `${round}`.padEnd(size)));
      f.run(`${prefix}0`, ops);
    }
    return { micros: f.nowMicros + 500, rows: prefixes.map((prefix) => hexOf(f.liveRow(`${prefix}0`)!)) };
  });
}

function expectStates(f: HistoryFixture, prefixes: readonly string[], states: ReturnType<typeof overwrite>) {
  for (const { micros, rows } of states)
    expect(prefixes.map((prefix) => f.rowAt(`${prefix}0`, micros))).toEqual(rows);
}

function logRows(f: HistoryFixture) {
  const [start, end] = [metaTags.shardVersionBlocks, metaTags.shardVersionSections + 1].map((tag) =>
    Uint8Array.of(tag),
  );
  return [...allRows(f.node.engine, { family: "meta", start: start!, end: end! })];
}

describe("the version log (R142)", () => {
  it("stores several versions in a row, with or without a TTL, in fewer bytes than keyed ones", () => {
    for (const ttlMs of [undefined, hourMs]) {
      const [logged, keyed] = [logging(), new HistoryFixture()];
      keyed.setLimits(hourMs);
      for (const f of [logged, keyed])
        for (let i = 0; i < 1_000; i++) f.run(`b${i % 10}`, [putOp(`b${i % 10}`, `${i}`.padEnd(128), ttlMs)]);
      const anchors = logged.versions().filter(({ isLogged }) => !isLogged).length;
      expect(logged.versions()).toHaveLength(1_000);
      expect(anchors).toBeGreaterThan(30);
      expect(anchors + logRows(logged).length).toBeLessThan(200);
      expect(logged.versionBytes).toBeLessThan(keyed.versionBytes);
    }
  });

  it("the first change of a key in the window is no anchor", () => {
    const f = new HistoryFixture().upgrade();
    overwrite(f, ["b", "c", "k"], 1);
    f.setLimits(hourMs);
    const anchors = () => f.versions().filter(({ isLogged }) => !isLogged).length;
    overwrite(f, ["b", "c", "k"], 1);
    expect([f.versions().length, anchors()]).toEqual([300, 0]);
    overwrite(f, ["b", "c", "k"], 1);
    expect(anchors()).toBeGreaterThan(5);
  });

  it("R11: stays empty below cluster version 11", () => {
    const f = new HistoryFixture();
    f.setLimits(hourMs);
    overwrite(f, ["b"], 2);
    expect(logRows(f)).toEqual([]);
  });

  it("a sweep reads only the blocks that it deletes, and leaves nothing after the window", () => {
    const f = logging(1_000);
    overwrite(f, ["b"], 10);
    f.nowMicros += 1_000_000;
    const kept = overwrite(f, ["b"], 50);
    f.nowMicros += 300_000;
    const { engine } = f.node;
    const scan = engine.scan.bind(engine);
    const blocksRead = new Set<string>();
    engine.scan = (range, options) => {
      const page = scan(range, options);
      for (const [at, row] of page.rows.entries())
        if (at % 2 === 0 && row[0] === metaTags.shardVersionBlocks) blocksRead.add(hexOf(row));
      return page;
    };
    const blocksBefore = scan(
      { family: "meta", start: Uint8Array.of(0x17), end: Uint8Array.of(0x18) },
      { limit: 1e4 },
    );
    f.trimAll();
    engine.scan = scan;
    const deleted = blocksBefore.rows.length / 2 - (logRows(f).length - 1);
    expect(deleted).toBeGreaterThan(30);
    expect(blocksRead.size).toBeLessThanOrEqual(deleted + 1);
    expect(f.versions()).toHaveLength(5_000);
    expectStates(f, ["b"], kept);
    f.nowMicros += 2_000_000;
    f.trimAll();
    expect([logRows(f), f.shardOf("b").versions.hasVersions]).toEqual([[], false]);
    f.assertSameReplicas();
  });

  it("a split waits for the division, which ends although the writes continue, also across a reload", () => {
    const f = logging();
    const prefixes = ["b", "k", "p"];
    const states = overwrite(f, prefixes, 10, 700);
    let attempts = 0;
    for (; f.shards.length === 1; attempts++) {
      f.split("k");
      states.push(...overwrite(f, prefixes, 4, 700));
      expectStates(f, prefixes, states);
      f.assertSameReplicas();
      f.other.load(first);
    }
    expect(attempts).toBeGreaterThan(2);
    expect(attempts).toBeLessThan(15);
    f.merge(f.shardOf("p"), f.shardOf("b"));
    states.push(...overwrite(f, prefixes, 2));
    f.split("k");
    expect(f.shards).toHaveLength(2);
    expectStates(f, prefixes, states);
    f.assertSameReplicas();
  });

  it("a division that no split follows is pruned like any other section", () => {
    const f = logging(1_000);
    overwrite(f, ["b", "p"], 10, 700);
    const shard = f.shardOf("b");
    f.apply(shard, encodeDivideVersions(["c", "k", "z"].map(bytes)));
    expect([shard.versions.log.isDividing, shard.versions.log.sections.length]).toEqual([true, 3]);
    f.nowMicros += 1_300_000;
    const states = overwrite(f, ["p"], 2);
    f.trimAll();
    expect([shard.versions.log.isDividing, shard.versions.log.sections.length]).toEqual([false, 1]);
    states.push(...overwrite(f, ["p"], 2));
    overwrite(f, ["b"], 2);
    expectStates(f, ["p"], states);
    f.assertSameReplicas();
  });

  it("R119: after a split, each part counts only its own versions against the byte limit", () => {
    const f = logging(hourMs, 200_000);
    overwrite(f, ["p"], 12);
    f.split("k");
    const { versions } = f.shardOf("b");
    const { sinceMicros } = versions;
    overwrite(f, ["b"], 12);
    expect(f.trimAll()).toBeGreaterThan(0);
    const ownBytes = f.versions().reduce((sum, { key, bytes }) => sum + (key < "k" ? bytes : 0), 0);
    const reported = versions.report(f.nowMicros, 1e9)!.buckets.reduce((sum, { bytes }) => sum + bytes, 0);
    expect([versions.sinceMicros, reported]).toEqual([sinceMicros, ownBytes]);
    overwrite(f, ["b"], 12);
    f.trimAll();
    expect(f.versionBytes - ownBytes).toBeLessThanOrEqual(200_000);
    expect(versions.isLimitedByBytes(f.nowMicros)).toBe(true);
    f.assertSameReplicas();
  });

  it.each(["key", "slice"])("R120: a purge leaves no byte of a value; deleted by %s", (way) => {
    const f = logging();
    const names = Array.from({ length: 40 }, (_, i) => `k${i}`);
    for (let round = 0; round < 30; round++)
      f.run("b", [putOp("b", `kept ${round}`), ...names.map((key) => putOp(key, "secret".padEnd(600)))]);
    const [start, end] = [bytes("k"), bytes("l")];
    if (way === "key") for (const key of names) f.write(key, { kind: "delete", attribution: purging });
    else {
      const body = encodeDeleteSlice({ span: { start, end }, inSlots: undefined, limit: 100 });
      f.write("k", { kind: "slice", body, attribution: purging });
    }
    f.assertSameReplicas();
    let slices = 0;
    for (let at: Uint8Array | undefined = start; at !== undefined; slices++) {
      at = f.purgeSlice(at, end);
      f.assertSameReplicas();
    }
    expect(slices).toBeGreaterThan(1);
    expect(f.versions().map(({ key }) => key)).toEqual(Array(30).fill("b"));
    expect(logRows(f).filter(([, value]) => latin1Of(value).includes("secret"))).toEqual([]);
  });

  it("R138: a purge of a long chain up to a time shows each time its own row or none", () => {
    const f = logging();
    const states = Array.from({ length: 1_500 }, (_, i) => {
      f.run("k", [i % 50 === 49 ? touchOp("k") : putOp("k", `${i}`.padEnd(600))]);
      return { micros: f.nowMicros, row: hexOf(f.liveRow("k")!) };
    });
    const untilMicros = f.nowMicros;
    const later = overwrite(f, ["k"], 1);
    f.put("k");
    const rows = () => states.filter((_, at) => at % 7 === 0).map((s) => [s.row, f.rowAt("k", s.micros)]);
    let slices = 0;
    for (let at = bytes("k"); at.length === 1; slices++) {
      at = f.purgeSlice(at, bytes("k\0"), untilMicros) ?? bytes("done");
      expect(rows().filter(([row, found]) => found !== undefined && found !== row)).toEqual([]);
      f.assertSameReplicas();
    }
    expect(slices).toBeGreaterThan(1);
    expect(f.versions().filter(({ key }) => key === "k")).toMatchObject([{ previous: undefined }]);
    expectStates(f, ["k"], later);
  });

  it("R77: a renewal finds its value in a logged version, with a few reads", () => {
    const f = logging();
    f.put("k", 300);
    const states = Array.from({ length: 600 }, (_, i) => {
      if (i % 150 === 149) f.put("k", 300);
      else if (i % 2 === 0) f.run("k", [touchOp("k")]);
      else f.run("k", [putOp("k", latin1Of(f.liveRow("k")!.subarray(-300)), hourMs)]);
      return { micros: f.nowMicros, row: hexOf(f.liveRow("k")!) };
    });
    expect(f.versions().filter((each) => each.isLogged && each.bodyDigest).length).toBeGreaterThan(200);
    for (const { micros, row } of states) {
      let reads = 0;
      const source = f.sourceOf(
        "k",
        metered(f.node.engine, 0, () => reads++),
      );
      expect(hexOf(stateAtTime(source, micros).rows.get("data", dataKey(1, bytes("k")))!)).toBe(row);
      expect(reads).toBeLessThan(45);
    }
  });

  it.each([false, true])("R78: only a key's last change is its latest; with its revision: %s", (isKnown) => {
    const f = logging();
    const changes = Array.from({ length: 41 }, () => {
      f.run("b", [putOp("b", "first of two"), putOp("k", "v")]);
      return { micros: f.nowMicros, revision: isKnown ? revisionOfRow(f.liveRow("k")) : undefined };
    });
    const latest = () =>
      changes.filter(({ micros, revision }) => isLatestChange(f.sourceOf("k"), bytes("k"), micros, revision));
    expect(latest()).toEqual(changes.slice(-1));
    let reads = 0;
    const { micros, revision } = changes.at(-1)!;
    isLatestChange(
      f.sourceOf(
        "k",
        metered(f.node.engine, 0, () => reads++),
      ),
      bytes("k"),
      micros,
      revision,
    );
    expect(reads).toBe(isKnown ? 2 : 3);
    f.run("k", [touchOp("k")]);
    expect(latest()).toEqual([]);
  });

  it.each([10, 200])(
    "its bytes count towards the size, the split point and the largest key; %i rounds",
    (rounds) => {
      const f = logging();
      // The deletes are keyed, and outweigh the anchors of the busy key.
      for (let round = 0; round < rounds; round++) {
        for (let i = 0; i < 10; i++) f.put("p", 500);
        f.put(`b${round}`, 1_000);
        f.write(`b${round}`, { kind: "delete" });
        if (round === 5) f.nowMicros += 1e9;
      }
      const shard = f.shardOf("p");
      expect(shard.approximateSize().versionBytes! / f.versionBytes).toBeCloseTo(1, 0);
      expect(latin1Of(largestHistoryKey(f.node.engine, shard.currentDescriptor)!)).toBe("p");
      const spec = { ways: 2, partition: "range", slots: 0 } as const;
      const suggested = new SplitBySize(f.node.engine, shard.currentDescriptor, spec).step();
      expect(suggested?.kind === "at" && suggested.boundaries.map(latin1Of)).toEqual(["p"]);
    },
  );

  it("keeps its bytes (R11)", () => {
    const f = logging();
    const body = encodeTxn({ ...emptyTxn, then: [putOp("b", "1"), putOp("p", "2")] }, (key) => key);
    for (let i = 0; i < 2; i++) f.write("b", { kind: "txn", body, attribution: { by: "ada", action: "x" } });
    const divide = encodeDivideVersions([bytes("k")]);
    f.apply(f.shardOf("b"), divide);
    f.put("p");
    f.apply(f.shardOf("b"), encodeTrimVersions(1));
    expect([divide, ...logRows(f).flat()].map(hexOf)).toMatchInlineSnapshot(`
      [
        "925291c4016b",
        "17000000016100014202a05f7dc00000",
        "001a000100000000620100014202a05f5e8000000361646101780025000100000000620100014202a05f7dc00000036164610178014202a05f5e8000000031",
        "17000000016b00014202a05f7dc80000",
        "001a000100000001700100014202a05f5e8800000361646101780025000100000001700100014202a05f7dc80000036164610178014202a05f5e8800000032",
        "1800000001610001",
        "9501cf00000002540bebd0cf00000002540befb900c400",
        "18000000016b0001",
        "9501cf00000002540bebd1cf00000002540bf78800c42100210001000000007001ffff4202a05fbc4000000000014202a05f7dc800000032",
      ]
    `);
    const block = logRows(f)[0]![1];
    for (const damaged of [block.subarray(0, -1), Buffer.alloc(block.length)])
      expect(() => recordsOf(damaged)).toThrow(ProtocolError);
  });
});
