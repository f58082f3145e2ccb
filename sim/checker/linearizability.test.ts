import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { isLinearizableByBruteForce } from "./brute-force.ts";
import type { Call, CallResponse, HistoryCondition, Operation } from "./history.ts";
import { checkRegister } from "./linearizability.ts";

let id = 0;
/** `span` is in ms. If it has no end, the call never returned. */
function op(call: Call, response: CallResponse | undefined, span: readonly [number, number?]): Operation {
  const [from, to] = span;
  return {
    id: id++,
    client: "c",
    key: "k",
    call,
    called: { ms: from, order: 0 },
    ...(to === undefined ? {} : { returned: { ms: to, order: 1 } }),
    ...(response === undefined ? {} : { response }),
  };
}
const put = (value: string, revision: number, from: number, to: number) =>
  op({ kind: "put", value }, { kind: "put", revision }, [from, to]);
const putUnknown = (value: string, from: number) => op({ kind: "put", value }, { kind: "unknown" }, [from]);
const found = (value: string, revision: number, from: number, to: number) =>
  op({ kind: "get" }, { kind: "found", revision, value }, [from, to]);
const gone = (from: number, to: number) => op({ kind: "get" }, { kind: "absent" }, [from, to]);
const clear = (from: number, to: number) => op({ kind: "delete" }, { kind: "cleared" }, [from, to]);
const staleFound = (value: string, revision: number, stalenessMs: number, from: number, to: number) =>
  op({ kind: "staleGet" }, { kind: "found", revision, value, stalenessMs }, [from, to]);

describe("histories that must pass", () => {
  it.each<{ name: string; history: Operation[] }>([
    { name: "nothing", history: [] },
    { name: "a read of the initial state", history: [gone(0, 1)] },
    { name: "a put and its read", history: [put("a", 5, 0, 1), found("a", 5, 2, 3)] },
    {
      name: "a read concurrent with a put sees either value",
      history: [put("a", 5, 0, 9), gone(1, 2), found("a", 5, 3, 4)],
    },
    {
      name: "a put of unknown outcome shows up late",
      history: [putUnknown("a", 0), gone(5, 6), found("a", 3, 7, 8)],
    },
    {
      name: "a deletion of unknown outcome explains absence",
      history: [put("a", 5, 0, 1), op({ kind: "delete" }, { kind: "unknown" }, [2]), gone(9, 10)],
    },
    {
      name: "a failed condition reveals the revision of a put of unknown outcome",
      history: [
        putUnknown("a", 0),
        op(
          { kind: "put", value: "b", condition: { noneMatch: "any" } },
          { kind: "conditionFailed", revision: 7 },
          [1, 2],
        ),
        found("a", 7, 3, 4),
      ],
    },
    {
      name: "a stale read as old as it reports",
      history: [put("a", 5, 0, 1), put("b", 6, 10, 11), staleFound("a", 5, 20, 25, 26)],
    },
    {
      name: "deleting the value of one put of unknown outcome, then that of another",
      history: [
        putUnknown("a", 0),
        putUnknown("b", 0),
        op({ kind: "delete" }, { kind: "deleted", deleted: true, revision: 3 }, [1, 2]),
        op({ kind: "delete" }, { kind: "deleted", deleted: true, revision: 5 }, [3, 4]),
      ],
    },
    {
      name: "a range is deleted while a key of it is absent, and written",
      history: [clear(0, 9), gone(1, 2), put("a", 5, 3, 4), found("a", 5, 5, 6), gone(7, 8)],
    },
    {
      name: "a range is deleted before a key of it is written",
      history: [clear(0, 9), put("a", 5, 3, 4), found("a", 5, 10, 11)],
    },
  ])("$name", ({ history }) => expect(checkRegister(history)).toEqual({ ok: true }));
});

