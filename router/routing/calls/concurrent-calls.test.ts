import { describe, expect, it } from "vitest";
import type { Step } from "#proto";
import { executeSteps, type StepOutcome } from "../steps.ts";
import { answerRead, answerWrite, Bench, shard, shardOf } from "../testing/fixture.ts";

const write = (key: string): Step => ({
  kind: "put",
  key: Buffer.from(key),
  value: Buffer.from("v"),
  contentType: "",
});
const read = (key: string): Step => ({ kind: "get", key: Buffer.from(key) });

describe("many calls at once", () => {
  const halves = () => [
    { shard: shard(7, 0, 128), leader: 2 },
    { shard: shard(8, 128, 256), leader: 3 },
  ];
  const ask = (bench: Bench, operations: Step[], timeoutMs = 1_000) => {
    const told: (readonly StepOutcome[])[] = [];
    const outcomes: StepOutcome[] = [];
    let open = operations.length;
    for (const [i, operation] of operations.entries()) {
      const finish = (outcome: StepOutcome): void => {
        outcomes[i] = outcome;
        open -= 1;
        if (open === 0) told.push(outcomes);
      };
      executeSteps(bench.router, { keyspace: "default", steps: [operation], timeoutMs }, finish);
    }
    return told;
  };

  it("go to their shards without waiting for each other, and each gets its own outcome", () => {
    const bench = new Bench(halves());
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    const told = ask(bench, [...keys.map(write), ...keys.map(read)]);
    expect(new Set(bench.writes.map(shardOf))).toEqual(new Set([7, 8]));
    expect(bench.writes).toHaveLength(20);
    expect(bench.reads).toHaveLength(20);
    for (const call of [...bench.reads].reverse()) answerRead(call, { kind: "absent" });
    for (const [i, call] of bench.writes.entries()) {
      expect(told).toHaveLength(0);
      answerWrite(
        call,
        i === 3 ? { kind: "precondition_failed", revision: 9 } : { kind: "put", revision: i },
      );
    }
    expect(told).toHaveLength(1);
    expect(told[0]?.map((outcome) => outcome.kind)).toEqual([
      ...keys.map((_, i) => (i === 3 ? "precondition_failed" : "put")),
      ...keys.map(() => "absent"),
    ]);
    expect(told[0]?.slice(4, 20)).toMatchObject(keys.slice(4).map((_, i) => ({ revision: i + 4 })));
  });

  it("one shard that is silent costs its own operations only, and no more than the time for all", () => {
    const bench = new Bench(halves());
    const told = ask(bench, ["a", "b", "c", "d", "e", "f"].map(write));
    bench.rpc.onCall = (call) => call.fail("unreachable", true);
    const silent = bench.writes.map((call) => shardOf(call) === 7);
    for (const call of [...bench.writes])
      if (shardOf(call) === 8) answerWrite(call, { kind: "put", revision: 1 });
    bench.clock.advance(1_010);
    expect(told[0]?.map((outcome) => outcome.kind === "failed")).toEqual(silent);
    expect(new Set(silent).size).toBe(2);
  });
});
