import { describe, expect, it, vi } from "vitest";
import {
  dataKey,
  emptyTxn,
  encodeHistoryLimits,
  encodePurge,
  encodeShortenHistory,
  encodeTrimVersions,
  encodeTxn,
  encodeWatermark,
  equalBytes,
  hexOf,
  metaTags,
  noBytes,
  type TxnOp,
} from "#proto";
import { seededRandom } from "#runtime";
import { OverlayBatch } from "#storage";
import { SplitBySize } from "../stats/split-keys.ts";
import { dataRange, versionsRange } from "../store/owned-rows.ts";
import { absentRow } from "../store/past-rows.ts";
import { allRows, metered } from "../store/ranges.ts";
import { stateParts, stateRow } from "../store/state-rows.ts";
import { bytes, putOp } from "../testing/commit-steps.ts";
import { deleteOp, first, HistoryFixture, hourMs, touchOp } from "../testing/history-fixture.ts";
import { testDescriptor } from "../testing/replica-fixture.ts";
import { VersionListing } from "../versions/listing.ts";
import { stateAtTime } from "./read-state.ts";

describe("key history in a shard (R77)", () => {
  it("sweeps in slices, across reloads and a split, and keeps what is in the window", () => {
    const f = new HistoryFixture();
    f.setLimits(1_000);
    const putMany = (): void =>
      f.run(
        "b0",
        Array.from({ length: 100 }, (_, i) => putOp(`b${i}`, "v")),
      );
    for (let i = 0; i < 6; i++) putMany();
    expect(f.trimAll()).toBe(0);
    f.nowMicros += 1_300_000;
    for (let i = 0; i < 3; i++) putMany();
    f.apply(f.shardOf("b"), encodeTrimVersions(1));
    expect(f.versions().length).toBeGreaterThan(700);
    f.other.flush();
    f.other.load(first);
    f.apply(f.shardOf("b"), encodeTrimVersions(1));
    f.split("b2");
    f.trimAll();
    expect(f.versions()).toHaveLength(300);
    f.assertSameReplicas();
  });

  it("keeps the newest versions within the byte limit, and drops none for the bytes that a split gave away", () => {
    const f = new HistoryFixture();
    f.setLimits(hourMs, 100_000);
    const { versions } = f.shardOf("b");
    const { sinceMicros } = versions;
    for (let i = 0; i < 90; i++) f.put("p", 1_000);
    f.split("k");
    for (let i = 0; i < 90; i++) f.put("b", 1_000);
    expect(f.trimAll()).toBeGreaterThan(0);
    expect([versions.sinceMicros, f.versions().length]).toEqual([sinceMicros, 180]);
    expect(versions.isLimitedByBytes(f.nowMicros)).toBe(false);

    f.merge(f.shardOf("p"), f.shardOf("b"));
    f.trimAll();
    expect(f.versionBytes).toBeGreaterThan(65_000);
    expect(f.versionBytes).toBeLessThanOrEqual(75_000);
    expect(f.versions().every(({ key, micros }) => key === "b" && micros > versions.sinceMicros)).toBe(true);
    expect(versions.isLimitedByBytes(f.nowMicros)).toBe(true);
  });

  it("keeps its window in a merge with a shard that has yet to learn of a longer one", () => {
    const f = new HistoryFixture();
    f.setLimits(1_000);
    const { sinceMicros } = f.shardOf("b").versions;
    f.split("k");
    f.setLimits(hourMs, 2 ** 30, [f.shardOf("p")]);
    f.merge(f.shardOf("p"), f.shardOf("b"));
    expect(f.shards.map(({ versions }) => versions.earliestMicros(f.nowMicros + 5_000_000))).toEqual([
      sinceMicros,
    ]);
  });

  it("R77: has a version for each write of a batch, and for each commit of a transaction", () => {
    const f = new HistoryFixture();
    f.upgrade();
    f.setLimits(hourMs);
    const touch: TxnOp = { kind: "touch", key: bytes("b"), lifetime: { kind: "for", ms: hourMs } };
    f.run("b", [putOp("b", "1"), touch, putOp("b", "2"), deleteOp("b"), putOp("b", "3")], "independent");
    const ops = [putOp("b", "4"), putOp("c", "4"), putOp("b", "5")];
    const body = encodeTxn(
      { ...emptyTxn, mode: "best_effort", then: ops, commitSizes: [2, 1] },
      (key) => key,
    );
    expect(hexOf(body.subarray(-5))).toBe("9002920201");
    f.write("b", { kind: "txn", body });
    const versions = f.versions();
    expect(versions.map(({ key, kind }) => `${kind} ${key}`).join()).toBe(
      "put b,touch b,put b,delete b,put b,put b,put b,put c",
    );
    expect(versions[7]?.micros).toBe(versions[5]?.micros);
    const puts = versions.filter(({ key, kind }) => key === "b" && kind === "put");
    // The last byte of a row is that of its value.
    const values = puts.map(({ revision }) => f.rowAt("b", revision)?.slice(-2));
    expect(values).toEqual(["31", "32", "33", "34", "35"]);
    f.assertSameReplicas();
  });

  it("describes the last change of a key that a batch writes twice, below cluster version 11", () => {
    const f = new HistoryFixture();
    f.put("b");
    f.setLimits(hourMs);
    f.run("b", [putOp("b", "1"), deleteOp("b"), putOp("c", "1"), deleteOp("c")], "independent");
    expect(f.versions()).toMatchObject([{ key: "b", kind: "delete", previous: expect.anything() }]);
  });

  it("R77: a purge leaves no expired row, whose deletion would save its value again", () => {
    const f = new HistoryFixture();
    const names = Array.from({ length: 300 }, (_, i) => `k${i}`);
    const puts = names.map((key) => putOp(key, "secret", 1));
    f.run("k0", puts);
    f.setLimits(hourMs);
    f.put("k-live");
    f.apply(f.shardOf("k"), encodeWatermark({ kind: "raise", ms: Math.ceil(f.nowMicros / 1_000) }));
    for (let at: Uint8Array | undefined = bytes("k"); at !== undefined;) at = f.purgeSlice(at, bytes("l"));
    expect(names.filter((key) => f.liveRow(key) !== undefined).length).toBe(0);
    expect(f.versions()).toMatchObject([{ key: "k-live", previous: undefined }]);
    f.assertSameReplicas();
  });

  it("R77: a purge looks up no deleted key, and keeps the newest version of a live one", () => {
    const f = new HistoryFixture();
    f.setLimits(hourMs);
    for (const key of ["k1", "k2", "k3"]) f.put(key);
    for (const key of ["k1", "k3"]) f.write(key, { kind: "delete" });
    const purge = { span: { start: bytes("k"), end: bytes("l") }, inSlots: undefined, erasesCopies: true };
    const get = vi.spyOn(OverlayBatch.prototype, "get");
    f.apply(f.shardOf("k"), encodePurge(purge));
    const lookups = get.mock.calls.filter(([family]) => family === "data").map(([, row]) => hexOf(row));
    get.mockRestore();
    expect(new Set(lookups)).toEqual(new Set([hexOf(dataKey(1, bytes("k2")))]));
    expect(f.versions()).toMatchObject([{ key: "k2", previous: undefined }]);
    f.assertSameReplicas();
  });

  it.each(["put", "delete"])("R138: a purge up to a time leaves no earlier row behind a later %s", (kind) => {
    const f = new HistoryFixture();
    f.setLimits(hourMs);
    const times = Array.from({ length: 12 }, () => {
      f.put("k", 1_000_000);
      return f.nowMicros;
    });
    const untilMicros = f.shardOf("k").clockMicros;
    if (kind === "put") f.put("k");
    else f.write("k", { kind: "delete" });
    for (let i = 0; i < 3; i++) f.put("k");
    const rowsAt = () => times.map((micros) => f.rowsAt("k", micros).get("data", dataKey(1, bytes("k"))));
    const heads = () =>
      rowsAt().map((row) => (row && !equalBytes(row, absentRow) ? hexOf(row.subarray(0, 40)) : undefined));
    const before = heads();
    for (let at = bytes("k"); at.length === 1;) {
      at = f.purgeSlice(at, bytes("l"), untilMicros) ?? noBytes;
      for (const [i, found] of heads().entries()) expect([before[i], undefined]).toContain(found);
    }
    expect(heads().filter((found) => found !== undefined)).toEqual([]);
    expect(f.versions().length).toBeGreaterThan(1);
  });

  it.each([true, false])("purges a long chain so that no read finds a later value; exists: %s", (exists) => {
    const f = new HistoryFixture();
    f.setLimits(hourMs);
    const times = Array.from({ length: 12 }, () => {
      f.put("k", 1_000_000);
      return f.nowMicros;
    });
    if (!exists) f.write("k", { kind: "delete" });
    const revisionsAt = () =>
      times.map((micros) => {
        const row = f.rowsAt("k", micros).get("data", dataKey(1, bytes("k")));
        return row === undefined || row.length < 100
          ? "absent"
          : Buffer.from(row.subarray(0, 40)).toString("hex");
      });
    const before = revisionsAt();
    let slices = 0;
    for (let at: Uint8Array | undefined = bytes("k"); at !== undefined; slices++) {
      at = f.purgeSlice(at, bytes("l"));
      for (const [i, found] of revisionsAt().entries()) expect([before[i], "absent"]).toContain(found);
    }
    expect(slices).toBeGreaterThan(2);
    expect(revisionsAt().filter((found) => found !== "absent")).toEqual(exists ? [before[11]] : []);
    expect(f.versions()).toHaveLength(exists ? 1 : 0);
  });

  // The split point of a small shard is measured, and that of a large one estimated.
  it.each([1_000, 100_000])("counts towards size and split point, down to one key; %i bytes", (size) => {
    const f = new HistoryFixture();
    f.setLimits(hourMs);
    for (const key of ["b", "c", "k"]) f.put(key);
    for (let i = 0; i < 50; i++) f.put("p", size);
    const shard = f.shardOf("p");
    const large = expect.toSatisfy((n: number) => n > 40_000);
    const total = expect.toSatisfy((n: number) => n > 50_000);
    expect(shard.approximateSize()).toEqual({ keys: 4, bytes: total, versionBytes: large });
    f.write("p", { kind: "delete" });
    const spec = { ways: 2, partition: "range", slots: 0 } as const;
    const suggested = new SplitBySize(f.node.engine, shard.currentDescriptor, spec).step();
    expect(suggested?.kind === "at" && suggested.boundaries.map(hexOf)).toEqual([hexOf(bytes("p"))]);
    f.split("p");
    expect(f.shards.map((each) => each.approximateSize().isOneKey)).toEqual([undefined, true]);
  });

  it("keeps its bytes (R11)", () => {
    const f = new HistoryFixture();
    const span = { start: bytes("b"), end: noBytes };
    const commands = [
      encodeHistoryLimits({ serial: 1, keepMs: 1_000, keepBytes: 65_536, partition: "hash" }),
      encodeTrimVersions(2),
      encodePurge({ span, inSlots: span }),
    ];
    f.put("b");
    f.setLimits(1_000);
    f.write("b", { kind: "delete", attribution: { by: "ada", action: "x" } });
    const { engine } = f.node;
    const range = {
      family: "meta",
      start: Uint8Array.of(metaTags.shardVersions),
      end: Uint8Array.of(0x16),
    } as const;
    const state = [stateParts.versions, stateParts.openVersionBucket].map(
      (part) => engine.get("meta", stateRow(first, part))!,
    );
    expect(
      [...commands, ...engine.scan(range, { limit: 9 }).rows, ...state].map(hexOf),
    ).toMatchInlineSnapshot(`
      [
        "954d01cd03e8ce00010000a468617368",
        "924e02",
        "954fc40162c400c40162c400",
        "15000000016200014202a05f7dc00000",
        "02ffff4202a05f7dc00000036164610178014202a05f3f4000000030",
        "9a0101cd03e8ce40000000a572616e6765cf00000002540bebd0cf00000002540befb800c290",
        "9301cf00000002540befb82c",
      ]
    `);
  });
});

