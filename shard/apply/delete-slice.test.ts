import { describe, expect, it, vi } from "vitest";
import {
  type DeleteSlice,
  decodeWrite,
  deleteSliceKey,
  emptyTxn,
  encodeCommand,
  encodeDeleteSlice,
  encodeHistoryLimits,
  encodeKeepHistory,
  encodeTxn,
  encodeWatermark,
  type KvCommand,
  type KvOperation,
  latin1Of,
  noBytes,
  ProtocolError,
  type ShardDescriptor,
  type TxnOp,
} from "#proto";
import { isForeignWrite } from "../service/writes/standby-gate.ts";
import { ownedRanges } from "../store/owned-rows.ts";
import { hashRows } from "../store/ranges.ts";
import { storedKeys } from "../store/user-rows.ts";
import { bytes, getOp, prepareStep, putOp, responseOf, stepOperation } from "../testing/commit-steps.ts";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";

const attribution = { by: "ada", action: "delete-1" };
const rangeOf = (start: string, end: string) => ({ start: bytes(start), end: bytes(end) });
const sliceOf = (start: string, end: string, limit = 100): DeleteSlice => ({
  span: rangeOf(start, end),
  inSlots: undefined,
  limit,
});

class Shard extends ReplicaFixture {
  #sequence = 0;

  constructor(keys: readonly string[], descriptor: ShardDescriptor = testDescriptor) {
    super(descriptor);
    if (keys.length > 0) this.write(keys.map((key) => putOp(key, "v")));
  }

  get keys(): string[] {
    const limits = { limit: 1_000, maxBytes: 2 ** 30 };
    return storedKeys(this.engine, this.machine.currentDescriptor, limits).keys.map(latin1Of);
  }

