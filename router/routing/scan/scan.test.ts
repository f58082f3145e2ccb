import { describe, expect, it } from "vitest";
import { encodeKey, encodeValueRow, noBytes } from "#proto";
import type { ScanOutcome } from "../outcome.ts";
import type { ScanIntent } from "../router.ts";
import { answerScan, Bench, scanOf, shard } from "../testing/fixture.ts";

const two = [
  { shard: shard(7, 0, 128), leader: 1 },
  { shard: shard(8, 128, 256), leader: 2 },
];

function scan(bench: Bench, part: Partial<ScanIntent> = {}): ScanOutcome[] {
  const outcomes: ScanOutcome[] = [];
  const intent: ScanIntent = {
    keyspace: "default",
    range: { start: noBytes, end: noBytes },
    reverse: false,
    keysOnly: false,
    limit: 10,
    maxBytes: 100_000,
    consistency: "linearizable",
    timeoutMs: 1_000,
    ...part,
  };
  bench.router.scan(intent, (outcome) => outcomes.push(outcome));
  return outcomes;
}

const row = (key: string, bytes = 1): Uint8Array[] => [
  encodeKey(Buffer.from(key), "hash", 256),
  encodeValueRow({ revision: 1, contentType: "", value: Buffer.alloc(bytes) }),
];
const keysOf = (outcome: ScanOutcome | undefined): string[] =>
  outcome?.kind === "scanned" ? outcome.items.map(({ key }) => Buffer.from(key).toString()) : [];

describe("a scan", () => {
  it("asks all shards of a hash keyspace, and is as stale as the stalest", () => {
    const bench = new Bench(two);
    const outcomes = scan(bench, { consistency: "stale" });
    expect(bench.scans.map((call) => scanOf(call).shard)).toEqual([7, 8]);
    answerScan(bench.scans[0], { rows: [...row("a"), ...row("c")], stalenessMs: 9 });
    expect(outcomes).toEqual([]);
    answerScan(bench.scans[1], { rows: row("b"), stalenessMs: 4 });
    expect(keysOf(outcomes[0])).toEqual(["a", "b", "c"]);
    expect(outcomes).toMatchObject([{ shards: [7, 8], nodes: [1], stalenessMs: 9 }]);
    expect([bench.router.inFlight, bench.router.inFlightBytes]).toEqual([0, 0]);
  });

  it("goes on where a shard has split meanwhile", () => {
    const bench = new Bench();
    const outcomes = scan(bench);
    const epoch = { version: 2, confVersion: 1 };
    const [left, right] = [shard(7, 0, 128, { epoch }), shard(9, 128, 256, { epoch })];
    answerScan(bench.scans[0], { refusal: { kind: "epoch_mismatch", current: [left, right] } });
    expect(scanOf(bench.scans[1]!)).toMatchObject({ shard: 7, version: 2 });
    answerScan(bench.scans[1], { rows: row("b"), upTo: left.end });
    expect(scanOf(bench.scans[2]!)).toMatchObject({ shard: 9, start: new Uint8Array(right.start) });
    answerScan(bench.scans[2], { rows: row("a") });
    expect(keysOf(outcomes[0])).toEqual(["a", "b"]);
  });

  it("fails as a read does where no shard answers for its first keys, and waits for no other", () => {
    const bench = new Bench(two);
    const outcomes = scan(bench);
    answerScan(bench.scans[0], { rows: row("a") });
    bench.clock.advance(1_100);
    expect(outcomes).toMatchObject([{ kind: "failed", code: "timeout" }]);
    expect([bench.router.inFlight, bench.router.inFlightBytes]).toEqual([0, 0]);
  });

  it("is answered once where the router closes under it", () => {
    const bench = new Bench(two);
    const outcomes = scan(bench);
    bench.router.close();
    expect(outcomes).toMatchObject([{ kind: "failed" }]);
    expect(bench.router.inFlight).toBe(0);
  });

  it("ends early where a later shard does not answer, and says where", () => {
    const bench = new Bench(two);
    const outcomes = scan(bench);
    answerScan(bench.scans[0], { rows: [...row("a"), ...row("c")] });
    answerScan(bench.scans[1], { rows: row("b"), rest: Buffer.from("b1") });
    expect(bench.scans).toHaveLength(3);
    bench.clock.advance(1_100);
    expect(keysOf(outcomes[0])).toEqual(["a", "b"]);
    expect(outcomes).toMatchObject([{ rest: new Uint8Array(Buffer.from("b1")) }]);
  });

  it("takes room as rows come, and is refused where there is none (R41)", () => {
    const bench = new Bench(two, { limits: { requests: 100, bytes: 4_000 } });
    bench.router.read(
      { keyspace: "default", key: Buffer.from("k"), consistency: "leader", timeoutMs: 900 },
      () => {},
    );
    const outcomes = scan(bench);
    answerScan(bench.scans[0], { rows: row("a", 5_000) });
    expect(outcomes).toMatchObject([{ kind: "failed", code: "too_busy" }]);
    expect(bench.router.inFlight).toBe(1);
  });
});
