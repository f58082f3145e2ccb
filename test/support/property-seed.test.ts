import fc from "fast-check";
import { expect, it } from "vitest";

it("a property test without its own seed gets the same inputs in every run", () => {
  expect(fc.sample(fc.integer(), 20)).toEqual(fc.sample(fc.integer(), 20));
});