  command(key: Uint8Array, operation: KvOperation): KvCommand {
    return testCommand({ key, operation, attempt: { sequence: ++this.#sequence } });
  }

  sliceCommand(slice: DeleteSlice): KvCommand {
    return this.command(deleteSliceKey(slice), {
      kind: "slice",
      body: encodeDeleteSlice(slice),
      attribution,
    });
  }

  write(then: readonly TxnOp[], micros = 1_000): void {
    const body = encodeTxn({ ...emptyTxn, then, mode: "independent" }, (key) => key);
    this.one(micros, this.command(then[0]?.key ?? noBytes, { kind: "txn", body, attribution }));
  }

  prepare(...then: TxnOp[]): void {
    this.one(1_000, this.command(then[0]?.key ?? noBytes, stepOperation(prepareStep("t1", { then }))));
  }

  /** @returns the response, with its keys as text */
  slice(slice: DeleteSlice) {
    const response = responseOf(this.one(5_000, this.sliceCommand(slice)));
    if (response?.kind !== "sliced") throw new Error(JSON.stringify(response));
    return {
      ...response,
      locked: response.locked.map(latin1Of),
      rest: response.rest && latin1Of(response.rest),
    };
  }
}

describe("a slice of a range delete", () => {
  it("deletes the first keys of its span, and ends with its shard", () => {
    const shard = new Shard([..."bcdefs"]);
    expect(shard.slice(sliceOf("c", "z", 2))).toMatchObject({ deleted: 2, rest: "d\0", commitMicros: 5_000 });
    expect(shard.slice(sliceOf("d\0", "f"))).toMatchObject({ deleted: 1, rest: undefined });
    expect(shard.slice(sliceOf("g", ""))).toMatchObject({ deleted: 1, rest: "t" });
    expect(shard.keys).toEqual(["b", "f"]);
  });

  it.each([9_000, undefined])("leaves the rows that deletes by name leave, with a TTL of %s", (ttlMs) => {
    const [sliced, named] = [new Shard([]), new Shard([])];
    for (const shard of [sliced, named]) {
      shard.apply(
        100,
        encodeHistoryLimits({ keepMs: 60_000, keepBytes: 2 ** 20, serial: 1, partition: "range" }),
      );
      shard.apply(200, encodeKeepHistory({ keepMs: 60_000, keepBytes: 2 ** 20, isTimed: true }));
      shard.write([
        putOp("b", "v"),
        putOp("c", "v", ttlMs),
        putOp("d", "v"),
        { kind: "mark", key: bytes("d") },
      ]);
    }
    // The rows of the router's session have the responses, which differ.
    const hashOf = ({ engine, group }: Shard): string =>
      hashRows(engine, ownedRanges(group, testDescriptor).slice(1));
    const before = hashOf(named);
    sliced.slice(sliceOf("a", "e"));
    named.write(
      [..."bcd"].map((key) => ({ kind: "delete", key: bytes(key) })),
      5_000,
    );
    expect(hashOf(named)).not.toBe(before);
    expect([hashOf(sliced), sliced.machine.clockMicros]).toEqual([hashOf(named), named.machine.clockMicros]);
  });

  it("R77: saves the versions from the rows of its scan, and reads none of them again", () => {
    const shard = new Shard([..."bcd"]);
    shard.apply(
      2_000,
      encodeHistoryLimits({ keepMs: 60_000, keepBytes: 2 ** 20, serial: 1, partition: "range" }),
    );
    const get = vi.spyOn(shard.engine, "get");
    expect(shard.slice(sliceOf("a", "e")).deleted).toBe(3);
    expect(get.mock.calls.filter(([family]) => family === "data")).toEqual([]);
  });

  it("R13: in a hash keyspace, passes the other keys of each slot, and a bounded number of slots", () => {
    const slots = [0, 1, 2, 700].map((slot) => String.fromCharCode(slot >> 8, slot & 0xff));
    const keysOf = (...names: string[]): string[] => slots.flatMap((slot) => names.map((key) => slot + key));
    const shard = new Shard(keysOf("a", "p1", "p2", "q"), { ...testDescriptor, ...rangeOf("", "") });
    const from = (start: string): DeleteSlice => ({ ...sliceOf(start, "", 20), inSlots: rangeOf("p", "q") });
    expect(shard.slice(from(""))).toMatchObject({ deleted: 4, rest: "\0\x02" });
    expect(shard.slice(from("\0\x02"))).toMatchObject({ deleted: 4, rest: undefined });
    expect(shard.keys).toEqual(keysOf("a", "q"));
  });

  it("R13: ends after a mebibyte of rows", () => {
    const shard = new Shard([]);
    shard.write([..."bcd"].map((key) => putOp(key, "v".repeat(600_000))));
    expect(shard.slice(sliceOf("a", "e"))).toMatchObject({ deleted: 2, rest: "c\0" });
  });

  it("R38: sees the earlier commands of its entry", () => {
    const shard = new Shard([..."bd"]);
    const put = shard.command(bytes("c"), { kind: "put", value: noBytes, contentType: "" });
    const slices = [2, 100].map((limit) => shard.sliceCommand(sliceOf("a", "e", limit)));
    const results = shard.apply(5_000, put, ...slices).map(({ result }) => responseOf(result));
    expect(results).toMatchObject([{ kind: "put" }, { deleted: 2 }, { deleted: 1 }]);
  });

  it("R23: a duplicate gets the first count, also after a restart, and deletes nothing", () => {
    const shard = new Shard([..."bcd"]);
    const command = shard.sliceCommand(sliceOf("a", "e", 2));
    const first = responseOf(shard.one(5_000, command));
    shard.reload();
    expect([responseOf(shard.one(6_000, command)), shard.keys]).toEqual([first, ["d"]]);
  });

  it("R26: leaves the keys that have expired to expiry", () => {
    const shard = new Shard(["c"]);
    shard.write([putOp("b", "v", 1)]);
    shard.apply(4_000, encodeWatermark({ kind: "raise", ms: 3 }));
    expect([shard.slice(sliceOf("a", "e")).deleted, shard.keys]).toEqual([1, ["b"]]);
  });

  it("R44, R45: reports the keys that a part reads, rewrites or creates, and deletes the others", () => {
    const shard = new Shard([..."bcdg"]);
    shard.prepare(getOp("b"), putOp("c", "new"), ...["a", "e", "h"].map((key) => putOp(key, "new")));
    const { deleted, locked } = shard.slice(sliceOf("b", "h"));
    expect([deleted, locked.sort(), shard.keys]).toEqual([2, [..."bce"], [..."bc"]]);
  });

  it("ends before a part's keys would overfill its response", () => {
    const shard = new Shard(["g"]);
    shard.prepare(...[..."bcd"].map((key) => putOp(key, "new")));
    expect(shard.slice(sliceOf("a", "h", 2))).toMatchObject({ deleted: 0, locked: ["b", "c"], rest: "d" });
  });

  it("R82: is foreign to a standby", () => {
    const shard = new Shard([]);
    const command = encodeCommand(shard.sliceCommand(sliceOf("a", "e")));
    const routes = { isStandby: true, isClusterClosed: false, keyspace: () => undefined };
    expect(isForeignWrite(decodeWrite(command), routes)).toBe(true);
  });

  it("R12: is rejected with a wrong limit, routing key or identity", () => {
    const shard = new Shard([]);
    const valid = shard.sliceCommand(sliceOf("a".repeat(5_000), "e"));
    decodeWrite(encodeCommand(valid));
    const body = encodeDeleteSlice(sliceOf("a", "e"));
    const invalid = [
      ...[0, 1_001].map((limit) => shard.sliceCommand(sliceOf("a", "e", limit))),
      { ...valid, key: bytes("b") },
      shard.command(bytes("a"), { kind: "slice", body, id: "once" }),
      shard.command(bytes("a"), { kind: "slice", body: body.subarray(0, -1) }),
    ];
    for (const command of invalid) expect(() => decodeWrite(encodeCommand(command))).toThrow(ProtocolError);
  });
});
