import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { slotBoundary } from "./keys.ts";
import {
  areNeighbours,
  areOnSameNodes,
  boundaryNear,
  isSameRange,
  mergedDescriptor,
  slotsOf,
  splitDescriptors,
} from "./ranges.ts";
import type { ShardDescriptor } from "./shards.ts";

const parent: ShardDescriptor = {
  id: 7,
  keyspace: 1,
  start: Uint8Array.of(0x10),
  end: Uint8Array.of(0xf0),
  epoch: { version: 3, confVersion: 5 },
  replicas: [
    { replicaId: 11, nodeId: 1, role: "voter" },
    { replicaId: 12, nodeId: 2, role: "learner" },
  ],
};
const cuts = fc.uniqueArray(fc.integer({ min: 0x11, max: 0xef }), { minLength: 1, maxLength: 8 });

function splitAt(keys: readonly number[]): readonly ShardDescriptor[] {
  const boundaries = keys.toSorted((a, b) => a - b).map((key) => Uint8Array.of(key));
  const children = boundaries.map((_, i) => ({
    id: 20 + i,
    replicas: parent.replicas.map((r) => ({ parent: r.replicaId, child: 100 * (i + 1) + r.replicaId })),
  }));
  const split = splitDescriptors({ boundaries, children }, parent);
  return [split.parent, ...split.children];
}

describe("a split and a merge", () => {
  it("cover the parent's range on the parent's nodes, with one newer epoch version (R6)", async () => {
    await fc.assert(
      fc.property(cuts, (keys) => {
        const parts = splitAt(keys);
        expect(parts[0]?.start).toEqual(parent.start);
        expect(parts.at(-1)?.end).toEqual(parent.end);
        for (const [i, part] of parts.entries()) {
          expect(part.epoch).toEqual({ version: 4, confVersion: 5 });
          expect(areOnSameNodes(part, parent)).toBe(true);
          expect(part.replicas.map((r) => r.role)).toEqual(["voter", "learner"]);
          const next = parts[i + 1];
          if (next !== undefined) expect(areNeighbours(part, next) && areNeighbours(next, part)).toBe(true);
          const afterNext = parts[i + 2];
          if (afterNext !== undefined) expect(areNeighbours(part, afterNext)).toBe(false);
        }
      }),
    );
  });

  it("of adjacent parts, in either order, restores the whole range with a newer version than both", async () => {
    await fc.assert(
      fc.property(cuts, fc.nat(), (keys, pick) => {
        let left = [...splitAt(keys)];
        while (left.length > 1) {
          const at = pick % (left.length - 1);
          const [a, b] = [left[at]!, left[at + 1]!];
          const [source, target] = pick % 2 === 0 ? [a, b] : [b, a];
          const merged = mergedDescriptor(source, target);
          expect(merged.id).toBe(target.id);
          expect(merged.epoch.version).toBe(Math.max(a.epoch.version, b.epoch.version) + 1);
          left = left.toSpliced(at, 2, merged);
        }
        expect(isSameRange(left[0]!, parent)).toBe(true);
      }),
    );
  });

  it("the last shard of a hash keyspace ends with its last slot", () => {
    expect(slotsOf({ start: Uint8Array.of(1, 2), end: new Uint8Array(0) }, 4096)).toEqual({
      first: 258,
      end: 4096,
    });
  });

  it("a boundary near a slot is inside the shard, if the shard can be split", () => {
    const shard = { start: slotBoundary(4), end: slotBoundary(8) };
    expect(boundaryNear(6, shard, 256)).toEqual(slotBoundary(6));
    expect(boundaryNear(4, shard, 256)).toEqual(slotBoundary(5));
    expect(boundaryNear(9, shard, 256)).toEqual(slotBoundary(7));
    expect(boundaryNear(4, { ...shard, end: slotBoundary(5) }, 256)).toBeUndefined();
  });
});
