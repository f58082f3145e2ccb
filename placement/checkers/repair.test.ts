import { describe, expect, it } from "vitest";
import { complete } from "../model/steps.ts";
import type { OperationRow } from "../state/records.ts";
import { modelOf, operationOf } from "../testing/model-fixture.ts";
import { checkRepair } from "./repair.ts";

const failed = (agoMs: number, parts: Partial<OperationRow>): OperationRow =>
  operationOf({ kind: "repair", state: "failed", finishedMicros: 1e12 - agoMs * 1_000, ...parts });
const move = { from: 9, to: 4, bytes: 0 };

describe("repair of a replica on a deleted node", () => {
  it.each([
    { name: "starts at once", operations: [], want: 1 },
    {
      name: "is not delayed by a failed transfer",
      operations: [failed(10, { kind: "transfer_leader" })],
      want: 1,
    },
    { name: "cools down after a failed repair", operations: [failed(1_000, { move })], want: 0 },
    { name: "is retried after the cool-down", operations: [failed(6_000, { move })], want: 1 },
  ])("$name", ({ operations, want }) => {
    const model = modelOf(4, [{ id: 1, on: [1, 2, 9] }], { operations });
    for (const node of model.nodes.values())
      Object.assign(node, { reported: { diskFreeBytes: 1e12, diskTotalBytes: 1e12, replicas: new Map() } });
    expect(complete(checkRepair(model))).toHaveLength(want);
  });

  it.each([
    { name: "starts for a new shard whose replicas all existed", seen: [11, 12, 19], want: 1 },
    { name: "starts if that initial replica was never created", seen: [11, 12], want: 1 },
    { name: "waits while another initial replica may still be created", seen: [11], want: 0 },
  ])("$name", ({ seen, want }) => {
    const model = modelOf(4, [{ id: 1, on: [1, 2, 9] }]);
    for (const node of model.nodes.values())
      Object.assign(node, { reported: { diskFreeBytes: 1e12, diskTotalBytes: 1e12, replicas: new Map() } });
    const shard = model.shards.get(1)!;
    const creation = { descriptor: shard.descriptor, leader: 11 };
    Object.assign(shard, { creation, present: new Set(seen) });
    expect(complete(checkRepair(model))).toHaveLength(want);
  });
});

describe("R107: a repair beside an empty node", () => {
  /** n4 and n5 hold many shards, n6 none, and n7 is in the zone of a remaining replica. */
  function targetsOf(lost: number, weightOfN5 = 1): unknown[] {
    const shards = Array.from({ length: 20 + lost }, (_, at) => ({
      id: at + 1,
      on: at < 20 ? [4, 5, 7] : [1, 2, 9],
    }));
    const labels = (node: number) => ({ zone: "abaccca".charAt(node - 1) });
    const model = modelOf(7, shards, { labels, settings: { max_concurrent_moves: 2 } });
    for (const node of model.nodes.values())
      Object.assign(node, { reported: { diskFreeBytes: 1e12, diskTotalBytes: 1e12, replicas: new Map() } });
    Object.assign(model.nodes.get(5)!.row, { weight: weightOfN5 });
    return complete(checkRepair(model))
      .map((command) => "move" in command && command.move?.to)
      .sort();
  }

  it("uses every node that keeps the zones apart", () => expect(targetsOf(20)).toEqual([4, 4, 5, 5, 6, 6]));
  it("copies nothing twice to save one round", () => expect(targetsOf(4)).toEqual([6, 6]));
  it("spares an overloaded node", () => expect(targetsOf(20, 0.5)).toEqual([4, 4, 6, 6]));
});
