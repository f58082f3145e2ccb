import { expect, it } from "vitest";
import { InvariantError, invariant, unreachable } from "./invariant.ts";

it("passes a true condition, and throws the message for a false one", () => {
  invariant(true, "never seen");
  expect(() => invariant(false, "terms only grow")).toThrow(new InvariantError("terms only grow"));
});

it("names the unhandled case", () => {
  expect(() => unreachable({ kind: "new" } as never)).toThrow('unhandled case: {"kind":"new"}');
});
