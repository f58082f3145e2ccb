import { expect, it } from "vitest";
import { differenceOf, type State, sumOf } from "./states.ts";

const stateOf = (values: Readonly<Record<string, string>>, revision = 1): State =>
  new Map(Object.entries(values).map(([key, value]) => [`default ${key}`, { key, value, revision }]));

it("finds a missing, a surplus and a changed key", () => {
  const expected = stateOf({ a: "1", b: "2" });
  expect(differenceOf(expected, stateOf({ b: "2", a: "1" }))).toBeUndefined();
  expect(differenceOf(expected, stateOf({ a: "1" }))).toMatch(/^1 of 2 keys differ; default b is absent/);
  expect(differenceOf(expected, stateOf({ a: "1", b: "2", c: "3" }))).toMatch(/default c is .*, not absent/);
  expect(differenceOf(expected, stateOf({ a: "0", b: "0" }))).toMatch(/^2 of 2 keys differ/);
});

it("compares revisions only on request", () => {
  const [first, second] = [stateOf({ a: "1" }, 1), stateOf({ a: "1" }, 2)];
  expect(differenceOf(first, second)).toBeUndefined();
  expect(differenceOf(first, second, true)).toMatch(/^1 of 1 keys differ/);
});

it("sums only the accounts", () => {
  const values = { "bank/account/1": '{"balance":7}', "bank/account/2": '{"balance":-2}', other: "x" };
  expect(sumOf(stateOf(values))).toBe(5);
});
