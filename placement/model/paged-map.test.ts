import * as fc from "fast-check";
import { expect, it } from "vitest";
import { PagedMap } from "./paged-map.ts";

it("a paged map and its copies behave like independent maps", async () => {
  const step = fc.tuple(
    fc.constantFrom("set", "delete", "copy"),
    fc.constantFrom(1, 2, 63, 64, 999),
    fc.nat(),
  );
  const property = fc.property(fc.array(step, { maxLength: 30, size: "max" }), (steps) => {
    const pairs = [{ paged: new PagedMap<number>(), plain: new Map<number, number>() }];
    for (const [action, id, value] of steps) {
      const { paged, plain } = pairs[value % pairs.length]!;
      expect([paged.has(id), paged.get(id), paged.size]).toEqual([plain.has(id), plain.get(id), plain.size]);
      if (action === "copy") pairs.push({ paged: paged.copy(), plain: new Map(plain) });
      else for (const map of [paged, plain]) map[action](id, value);
    }
    for (const { paged, plain } of pairs) {
      expect(new Map(paged)).toEqual(plain);
      expect(paged.sorted()).toEqual([...plain].sort(([a], [b]) => a - b).map(([, value]) => value));
    }
  });
  await fc.assert(property, { numRuns: 30 });
});
