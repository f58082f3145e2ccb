import * as fc from "fast-check";
import { expect, it } from "vitest";

it("a property test without its own seed gets the same inputs in every run", async () => {
  const sample = () => fc.sample(fc.integer(), { numRuns: 20 });
  expect(await sample()).toEqual(await sample());
});
