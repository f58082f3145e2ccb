import * as fc from "fast-check";
import { expect, it } from "vitest";
import { Layout } from "./layout.ts";
import { lowest } from "./rank.ts";

const ids = [1, 2, 3, 4, 5, 6, 7, 8];
const node = fc.record({
  weight: fc.constantFrom(1, 1, 2),
  labels: fc.record({ zone: fc.constantFrom("a", "b", "c"), host: fc.constantFrom(..."uvwxyz") }),
  acceptsReplicas: fc.constantFrom(true, true, true, false),
  freeBytes: fc.constantFrom(900, 900, 140, 60),
  tier: fc.constantFrom("warm", "warm", "cold"),
});
const shard = fc.record({
  on: fc.shuffledSubarray(ids, { minLength: 3, maxLength: 3 }),
  bytes: fc.nat(50),
  receiver: fc.option(fc.constantFrom(...ids), { nil: undefined }),
});

it("the shortcuts in the choice of a target agree with a ranking of every node", async () => {
  const nodes = fc.array(node, { minLength: ids.length, maxLength: ids.length });
  const property = fc.property(nodes, fc.array(shard, { minLength: 4 }), (nodeSpecs, shardSpecs) => {
    const layout = new Layout(
      nodeSpecs.map((spec, at) => ({
        ...spec,
        id: at + 1,
        disk: { id: at, nodes: 1, freeBytes: spec.freeBytes, totalBytes: 1_000 },
      })),
      shardSpecs.map((spec, id) => ({ ...spec, id, movable: true })),
    );
    for (const one of layout.shards.values()) {
      for (const from of one.on) {
        const allowed = ids.filter((to) => layout.allowsMove(one, from, to));
        expect(allowed.filter((to) => !layout.reachOf(from).has(to))).toEqual([]);
        const best = lowest(
          ids.filter((to) => layout.fits(one, to, from)),
          (to) => [
            ...layout.rankOf(one, to, layout.conflictsAfter(one.id, from, to)),
            Number(to !== one.receiver),
            layout.load(to) + (layout.replicasNear(one.id, to, from) > 0 ? 0.5 : 1) * layout.share(one, to),
          ],
        );
        expect(layout.bestFor(one, from)).toBe(best);
        if (best !== undefined) layout.move({ shard: one.id, from, to: best });
      }
    }
  });
  await fc.assert(property, { numRuns: 50 });
});
