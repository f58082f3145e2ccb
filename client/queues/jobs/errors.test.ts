import { expect, it } from "vitest";
import { describeError, formatError, parseError } from "./errors.ts";

it("the stack has the frames of each cause, however long the messages are", () => {
  const cause = Object.assign(new Error("inner"), { stack: "Error: inner\n    at connect" });
  const message = "m".repeat(5_000);
  const described = describeError({
    message,
    cause,
    stack: `${message}\n    at send`,
    toString: () => message,
  });
  expect(described).toEqual({
    error: "m".repeat(1_000),
    stack: `${"m".repeat(200)}\n    at send\ncaused by Error: inner\n    at connect`,
  });
  expect(parseError(formatError(described))).toEqual(described);
});

it("cycles end, and a value that cannot be read is named by its type", () => {
  const cyclic: Record<string, unknown> = { code: 1 };
  cyclic["cause"] = cyclic;
  expect(describeError(cyclic).error).toBe('{"code":1,"cause":"(repeated)"}');
  expect(describeError({ toString: () => JSON.parse("") }).error).toBe("an object");
  expect([undefined, null, Symbol("s")].map((thrown) => describeError(thrown).error)).toEqual([
    "undefined",
    "null",
    "Symbol(s)",
  ]);
});
