import { describe, expect, it } from "vitest";
import { type Acquisition, checkLockDelays } from "./lock-delay.ts";
import { type Append, checkRecoveredAppends } from "./recovered-appends.ts";
import { checkVerdict, type Secret } from "./stored-tokens.ts";
import { checkWatchedKeys, type WatchedExec } from "./watched-keys.ts";

describe("R57: transactions after a recovery", () => {
  const never = Number.POSITIVE_INFINITY;
  const check = (more: Partial<Append>, a: string[], b: string[], lossMs: number) => () =>
    checkRecoveredAppends(
      [{ word: "t", keys: ["a", "b"], isAfterRecovery: false, ...more }],
      new Map(Object.entries({ a, b })),
      (key) => (key === "b" ? lossMs : never),
      () => {},
    );
  const acknowledged = { response: { isApplied: true, atMs: 10 } };

  it("one may be applied in part only if it had no response before an entry was lost", () => {
    expect(check({}, ["t"], [], 5)).not.toThrow();
    expect(check(acknowledged, ["t"], [], 5)).not.toThrow();
    expect(check({}, ["t"], [], never)).toThrow(/in part/);
    expect(check(acknowledged, ["t"], [], 20)).toThrow(/in part/);
    expect(check({ isAfterRecovery: true }, ["t"], [], 5)).toThrow(/in part/);
  });

  it("none is applied twice, or contradicts its response", () => {
    expect(check({}, ["t", "t"], [], 5)).toThrow(/twice/);
    expect(check(acknowledged, [], [], 20)).toThrow(/acknowledged/);
    expect(check({ response: { isApplied: false, atMs: 10 } }, ["t"], ["t"], 20)).toThrow(/rejected/);
  });
});

it("R62: a lock delay binds unless the holder released the key, and less the error of the clocks", () => {
  const at = (id: string, ms: number): Acquisition => ({
    key: "k",
    holder: { id, lockDelayMs: 500, endsFromMs: ms + 100 },
    calledMs: ms - 1,
    returnedMs: ms,
  });
  expect(() => checkLockDelays([at("a", 0), at("b", 590)], 0)).toThrow(/lock delay/);
  expect(() => checkLockDelays([at("a", 0), at("b", 590)], 10)).not.toThrow();
  expect(() => checkLockDelays([{ ...at("a", 0), releasedMs: 50 }, at("b", 60)], 0)).not.toThrow();
  expect(() => checkLockDelays([{ ...at("a", 0), releasedMs: 50 }, at("b", 40)], 0)).toThrow(/lock delay/);
});

it("R83: a process that has just resumed may be late with an expiry, but not with a revocation", () => {
  const accepts = (byMs: number, nowMs: number) => () => {
    const sets = { accepted: new Set<Secret>(), dropped: new Set<Secret>() };
    const holder = { name: "n1", isStateless: false, startedMs: 0, timersDueMs: 500, ...sets };
    const ends = [{ atMs: 100, unconfirmed: [], byMs }];
    checkVerdict(holder, { token: "t", digest: new Uint8Array(), endsFromMs: 0, ends }, "accepted", nowMs);
  };
  expect(accepts(300, 499)).not.toThrow();
  expect(accepts(300, 500)).toThrow(/had ended/);
  expect(accepts(100, 499)).toThrow(/had ended/);
});

describe("R74: watched keys", () => {
  const exec: WatchedExec = {
    name: "x",
    watched: ["a"],
    written: ["b"],
    watchedMs: 10,
    calledMs: 20,
    outcome: "committed",
  };
  const write = (fromMs: number, toMs: number) => [{ key: "a", what: "a write", fromMs, toMs }];

  it("only a modification that lies between WATCH and EXEC forbids the commit", () => {
    expect(() => checkWatchedKeys([exec], write(11, 19), ["x"])).toThrow(/after a write/);
    expect(() => checkWatchedKeys([{ ...exec, outcome: "unknown" }], write(11, 19), ["x"])).toThrow(
      /after a write/,
    );
    expect(() => checkWatchedKeys([exec], [...write(9, 19), ...write(11, 21)], ["x"])).not.toThrow();
  });

  it("two transactions that write each other's keys cannot both commit", () => {
    const rival = { ...exec, name: "y", watched: ["b"], written: ["a"] };
    expect(() => checkWatchedKeys([exec, rival], [], ["x", "y"])).toThrow(/each wrote/);
  });

  it("the effect matches the reply", () => {
    expect(() => checkWatchedKeys([exec], [], [])).toThrow(/0 times/);
    expect(() => checkWatchedKeys([{ ...exec, outcome: "aborted" }], [], ["x"])).toThrow(/1 times/);
  });
});
