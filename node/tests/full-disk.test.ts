// @module-tag slow
import { describe, expect, it, vi } from "vitest";
import { type Attribution, comparedDelete, leaseIdOfHex, noAttribution, noBytes, type TxnOp } from "#proto";
import type { RangeDeleteOutcome } from "#router/routing";
import { bytes, get, of, TxnCluster } from "../testing/txn-cluster.ts";

const mebibyte = 2 ** 20;
const hourMs = 3_600_000;
const freeBytesAt = { enough: 512 * mebibyte, low: 40 * mebibyte, none: mebibyte };
const large = new Uint8Array(100_000);
const everything = { range: { start: noBytes, end: noBytes }, timeoutMs: 5_000 };
const full = "storage_full";

const touch = (key: string, ms = hourMs): TxnOp => ({
  kind: "touch",
  key: bytes(key),
  lifetime: { kind: "for", ms },
});
const remove = (key: string): TxnOp => ({ kind: "delete", key: bytes(key) });

/** Each of two shards has a small value, `a` or `z`, and a large one, `a-large` or `z-large`. */
class Fixture extends TxnCluster {
  constructor(copies: "history" | "snapshot" | "nothing") {
    super("range", 1, 3, copies === "history" ? { historyMs: hourMs } : {});
    for (const key of ["a", "z"]) {
      this.put(key);
      this.put(`${key}-large`, large);
    }
    if (copies !== "snapshot") return;
    const intent = { ...everything, keyspaces: ["default"], ttlMs: 600_000 };
    this.wait("a snapshot", (done) => this.front.router.snapshots.open(intent, done));
  }

  setSpace(level: keyof typeof freeBytesAt): void {
    const space = { freeBytes: freeBytesAt[level], totalBytes: 1_024 * mebibyte };
    for (const { engine } of this.nodes.values()) vi.spyOn(engine, "diskSpace").mockReturnValue(space);
    this.clock.advance(2_000);
  }

  resultOf(ops: readonly TxnOp[], id?: string): string {
    const outcome = this.execute(of(...ops), id === undefined ? {} : { id });
    return outcome.kind === "failed" ? outcome.code : outcome.kind;
  }

  deleteAll(attribution?: Attribution): RangeDeleteOutcome {
    const intent = { ...everything, keyspace: "default", attribution };
    return this.wait("the range delete", (done) => this.front.router.deleteRange(intent, done));
  }

  get expiredKeys(): number {
    return [...this.nodes.values()].reduce((sum, { shards }) => sum + shards.expiredKeys, 0);
  }
}

describe.each(["history", "snapshot"] as const)("R36: shards whose %s copies values", (copies) => {
  it("accept only small renewals and deletes on low disks", () => {
    const f = new Fixture(copies);
    f.setSpace("low");
    const rejected = [
      [touch("a-large")],
      [remove("a-large")],
      [remove("a"), remove("z-large")],
      [remove("a-large"), remove("z")],
      [{ kind: "evict", key: bytes("a-large"), lease: leaseIdOfHex("0".repeat(32)) } as const],
    ];
    for (const ops of rejected) expect(f.resultOf(ops)).toBe(full);
    expect(JSON.stringify(f.deleteAll())).toMatch(/storage_full.*kvorum del --prefix PREFIX --purge/);
    expect(f.values("a", "z")).toEqual(["a", "z"]);
    expect(f.resultOf([touch("a")])).toBe("applied");
    expect(f.resultOf([remove("a"), remove("z")])).toBe("applied");
    f.settle();
  });

  it("store nothing more without space, but serve reads", () => {
    const f = new Fixture(copies);
    f.setSpace("none");
    const compared = comparedDelete(bytes("a"), { value: bytes("a"), equal: true });
    for (const op of [touch("a"), remove("a"), remove("absent"), compared])
      expect(f.resultOf([op])).toBe(full);
    expect(f.resultOf([get("a-large"), get("z-large")])).toBe("applied");
  });

  it("R120: accept the deletes of a purge without space, and copy nothing", () => {
    const f = new Fixture(copies);
    f.setSpace("none");
    const metaBytes = () => f.any.engine.approximateSize({ family: "meta", start: noBytes }).bytes;
    const before = metaBytes();
    expect(f.deleteAll({ ...noAttribution, isPurge: true })).toMatchObject({ deleted: 4 });
    expect(metaBytes() - before).toBeLessThan(large.length / 2);
  });

  it("hide expired keys without space, and delete them on low disks", () => {
    const f = new Fixture(copies);
    f.execute(of(touch("a-large", 5_000), touch("z-large", 5_000)));
    f.setSpace("none");
    f.clock.advance(10_000);
    expect(f.values("a-large", "z-large")).toEqual([undefined, undefined]);
    expect(f.expiredKeys).toBe(0);
    f.setSpace("low");
    f.until("the keys are deleted", () => f.expiredKeys === 2);
  });
});

describe("R36: shards without space that copy no values", () => {
  it("accept deletes and small renewals, and expire keys", () => {
    const f = new Fixture("nothing");
    f.setSpace("none");
    expect(f.resultOf([remove("a-large")])).toBe("applied");
    expect(f.resultOf([touch("a", 1_000)])).toBe("applied");
    f.until("the key is deleted", () => f.expiredKeys === 1);
    expect(f.deleteAll()).toMatchObject({ deleted: 2 });
  });

  it("reject marks, large rewrites and large stored results", () => {
    const f = new Fixture("nothing");
    f.setSpace("none");
    expect(f.resultOf([{ kind: "mark", key: bytes("a") }])).toBe(full);
    expect(f.resultOf([touch("a-large")])).toBe(full);
    for (const key of ["a-large", "z-large"])
      expect(f.resultOf([remove("a"), get(key)], `read-${key}`)).toBe(full);
  });
});