describe("canaries: histories that must fail", () => {
  it.each<{ name: string; history: Operation[] }>([
    { name: "a lost write", history: [put("a", 5, 0, 1), gone(2, 3)] },
    { name: "a read from the past", history: [put("a", 5, 0, 1), put("b", 6, 2, 3), found("a", 5, 4, 5)] },
    {
      name: "reads that go back in time",
      history: [put("a", 5, 0, 1), put("b", 6, 2, 9), found("b", 6, 3, 4), found("a", 5, 5, 6)],
    },
    {
      name: "a value that was never written",
      history: [found("a", 5, 0, 1)],
    },
    {
      name: "a write applied twice",
      history: [putUnknown("a", 0), found("a", 5, 1, 2), put("b", 6, 3, 4), found("a", 7, 5, 6)],
    },
    {
      name: "a visible write that was reported as not applied (R24)",
      history: [op({ kind: "put", value: "a" }, { kind: "notApplied" }, [0, 1]), found("a", 5, 2, 3)],
    },
    {
      name: "412 caused by the request's own write (R22)",
      history: [
        op(
          { kind: "put", value: "a", condition: { noneMatch: "any" } },
          { kind: "conditionFailed", revision: 5 },
          [0, 1],
        ),
        found("a", 5, 2, 3),
      ],
    },
    {
      name: "two winners of one condition",
      history: [
        put("a", 5, 0, 1),
        op({ kind: "put", value: "b", condition: { match: [5] } }, { kind: "put", revision: 6 }, [2, 3]),
        op({ kind: "put", value: "c", condition: { match: [5] } }, { kind: "put", revision: 7 }, [2, 3]),
      ],
    },
    {
      name: "revisions assigned in the wrong order",
      history: [put("a", 6, 0, 1), put("b", 5, 2, 3)],
    },
    {
      name: "a stale read older than it reports",
      history: [put("a", 5, 0, 1), put("b", 6, 10, 11), staleFound("a", 5, 5, 25, 26)],
    },
    {
      name: "a stale read older than its minimum revision",
      history: [
        put("a", 5, 0, 1),
        put("b", 6, 10, 11),
        op(
          { kind: "staleGet", minRevision: 7 },
          { kind: "found", revision: 5, value: "a", stalenessMs: 20 },
          [25, 26],
        ),
      ],
    },
    {
      name: "a failed condition that would have held",
      history: [
        put("a", 5, 0, 1),
        op(
          { kind: "put", value: "b", condition: { match: [5] } },
          { kind: "conditionFailed", revision: 5 },
          [2, 3],
        ),
      ],
    },
    {
      name: "a key outlives the deletion of its range",
      history: [put("a", 5, 0, 1), clear(2, 3), found("a", 5, 4, 5)],
    },
    {
      name: "a deletion that found a key that was never written",
      history: [op({ kind: "delete" }, { kind: "deleted", deleted: true, revision: 3 }, [0, 1])],
    },
  ])("$name", ({ history }) => {
    const verdict = checkRegister(history);
    expect(verdict).toMatchObject({ ok: false, undecided: false });
  });
});

/** The clocks in these tests are off by at most 1 ms. */
const clocks = { zeroMs: 1_000_000, offMsMax: 1 };
const at = (ms: number): number => clocks.zeroMs + ms;
const putFor = (value: string, ttlMs: number, revision: number, from: number, to: number) =>
  op({ kind: "put", value, ttlMs }, { kind: "put", revision }, [from, to]);
const foundUntil = (value: string, revision: number, expiresMs: number, from: number, to: number) =>
  op({ kind: "get" }, { kind: "found", revision, value, expiresMs }, [from, to]);
const add = (by: number, value: number, revision: number, from: number, to: number) =>
  op({ kind: "increment", by }, { kind: "counted", value, revision }, [from, to]);
const touch = (ttlMs: number, revision: number, expiresMs: number, from: number, to: number) =>
  op({ kind: "touch", ttlMs }, { kind: "touched", revision, expiresMs }, [from, to]);
const on = (key: string, operation: Operation): Operation => ({ ...operation, key });
const both = (response: CallResponse | undefined, span: readonly [number, number?]) =>
  op(
    {
      kind: "transaction",
      parts: [
        { key: "{t}a", call: { kind: "put", value: "a" } },
        { key: "{t}b", call: { kind: "put", value: "b" } },
      ],
    },
    response,
    span,
  );
const bothPut: CallResponse = {
  kind: "applied",
  held: true,
  responses: [
    { kind: "put", revision: 5 },
    { kind: "put", revision: 6 },
  ],
};