describe("compact history (R77)", () => {
  function compact(keepBytes = 2 ** 30) {
    const f = new HistoryFixture();
    f.isCompact = true;
    f.setLimits(hourMs, keepBytes);
    return f;
  }

  it.each([0, 100, 12_000])("a renewal of %i bytes adds at most 200 beyond its key", (size) => {
    const f = compact();
    const attribution = { by: "b".repeat(64), action: "a".repeat(64) };
    const put = { ...putOp("k", "v".repeat(size), 60_000), contentType: "t".repeat(128) };
    for (const op of [put, touchOp("k"), put, touchOp("k")])
      f.write("k", { kind: "txn", body: encodeTxn({ ...emptyTxn, then: [op] }, (key) => key), attribution });
    f.run("k", [put, touchOp("k"), put], "independent");
    expect(f.versions().map((version) => version.bytes <= 201)).toEqual([true, true, true, true, true]);
  });

  it("gets, scans and listings return the rows that renewals have replaced", () => {
    const f = compact();
    const random = seededRandom(5);
    const names = ["b", "c", "k"];
    const states = Array.from({ length: 300 }, () => {
      const key = names[random.below(3)]!;
      const other = random.chance(0.2) ? deleteOp(key) : putOp(key, `${random.below(3)}`.repeat(200), 9_000);
      f.nowMicros += random.chance(0.1) ? 1_000_000 : 0;
      f.run(key, [random.chance(0.8) ? touchOp(key) : other]);
      return {
        micros: f.nowMicros,
        rows: names.map((name) => f.liveRow(name)).map((row) => row && hexOf(row)),
      };
    });
    expect(f.versions().filter(({ bodyDigest }) => bodyDigest).length).toBeGreaterThan(100);
    for (const { micros, rows } of states) {
      expect(names.map((name) => f.rowAt(name, micros))).toEqual(rows);
      for (const reverse of [false, true]) {
        const page = f.rowsAt("k", micros).scan(dataRange(testDescriptor), {
          limit: 9,
          reverse,
        });
        const found = page.rows.filter((row, at) => at % 2 === 1 && row !== absentRow).map(hexOf);
        expect(reverse ? found.reverse() : found).toEqual(rows.filter(Boolean));
      }
    }
    for (const order of ["key", "time"]) {
      const request = {
        keyspace: 1,
        from: { key: bytes("b") },
        end: bytes("l"),
        limit: 500,
        order,
        rows: "both",
      };
      const window = { earliestMicros: 0, clockMicros: f.nowMicros, isNearLimit: false };
      const { versions } = new VersionListing(
        f.sourceOf("k"),
        request as never,
        testDescriptor,
        window,
      ).read();
      expect(versions.length).toBeGreaterThan(50);
      for (const { key, micros, previous, after } of versions) {
        const name = Buffer.from(key).toString();
        expect([previous, after].map((row) => row && hexOf(row))).toEqual([
          f.rowAt(name, micros - 1),
          f.rowAt(name, micros),
        ]);
      }
    }
  });

  it("R13: finds the value of 1,000 renewals with a few reads, and bounds a page of large ones", () => {
    const f = compact();
    f.put("k", 300);
    const [micros, row] = [f.nowMicros, hexOf(f.liveRow("k")!)];
    for (let i = 0; i < 1_000; i++) f.run("k", [touchOp("k")]);
    for (let i = 0; i < 50; i++) f.put("k", 300);
    let reads = 0;
    const counted = metered(f.node.engine, 0, () => reads++);
    expect(
      hexOf(stateAtTime(f.sourceOf("k", counted), micros).rows.get("data", dataKey(1, bytes("k")))!),
    ).toBe(row);
    expect(reads).toBeLessThan(25);

    const names = Array.from({ length: 10 }, (_, i) => `b${i}`);
    for (const name of names) f.put(name, 400_000);
    const past = f.rowsAt("k", f.nowMicros);
    for (const name of names) f.run(name, [touchOp(name)]);
    const page = past.scan(dataRange(testDescriptor), { limit: 100 });
    expect([page.rows.length / 2, page.finished]).toEqual([3, false]);
  });

  it("a merge drops no version for size, and later writes meet the byte limit again", () => {
    const f = compact(100_000);
    f.split("k");
    for (let i = 0; i < 180; i++) f.put(i % 2 ? "p" : "b", 1_000);
    f.merge(f.shardOf("p"), f.shardOf("b"));
    f.other.flush();
    f.other.load(first);
    for (let i = 0; i < 50; i++) f.put("b", 1_000);
    f.trimAll();
    expect(f.versions()).toHaveLength(230);
    for (let i = 0; i < 50; i++) f.put("b", 1_000);
    f.trimAll();
    expect(f.versionBytes).toBeLessThanOrEqual(75_000);
    expect(f.shardOf("b").versions.report(f.nowMicros, 1e9)?.limitedBy).toBe("shard_limit");
    f.assertSameReplicas();
  });

  it("R119: the budget raises the start, also during a sweep, and never beyond the shard's clock", () => {
    const f = compact();
    const shard = f.shardOf("b");
    const times = Array.from({ length: 600 }, (_, i) => {
      f.put(`b${i % 7}`, 50);
      return f.nowMicros;
    });
    f.apply(shard, encodeShortenHistory(times[99]!));
    f.apply(shard, encodeTrimVersions(1));
    f.apply(shard, encodeShortenHistory(times[299]!));
    f.apply(shard, encodeShortenHistory(times[0]!));
    f.other.flush();
    f.other.load(first);
    f.trimAll();
    expect(f.versions()).toHaveLength(300);
    const bytesOf = (storedBytes: number) =>
      shard.versions.report(f.nowMicros, storedBytes)!.buckets.reduce((sum, bucket) => sum + bucket.bytes, 0);
    expect(shard.versions.report(f.nowMicros, 0)).toMatchObject({
      sinceMicros: times[299],
      limitedBy: "budget",
    });
    expect([bytesOf(1e9), bytesOf(0)]).toEqual([f.versionBytes, 0]);
    f.apply(shard, encodeShortenHistory(2 * f.nowMicros));
    f.put("b");
    f.trimAll();
    expect(f.versions()).toHaveLength(1);
    f.assertSameReplicas();
  });

  it("keeps its bytes (R11)", () => {
    const f = compact();
    const limits = {
      serial: 1,
      keepMs: 1_000,
      keepBytes: 65_536,
      partition: "hash",
      isCompact: true,
    } as const;
    const commands = [encodeHistoryLimits(limits), encodeShortenHistory(7)];
    f.put("b", 200);
    f.run("b", [touchOp("b")]);
    const renewal = [...allRows(f.node.engine, versionsRange(testDescriptor))][1]![1];
    const state = f.node.engine.get("meta", stateRow(first, stateParts.versions))!;
    expect([...commands, renewal, state].map(hexOf)).toMatchInlineSnapshot(`
      [
        "964d01cd03e8ce00010000a468617368c3",
        "925107",
        "84ffff4202a05f5e8000000000014202a05f5e800000415f57bddab57fd74cc0b971cf68b8ee",
        "9f0101ce0036ee80ce40000000a572616e6765cf00000002540be7e8cf00000002540bebd000c290c0c3000000",
      ]
    `);
  });
});
