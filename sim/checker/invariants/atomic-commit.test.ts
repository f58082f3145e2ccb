import { expect, it } from "vitest";
import { AtomicCommit } from "./atomic-commit.ts";

const part = { keyspace: 1, key: Uint8Array.of(7) };

function prepared(): AtomicCommit {
  const check = new AtomicCommit();
  check.prepared("t", part);
  return check;
}

it("accepts a commit with a replayed decision and a repeated finish", () => {
  const check = prepared();
  check.committed("t", "then", [part]);
  check.finished("t", part, "then", "leader");
  check.committed("t", "then", [part]);
  check.finished("t", part, "abort", "router");
  expect(check.counts).toEqual({ "parts committed by their leader": 1 });
});

it("detects a commit after a part was aborted (R47)", () => {
  const check = prepared();
  check.finished("t", part, "abort", "leader");
  expect(() => check.committed("t", "then", [part])).toThrow("is not locked at the commit");
});

it("detects a finish that contradicts the decision (R48, R50)", () => {
  const check = prepared();
  check.committed("t", "else", [part]);
  expect(() => check.finished("t", part, "abort", "router")).toThrow("but the decision is else");
  expect(() => prepared().finished("t", part, "then", "router")).toThrow("but the decision is abort");
});

it("detects a part that is prepared again (R49)", () => {
  const check = prepared();
  check.finished("t", part, "abort", "router");
  expect(() => check.prepared("t", part)).toThrow("prepared again");
});