describe("TTLs, counters and transactions", () => {
  it.each<{ name: string; history: Operation[] }>([
    { name: "gone after its TTL", history: [putFor("a", 10, 5, 0, 1), gone(12, 13)] },
    {
      name: "still there after its TTL",
      history: [putFor("a", 10, 5, 0, 1), foundUntil("a", 5, at(11), 50, 51)],
    },
    {
      name: "a counter restarts after it expires",
      history: [
        op(
          { kind: "increment", by: 1, ttlMs: 10 },
          { kind: "counted", value: 1, revision: 5, expiresMs: at(10) },
          [0, 1],
        ),
        add(1, 1, 6, 20, 21),
      ],
    },
    {
      name: "the condition of a touch fails after the key has expired",
      history: [
        putFor("a", 10, 5, 0, 1),
        op(
          { kind: "touch", ttlMs: 9, condition: { match: [5] } },
          { kind: "conditionFailed", revision: 0 },
          [20, 21],
        ),
      ],
    },
    {
      name: "a touch of unknown outcome explains a different expiry time",
      history: [
        putFor("a", 10, 5, 0, 1),
        foundUntil("a", 5, at(10), 2, 3),
        op({ kind: "touch", ttlMs: 100 }, { kind: "unknown" }, [4]),
        foundUntil("a", 5, at(105), 8, 9),
      ],
    },
    {
      name: "an increment of unknown outcome is included in the next result",
      history: [
        add(1, 1, 5, 0, 1),
        op({ kind: "increment", by: 1 }, { kind: "unknown" }, [2]),
        add(1, 3, 9, 5, 6),
      ],
    },
    {
      name: "a transaction of unknown outcome, seen in part",
      history: [
        both({ kind: "unknown" }, [0]),
        on("{t}b", found("b", 6, 5, 6)),
        on("{t}a", found("a", 5, 7, 8)),
      ],
    },
    {
      name: "a transaction that aborted on a missing key",
      history: [
        op(
          {
            kind: "transaction",
            parts: [
              { key: "{t}a", call: { kind: "put", value: "a" } },
              { key: "{t}b", call: { kind: "touch", ttlMs: 5 } },
            ],
          },
          { kind: "stopped", part: 1, cause: { kind: "absent" } },
          [0, 1],
        ),
        on("{t}a", gone(2, 3)),
      ],
    },
  ])("must pass: $name", ({ history }) => expect(checkRegister(history, { clocks })).toEqual({ ok: true }));

  it.each<{ name: string; history: Operation[] }>([
    { name: "gone before its TTL", history: [putFor("a", 10, 5, 0, 1), gone(5, 6)] },
    {
      name: "a newer value expires with an older value's TTL (R26)",
      history: [putFor("a", 10, 5, 0, 1), put("b", 6, 2, 3), gone(20, 21)],
    },
    {
      name: "a touched value expires at its old expiry time",
      history: [putFor("a", 10, 5, 0, 1), touch(100, 5, at(102), 2, 3), gone(20, 21)],
    },
    {
      name: "one write with two expiry times",
      history: [putFor("a", 10, 5, 0, 5), foundUntil("a", 5, at(11), 6, 7), foundUntil("a", 5, at(12), 8, 9)],
    },
    {
      name: "a TTL that starts at the wrong time (R25)",
      history: [putFor("a", 10, 5, 0, 1), foundUntil("a", 5, at(30), 6, 7)],
    },
    { name: "a TTL that was never set", history: [put("a", 5, 0, 1), foundUntil("a", 5, at(11), 6, 7)] },
    { name: "an increment applied twice", history: [add(1, 1, 5, 0, 1), add(1, 3, 7, 2, 3)] },
    { name: "an increment lost", history: [add(1, 1, 5, 0, 1), add(1, 1, 7, 2, 3)] },
    {
      name: "a transaction half applied",
      history: [both(bothPut, [0, 1]), on("{t}a", found("a", 5, 2, 3)), on("{t}b", gone(4, 5))],
    },
    {
      name: "a transaction of unknown outcome, half applied",
      history: [both({ kind: "unknown" }, [0]), on("{t}a", found("a", 5, 2, 3)), on("{t}b", gone(4, 5))],
    },
    {
      name: "a condition that held where it could not",
      history: [
        on("{t}a", put("x", 3, 0, 1)),
        op(
          {
            kind: "transaction",
            condition: { key: "{t}a", revision: 0 },
            parts: [{ key: "{t}b", call: { kind: "put", value: "y" } }],
          },
          { kind: "applied", held: true, responses: [{ kind: "put", revision: 5 }] },
          [2, 3],
        ),
      ],
    },
    {
      name: "a stale read older than the requested maximum",
      history: [op({ kind: "staleGet", maxStalenessMs: 10 }, { kind: "absent", stalenessMs: 11 }, [20, 21])],
    },
  ])("canary: $name", ({ history }) => {
    expect(checkRegister(history, { clocks })).toMatchObject({ ok: false, undecided: false });
  });
});

const condition = fc.option(
  fc.oneof(
    fc.constant({ noneMatch: "any" as const }),
    fc.constant({ match: "any" as const }),
    fc.integer({ min: 1, max: 4 }).map((r) => ({ match: [r] })),
  ),
  { nil: undefined },
);
const revision = fc.integer({ min: 1, max: 4 });
const values = ["a", "b", "c"] as const;
const when = (c: HistoryCondition | undefined) => (c === undefined ? {} : { condition: c });

