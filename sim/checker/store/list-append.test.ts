import { expect, it } from "vitest";
import { committed, draws, historyOf, withOutcome } from "./fixture.ts";
import { checkListAppends } from "./list-append.ts";
import { checkSerializable } from "./serializability.ts";

it.each([
  [
    "a write cycle (G0)",
    [committed(0, 9, "a+1,b+1"), committed(1, 9, "a+2,b+2"), committed(2, 9, "a?1 2 ,b?2 1 ")],
    "appended 1 to a before the 2 of #1",
  ],
  [
    "an aborted read (G1a)",
    [withOutcome("notApplied", committed(0, 1, "a+1")), committed(2, 3, "a?1 ")],
    "G1a",
  ],
  [
    "an intermediate read (G1b)",
    [committed(0, 9, "a+1,a+2"), committed(1, 9, "a?1 ")],
    "#1 read a without the 2 of #0",
  ],
  [
    "circular information flow (G1c)",
    [committed(0, 9, "a+1,b?2 "), committed(1, 9, "b+2,a?1 ")],
    "#0 appended 1 to a, which was read by #1",
  ],
  [
    "read skew (G-single)",
    [committed(0, 9, "a+1,b+1"), committed(1, 9, "a?1 ,b?")],
    "#1 read b without the 1 of #0",
  ],
  [
    "write skew (G2)",
    [committed(0, 9, "a?,b+1"), committed(1, 9, "b?,a+2")],
    "#0 read a without the 2 of #1",
  ],
  ["a lost append", [committed(0, 1, "a+1"), committed(2, 3, "a?")], "#0 returned before the call of #2"],
  [
    "a causal reverse",
    [committed(1, 2, "a+1"), committed(3, 4, "b+2"), committed(0, 9, "a?,b?2 ")],
    "#1 returned before the call of #3",
  ],
  [
    "half a transaction of unknown outcome",
    [withOutcome("unknown", committed(0, 1, "a+1,b+1")), committed(2, 3, "a?1 "), committed(4, 5, "b?")],
    "#4 read b without the 1 of #0",
  ],
  ["a duplicate", [committed(0, 1, "a+1"), committed(2, 3, "a?1 1 ")], "1 was appended to a twice"],
  ["an element from nowhere", [committed(0, 1, "a?7 ")], "7 was never appended to a"],
  [
    "two orders",
    [committed(0, 9, "a+1"), committed(1, 9, "a+2"), committed(2, 9, "a?1 "), committed(3, 9, "a?2 ")],
    "disagree on its order",
  ],
  ["a read that misses its own append", [committed(0, 1, "a+1,a?")], "contradicts its own transaction"],
])("explains %s", (_, operations, why) => {
  expect(checkListAppends(operations)).toMatchObject({ ok: false, why: expect.stringContaining(why) });
});

it("accepts long serial histories with unknown outcomes", () => {
  for (const all of draws(5, 600, 0)) expect(checkListAppends(historyOf(all, "+")).ok).toBe(true);
});

it("agrees with the search for a serial order if reads lag", () => {
  const verdicts = new Set<boolean>();
  for (const all of draws(200, 7, 2)) {
    const history = historyOf(all, "+");
    const { ok } = checkListAppends(history);
    verdicts.add(ok);
    expect(ok).toBe(checkSerializable(history).ok);
  }
  expect(verdicts.size).toBe(2);
});
