import { describe, expect, it } from "vitest";
import { noBytes, type Program } from "#proto";
import { VirtualClock } from "#runtime";
import type { Context } from "../calls/call.ts";
import type { Failure, ProgramOutcome, RangeDeleteOutcome, ScanOutcome } from "../outcome.ts";
import { type KeyspaceAccess, RangeDelete } from "./range-delete.ts";
import type { ScanWish } from "./scan.ts";

const served = { shard: 7, servedBy: 2, attempts: 1 };
const failed = (code: Failure["code"], outcome: Failure["outcome"] & string): Failure => ({
  kind: "failed",
  code,
  detail: "d",
  outcome,
  ...served,
});

/** A router over a list of keys: programs are done, unless `hinder` has something against it. */
class Keys implements KeyspaceAccess {
  readonly clock = new VirtualClock();
  readonly programs: string[][] = [];
  hinder: (keys: readonly string[], run: number) => ProgramOutcome | undefined = () => undefined;
  pageKeys = 4;
  pageMs = 0;
  left: string[];

  constructor(...keys: string[]) {
    this.left = keys;
  }

  scan({ range }: ScanWish, _timeoutMs: number, done: (outcome: ScanOutcome) => void): void {
    this.clock.advance(this.pageMs);
    const found = this.left.filter((key) => key >= Buffer.from(range.start).toString());
    const next = found[this.pageKeys];
    const stored = { revision: 1, contentType: "", value: noBytes };
    const items = found.slice(0, this.pageKeys).map((key) => ({ key: Buffer.from(key), stored }));
    const rest = next === undefined ? {} : { rest: Buffer.from(next) };
    done({ kind: "scanned", items, clockMicros: 99, ...rest, shards: [7], nodes: [2] });
  }

  execute(program: Program, _timeoutMs: number, done: (outcome: ProgramOutcome) => void): void {
    const keys = program.steps.map(({ key }) => Buffer.from(key).toString());
    this.programs.push(keys);
    const hindrance = this.hinder(keys, this.programs.length);
    if (hindrance !== undefined) return done(hindrance);
    const results = keys.map(
      (key) => ({ kind: "deleted", deleted: this.left.includes(key), revision: 9 }) as const,
    );
    this.left = this.left.filter((key) => !keys.includes(key));
    done({ kind: "ran", answer: { kind: "done", succeeded: true, results }, replayed: false, ...served });
  }

  deleteAll(): RangeDeleteOutcome | undefined {
    let outcome: RangeDeleteOutcome | undefined;
    const context = { clock: this.clock, cache: { keyspace: () => undefined } } as unknown as Context;
    const intent = { keyspace: "default", range: { start: noBytes, end: noBytes }, timeoutMs: 1_000 };
    new RangeDelete(this, context, intent, (answer) => {
      expect(outcome).toBeUndefined();
      outcome = answer;
    }).go();
    return outcome;
  }
}

describe("a range delete", () => {
  it("goes on until nothing is left", () => {
    const keys = new Keys(..."abcdefghij");
    expect(keys.deleteAll()).toEqual({ kind: "range_deleted", deleted: 10, shards: [7], nodes: [2] });
    expect(keys.left).toEqual([]);
    expect(new Keys().deleteAll()).toMatchObject({ deleted: 0, shards: [7], nodes: [2] });
  });

  it("says where it came to when its time is over", () => {
    const keys = new Keys(..."abcdefghijklmnop");
    keys.pageMs = 300;
    expect(keys.deleteAll()).toMatchObject({ deleted: 12, rest: Buffer.from("m") });
    expect(keys.left).toEqual([..."mnop"]);
  });

  it("parts keys that a split has parted", () => {
    const keys = new Keys(..."abcd");
    const parted = failed("cross_shard", "not_applied");
    keys.hinder = (asked) => (asked.includes("b") && asked.includes("c") ? parted : undefined);
    expect(keys.deleteAll()).toMatchObject({ deleted: 4 });
    expect(keys.programs).toEqual([[..."abcd"], [..."ab"], [..."cd"]]);
  });

  it("has failed where nothing was done, else says how much was (R24)", () => {
    const refused = failed("unavailable", "not_applied");
    const first = new Keys(..."abcdef");
    first.hinder = () => refused;
    expect(first.deleteAll()).toEqual(refused);
    const second = new Keys(..."abcdef");
    second.hinder = (_, run) => (run === 2 ? refused : undefined);
    expect(second.deleteAll()).toMatchObject({ deleted: 4, rest: Buffer.from("e") });
  });

  it("does not count what may have been done (R24)", () => {
    const keys = new Keys(..."abcdef");
    const unknown = failed("timeout", "unknown");
    keys.hinder = (_, run) => (run === 2 ? unknown : undefined);
    expect(keys.deleteAll()).toEqual(unknown);
  });
});
