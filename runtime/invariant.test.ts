import { expect, it, onTestFinished } from "vitest";
import { InvariantError, invariant, setViolationHandler, unreachable } from "./invariant.ts";

it("passes a true condition, and throws the message for a false one", () => {
  invariant(true, "never seen");
  expect(() => invariant(false, "terms only grow")).toThrow(new InvariantError("terms only grow"));
});

it("names the unhandled case", () => {
  expect(() => unreachable({ kind: "new" } as never)).toThrow('unhandled case: {"kind":"new"}');
});

it("R108: the handler learns of a violation that a catch hides", async () => {
  const violations: string[] = [];
  setViolationHandler(({ message }) => violations.push(message));
  onTestFinished(() => setViolationHandler(undefined));
  await Promise.resolve()
    .then(() => invariant(false, "terms only grow"))
    .catch(() => {});
  expect(violations).toEqual(["terms only grow"]);
});