/** An operation with any response that its kind allows. Put values are made unique afterwards. */
const anyOperation = fc
  .tuple(
    fc.oneof(
      fc.tuple(
        condition.map((c): Call => ({ kind: "put", value: "", ...when(c) })),
        fc.oneof(
          revision.map((r): CallResponse => ({ kind: "put", revision: r })),
          fc.constant<CallResponse>({ kind: "unknown" }),
          fc.constant<CallResponse>({ kind: "unknown" }),
          fc.integer({ min: 0, max: 4 }).map((r): CallResponse => ({ kind: "conditionFailed", revision: r })),
        ),
      ),
      fc.tuple(
        condition.map((c): Call => ({ kind: "delete", ...when(c) })),
        fc.oneof(
          fc
            .tuple(revision, fc.boolean())
            .map(([r, deleted]): CallResponse => ({ kind: "deleted", revision: r, deleted })),
          fc.constant<CallResponse>({ kind: "unknown" }),
          fc.constant<CallResponse>({ kind: "cleared" }),
        ),
      ),
      fc.tuple(
        fc.constant<Call>({ kind: "get" }),
        fc.oneof(
          fc
            .tuple(revision, fc.constantFrom(...values))
            .map(([r, value]): CallResponse => ({ kind: "found", revision: r, value })),
          fc.constant<CallResponse>({ kind: "absent" }),
        ),
      ),
    ),
    fc.integer({ min: 0, max: 6 }),
    fc.integer({ min: 1, max: 8 }),
  )
  .map(([[call, response], from, length]) => ({ call, response, from, length }));

const anyHistory = fc.array(anyOperation, { maxLength: 6 }).map((parts) => {
  let puts = 0;
  return parts.map(({ call, response, from, length }, i): Operation => {
    const value = values[puts] ?? `v${puts}`;
    if (call.kind === "put") puts += 1;
    // An unconditional call cannot fail a condition, so the generator skips that case.
    const isConditional = call.kind !== "get" && "condition" in call;
    const bare =
      (response.kind === "conditionFailed" && !isConditional) ||
      (response.kind === "cleared" && isConditional);
    return {
      id: i,
      client: "c",
      key: "k",
      call: call.kind === "put" ? { ...call, value } : call,
      called: { ms: from, order: i * 2 },
      returned: { ms: from + length, order: i * 2 + 1 },
      response: bare ? { kind: "unknown" } : response,
    };
  });
});

describe("compared with the brute-force checker", () => {
  async function compare(numRuns: number): Promise<void> {
    const seen = { yes: 0, no: 0 };
    await fc.assert(
      fc.property(anyHistory, (history) => {
        const expected = isLinearizableByBruteForce(history);
        seen[expected ? "yes" : "no"] += 1;
        const verdict = checkRegister(history);
        expect(verdict.ok, JSON.stringify(verdict)).toBe(expected);
      }),
      { numRuns, seed: 7 },
    );
    expect(seen.yes).toBeGreaterThan(numRuns / 40);
    expect(seen.no).toBeGreaterThan(numRuns / 40);
  }

  it("agrees on 1,000 tiny histories", () => compare(1_000));
  it("agrees on 20,000 tiny histories", { tags: ["slow"] }, () => compare(20_000));
});

describe("size", { tags: ["slow"] }, () => {
  it("decides thousands of operations on one key, a tenth of them of unknown outcome", () => {
    const history: Operation[] = [];
    for (let i = 0; i < 6000; i++) {
      const at = i * 2;
      if (i % 10 === 0) history.push(putUnknown(`u${i}`, at));
      else if (i % 2 === 0) history.push(put(`v${i}`, i + 1, at, at + 5));
      else history.push(found(`v${i - 1}`, i, at + 5.5, at + 5.6));
    }
    const sane = history.filter((o, i) => o.call.kind !== "get" || history[i - 1]?.response?.kind === "put");
    // Each read overlaps the next put, which returns later.
    expect(checkRegister(sane, { maxStates: 100_000 })).toMatchObject({ ok: true });
  });

  // Any subset of the increments of unknown outcome may have happened before the deletion.
  it("decides a counter that is deleted after many increments of unknown outcome", () => {
    const history = [
      ...[1, 2, 4, 8, 16, 32, 64, 128].map((by) => op({ kind: "increment", by }, { kind: "unknown" }, [0])),
      add(1, 1, 1, 1, 2),
      op({ kind: "delete" }, { kind: "deleted", deleted: true, revision: 2 }, [3, 4]),
      ...Array.from({ length: 20 }, (_, i) => add(1, i + 1, i + 3, 10 + 2 * i, 11 + 2 * i)),
    ];
    const endingIn = (value: number) => checkRegister([...history, add(1, value, 99, 100, 101)]);
    expect(endingIn(21 + 255)).toMatchObject({ ok: true });
    expect(endingIn(21 + 256)).toMatchObject({ ok: false, undecided: false });
  });
});
