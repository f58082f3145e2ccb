import { describe, expect, it } from "vitest";
import { noBytes, type Txn } from "#proto";
import { VirtualClock } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { Failure, RangeDeleteOutcome, ScanOutcome, TxnOutcome } from "../../core/outcome.ts";
import { run } from "../../core/procedure.ts";
import { type KeyspaceAccess, RangeDelete } from "./range-delete.ts";
import type { ScanParams } from "./scan.ts";

const served = { shard: 7, servedBy: 2, attempts: 1 };
const failed = (code: Failure["code"], outcome: Failure["outcome"] & string): Failure => ({
  kind: "failed",
  code,
  detail: "d",
  outcome,
  ...served,
});

/** A fake router over a list of keys. Transactions succeed unless `intercept` returns an outcome. */
class Keys implements KeyspaceAccess {
  readonly clock = new VirtualClock();
  readonly txns: string[][] = [];
  intercept: (keys: readonly string[], run: number) => TxnOutcome | undefined = () => undefined;
  pageKeys = 4;
  pageMs = 0;
  left: string[];

  constructor(...keys: string[]) {
    this.left = keys;
  }

  scan({ range }: ScanParams, _timeoutMs: number, done: (outcome: ScanOutcome) => void): void {
    this.clock.advance(this.pageMs);
    const found = this.left.filter((key) => key >= Buffer.from(range.start).toString());
    const next = found[this.pageKeys];
    const stored = { revision: 1, contentType: "", value: noBytes };
    const items = found.slice(0, this.pageKeys).map((key) => ({ key: Buffer.from(key), stored }));
    const rest = next === undefined ? {} : { rest: Buffer.from(next) };
    done({ kind: "scanned", items, clockMicros: 99, ...rest, shards: [7], nodes: [2] });
  }

  execute({ txn }: { readonly txn: Txn }, _timeoutMs: number, done: (outcome: TxnOutcome) => void): void {
    const keys = txn.then.map(({ key }) => Buffer.from(key).toString());
    this.txns.push(keys);
    const lastError = this.intercept(keys, this.txns.length);
    if (lastError !== undefined) return done(lastError);
    const results = keys.map(
      (key) => ({ kind: "deleted", deleted: this.left.includes(key), revision: 9 }) as const,
    );
    this.left = this.left.filter((key) => !keys.includes(key));
    done({ kind: "applied", succeeded: true, results, replayed: false, ...served });
  }

  readonly deleteSlice = (): void => expect.unreachable();

  deleteAll(): RangeDeleteOutcome | undefined {
    let outcome: RangeDeleteOutcome | undefined;
    const context = { clock: this.clock, cache: { keyspace: () => undefined } } as unknown as Context;
    const intent = { keyspace: "default", range: { start: noBytes, end: noBytes }, timeoutMs: 1_000 };
    run(new RangeDelete(this, context, intent).run(), (answer) => {
      expect(outcome).toBeUndefined();
      outcome = answer;
    });
    return outcome;
  }
}

describe("a range delete", () => {
  it("continues until the range is empty", () => {
    const keys = new Keys(..."abcdefghij");
    expect(keys.deleteAll()).toEqual({ kind: "range_deleted", deleted: 10, shards: [7], nodes: [2] });
    expect(keys.left).toEqual([]);
    expect(new Keys().deleteAll()).toMatchObject({ deleted: 0, shards: [7], nodes: [2] });
  });

  it("reports where it stopped when time runs out", () => {
    const keys = new Keys(..."abcdefghijklmnop");
    keys.pageMs = 150;
    expect(keys.deleteAll()).toMatchObject({ deleted: 12, rest: Buffer.from("m") });
    expect(keys.left).toEqual([..."mnop"]);
  });

  it("divides a batch whose keys a split has separated", () => {
    const keys = new Keys(..."abcd");
    const parted = failed("cross_shard", "not_applied");
    keys.intercept = (requested) => (requested.includes("b") && requested.includes("c") ? parted : undefined);
    expect(keys.deleteAll()).toMatchObject({ deleted: 4 });
    expect(keys.txns).toEqual([[..."abcd"], [..."ab"], [..."cd"]]);
  });

  it("fails if nothing was deleted, and otherwise reports the partial count (R24)", () => {
    const refused = failed("unavailable", "not_applied");
    const first = new Keys(..."abcdef");
    first.intercept = () => refused;
    expect(first.deleteAll()).toEqual(refused);
    const second = new Keys(..."abcdef");
    second.intercept = (_, run) => (run === 2 ? refused : undefined);
    expect(second.deleteAll()).toMatchObject({ deleted: 4, rest: Buffer.from("e") });
  });

  it("fails with a lower bound of its count if an outcome is unknown (R24)", () => {
    const keys = new Keys(..."abcdef");
    const unknown = failed("timeout", "unknown");
    keys.intercept = (_, run) => (run === 2 ? unknown : undefined);
    expect(keys.deleteAll()).toEqual({ ...unknown, deletedAtLeast: 4 });
  });
});

describe("R90: a large range delete by name", () => {
  /**
   * Deletes one round of 1,024 keys, in 8 commands.
   * @param commandMs - how long each command takes
   */
  function deleteRound(commandMs: (command: number) => number, timeoutMs = 10_000) {
    const keys = new Keys(...Array.from({ length: 1_024 }, (_, i) => `k${1_000 + i}`));
    keys.pageKeys = 1_024;
    const result: { most: number; outcome?: RangeDeleteOutcome } = { most: 0 };
    let [sent, inFlight] = [0, 0];
    const access: KeyspaceAccess = {
      deleteSlice: keys.deleteSlice,
      scan: (...scan) => keys.scan(...scan),
      execute: ({ txn }, _, done) => {
        result.most = Math.max(result.most, ++inFlight);
        const results = txn.then.map(() => ({ kind: "deleted", deleted: true, revision: 9 }) as const);
        keys.clock.after(commandMs(sent++), () => {
          inFlight -= 1;
          done({ kind: "applied", succeeded: true, results, replayed: false, ...served });
        });
      },
    };
    const context = { clock: keys.clock, cache: { keyspace: () => undefined } } as unknown as Context;
    const intent = {
      keyspace: "default",
      range: { start: noBytes, end: noBytes },
      timeoutMs,
      sliceKeys: 256,
    };
    run(new RangeDelete(access, context, intent).run(), (outcome) => Object.assign(result, { outcome }));
    return { clock: keys.clock, result, sent: () => sent };
  }

  it("sends one command at a time, so that other requests wait behind one at most", () => {
    const { clock, result } = deleteRound(() => 5);
    clock.advance(40);
    expect(result).toMatchObject({ most: 1, outcome: { deleted: 1_024 } });
  });

  it("overlaps commands that spend their time on the network", () => {
    const { clock, result } = deleteRound(() => 90);
    clock.advance(3 * 90);
    expect(result).toMatchObject({ most: 6, outcome: { deleted: 1_024 } });
  });

  it("R24: leaves half of the timeout to its last command, and reports its progress", () => {
    const { clock, result } = deleteRound(() => 10, 92);
    clock.advance(92);
    expect(result.outcome).toMatchObject({ kind: "range_deleted", deleted: 640, rest: noBytes });
  });
});
