import { describe, expect, it } from "vitest";
import { committed, draws, historyOf, operationOf, withOutcome } from "./fixture.ts";
import { appliedOps, isInDoubt, type StoreOperation, type StoreTxnOp, unconditional } from "./history.ts";
import { checkSerializable } from "./serializability.ts";

function verdictOf(...operations: readonly StoreOperation[]): "valid" | "invalid" | "undecided" {
  const verdict = checkSerializable(operations, { clockErrorMs: 0 });
  return verdict.ok ? "valid" : verdict.undecided ? "undecided" : "invalid";
}

const absent = (key: string) => ({ kind: "exists", key, exists: false }) as const;
const noKeys = { kind: "count", start: "a", end: "z", count: 0 } as const;

function applied(calledMs: number, ...ops: readonly StoreTxnOp[]): StoreOperation {
  return operationOf(calledMs, calledMs + 1, unconditional(...ops), {
    kind: "applied",
    held: true,
    results: [],
  });
}

describe("transactions (R44 to R48)", () => {
  it.each([
    ["a read of half a transaction", [committed(0, 9, "a=1,b=1"), committed(1, 2, "a?1,b?")]],
    [
      "a new value, then an old one",
      [committed(0, 9, "a=1,b=1"), committed(1, 2, "a?1"), committed(3, 4, "b?")],
    ],
    ["a stale read", [committed(0, 1, "a=1"), committed(2, 3, "a?")]],
    ["a lost update", [committed(0, 9, "a?,a=1"), committed(1, 9, "a?,a=2")]],
    ["write skew", [committed(0, 9, "a=1", absent("b")), committed(1, 9, "b=1", absent("a"))]],
    ["a phantom", [committed(0, 9, "a=1", noKeys), committed(1, 9, "b=1", noKeys)]],
    [
      "a long fork",
      [committed(0, 9, "a=1"), committed(1, 9, "b=1"), committed(2, 9, "a?1,b?"), committed(3, 9, "a?,b?1")],
    ],
    ["a causal reverse", [committed(1, 2, "a=1"), committed(3, 4, "b=1"), committed(0, 9, "a?,b?1")]],
    ["a read of a failed write", [withOutcome("notApplied", committed(0, 1, "a=1")), committed(2, 3, "a?1")]],
    [
      "half a transaction of unknown outcome",
      [withOutcome("unknown", committed(0, 1, "a=1,b=1")), committed(2, 3, "a?1"), committed(4, 5, "b?")],
    ],
    [
      "a transaction of unknown outcome that is applied twice",
      [withOutcome("unknown", committed(0, 1, "a+1")), committed(2, 3, "a?1 1 ")],
    ],
    ["a read of a later write", [committed(0, 1, "a?1"), withOutcome("unknown", committed(2, 3, "a=1"))]],
  ])("rejects %s", (_, operations) => {
    expect(verdictOf(...operations)).toBe("invalid");
  });

  it("lets a transaction of unknown outcome take effect long after its response, or never", () => {
    const doubt = withOutcome("unknown", committed(0, 1, "a=1,b=1"));
    expect(verdictOf(doubt, committed(2, 3, "a?,b?"))).toBe("valid");
    expect(verdictOf(doubt, committed(2, 3, "a?"), committed(8, 9, "a?1,b?1"))).toBe("valid");
  });

  it("requires that the revisions of a key increase (R25)", () => {
    const put = (calledMs: number, revision: number): StoreOperation => ({
      ...committed(calledMs, calledMs + 1, "a=1"),
      outcome: { kind: "applied", held: true, results: [{ kind: "put", revision }] },
    });
    expect(verdictOf(put(0, 5), put(2, 6))).toBe("valid");
    expect(verdictOf(put(0, 6), put(2, 5))).toBe("invalid");
  });

  it("names the operation that cannot be ordered, and the state that it contradicts", () => {
    const verdict = checkSerializable([committed(0, 1, "a=1,b=1"), committed(2, 3, "a?1,b?")]);
    expect(verdict).toMatchObject({
      why: expect.stringContaining("#2 c get a, get b → 1 at revision 1; absent"),
      around: expect.arrayContaining(["it leaves: a=1, b=1"]),
    });
  });
});

describe("leases", () => {
  const grant = applied(0, { kind: "put", key: "L", value: "", ttlMs: 100 });
  const attach = (calledMs: number, key: string) =>
    applied(calledMs, { kind: "put", key, value: "1", lease: "L" });
  const attached = [grant, attach(2, "a"), attach(4, "b")];

  it("lose their keys together", () => {
    expect(verdictOf(...attached, committed(200, 201, "a?,b?"))).toBe("valid");
    expect(verdictOf(...attached, committed(200, 201, "a?,b?1"))).toBe("invalid");
  });

  it("do not end early, unless they are revoked", () => {
    const gone = committed(120, 121, "a?");
    const renew = applied(50, { kind: "touch", key: "L", ttlMs: 100 });
    expect(verdictOf(...attached, renew, gone)).toBe("invalid");
    expect(verdictOf(...attached, renew, applied(60, { kind: "delete", key: "L" }), gone)).toBe("valid");
  });

  it("keep a detached key, and accept no key after their end", () => {
    expect(verdictOf(...attached, committed(6, 7, "a=2"), committed(200, 201, "a?"))).toBe("invalid");
    expect(verdictOf(...attached, committed(200, 201, "a?"), attach(202, "c"))).toBe("invalid");
  });
});

/** The reference: tries every order of the puts and gets, with every subset of those of unknown outcome. */
function hasOrder(left: readonly StoreOperation[], state: Readonly<Record<string, string>>): boolean {
  const certain = left.filter((operation) => !isInDoubt(operation));
  if (certain.length === 0) return true;
  return left.some((operation) => {
    if (certain.some(({ returned }) => returned!.ms < operation.called.ms)) return false;
    const next = { ...state };
    for (const [i, op] of operation.call.then.entries()) {
      const result = appliedOps(operation)[i]?.result;
      if (op.kind === "put") next[op.key] = op.value;
      else if (result && next[op.key] !== (result.kind === "found" ? result.value : undefined)) return false;
    }
    return hasOrder(
      left.filter((other) => other !== operation),
      next,
    );
  });
}

describe("generated histories", () => {
  it("are accepted if they come from a serial execution", () => {
    for (const all of draws(10, 100, 0)) expect(verdictOf(...historyOf(all, "=")) === "valid").toBe(true);
  });

  it("get the verdict of an exhaustive search if their reads lag", () => {
    const verdicts = new Set<string>();
    for (const all of draws(200, 6, 2)) {
      const history = historyOf(all, "=");
      verdicts.add(verdictOf(...history));
      expect(verdictOf(...history)).toBe(hasOrder(history, {}) ? "valid" : "invalid");
    }
    expect(verdicts).toEqual(new Set(["valid", "invalid"]));
  });
});
