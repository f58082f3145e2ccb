import { describe, expect, it } from "vitest";
import { emptyTxn, type StoredValue } from "#proto";
import { checkHistory } from "../checker/invariants/linearizable-history.ts";
import { checkTransactions } from "../checker/invariants/serializable-history.ts";
import { UserHistory } from "./user-history.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const keyspace = "default";
const served = { attempts: 1 };

/** Writes and reads one key, and receives the responses that the test dictates. */
class ScriptedUser {
  readonly history = new UserHistory(() => this.nowMs++);
  nowMs = 0;

  put(value: string, script: number | "unknown" | "not_applied", id?: string): this {
    const op = { kind: "put", key: bytes("a"), value: bytes(value), contentType: "text/plain" } as const;
    const txn = { ...emptyTxn, then: [op], mode: "independent" } as const;
    const end = this.history.txn({ keyspace, txn, id });
    if (typeof script === "number") {
      const results = [{ kind: "put", revision: script }] as const;
      end({ ...served, kind: "applied", succeeded: true, results, replayed: false });
    } else end({ ...served, kind: "failed", code: "timeout", detail: "", outcome: script });
    return this;
  }

  get(value: string | undefined, revision = 0): this {
    const end = this.history.read({
      keyspace,
      key: bytes("a"),
      consistency: "linearizable",
      timeoutMs: 1_000,
    });
    if (value === undefined) end({ ...served, kind: "absent" });
    else end({ ...served, kind: "found", stored: stored(value, revision) });
    return this;
  }

  /** Scans all keys in one page. */
  scan(values: readonly StoredValue[]): this {
    const range = { start: bytes(""), end: bytes("") };
    const options = {
      range,
      reverse: false,
      keysOnly: false,
      limit: 10,
      maxBytes: 1_000,
      consistency: "linearizable",
    } as const;
    const items = values.map((value) => ({ key: bytes("a"), stored: value }));
    const end = this.history.scan({ keyspace, ...options, timeoutMs: 1_000 });
    end({ kind: "scanned", items, clockMicros: 0, shards: [], nodes: [] });
    return this;
  }
}

const stored = (value: string, revision: number): StoredValue => ({
  value: bytes(value),
  revision,
  contentType: "text/plain",
});
const check = ({ history }: ScriptedUser): void => checkHistory(history.byKey(), {});

describe("the history of users' requests", () => {
  it.each([
    { name: "a write is read", script: () => new ScriptedUser().put("x", 1).get("x", 1) },
    {
      name: "the same value is written twice",
      script: () => new ScriptedUser().put("x", 1).put("x", 2).get("x", 2),
    },
    {
      name: "a write of unknown outcome is visible",
      script: () => new ScriptedUser().put("x", "unknown").get("x", 5),
    },
    {
      name: "a write of unknown outcome is not visible",
      script: () => new ScriptedUser().put("x", "unknown").get(undefined),
    },
    { name: "a scan returns a write", script: () => new ScriptedUser().put("x", 1).scan([stored("x", 1)]) },
  ])("must pass: $name", ({ script }) => expect(() => check(script())).not.toThrow());

  it.each([
    { name: "an acknowledged write is lost", script: () => new ScriptedUser().put("x", 1).get(undefined) },
    { name: "an older value is read", script: () => new ScriptedUser().put("x", 1).put("y", 2).get("x", 1) },
    {
      name: "the older of two equal values is read",
      script: () => new ScriptedUser().put("x", 1).put("x", 2).get("x", 1),
    },
    {
      name: "a value that was never written is read",
      script: () => new ScriptedUser().put("x", 1).get("z", 2),
    },
    {
      name: "a write reported as not applied is visible (R24)",
      script: () => new ScriptedUser().put("x", "not_applied").get("x", 1),
    },
    {
      name: "a visible write disappears",
      script: () => new ScriptedUser().put("x", "unknown").get("x", 1).get(undefined),
    },
    { name: "a scan omits a write", script: () => new ScriptedUser().put("x", 1).scan([]) },
  ])("must fail: $name", ({ script }) => expect(() => check(script())).toThrow("lineariz"));
});

describe("the history of users' transactions", () => {
  /** A transaction writes `a` and, in another keyspace, `b`. `observe` runs while it is in flight. */
  function during(observe: (history: UserHistory) => void): () => void {
    let nowMs = 0;
    const history = new UserHistory(() => nowMs++);
    const put = { kind: "put", value: bytes("x"), contentType: "text/plain" } as const;
    const ops = [
      { ...put, key: bytes("a") },
      { ...put, key: bytes("b"), keyspace: "other" },
    ];
    const end = history.txn({ keyspace, txn: { ...emptyTxn, then: ops } });
    observe(history);
    const results = ops.map(() => ({ kind: "put", revision: 1 }) as const);
    end({ ...served, kind: "applied", succeeded: true, results, replayed: false });
    checkHistory(history.byKey(), {});
    return () => history.byTransaction().forEach(checkTransactions);
  }

  function read(history: UserHistory, key: "a" | "b", isFound: boolean, snapshot?: string): void {
    const at = { keyspace: key === "a" ? keyspace : "other", key: bytes(key), ...(snapshot && { snapshot }) };
    const end = history.read({ ...at, consistency: "linearizable", timeoutMs: 1_000 });
    end(isFound ? { ...served, kind: "found", stored: stored("x", 1) } : { ...served, kind: "absent" });
  }

  it("may show the old value of one key and then the new value of the other", () => {
    const check = during((history) => {
      read(history, "a", false);
      read(history, "b", true);
    });
    expect(check).not.toThrow();
  });

  it("must not show the new value first, although each key alone is linearizable (R45)", () => {
    const check = during((history) => {
      read(history, "a", true);
      read(history, "b", false);
    });
    expect(check).toThrow("strictly serializable history: no serial order");
  });

  it("must not show half of a transaction in a snapshot (R54)", () => {
    const check = during((history) => {
      history.openSnapshot()("s");
      read(history, "a", false, "s");
      read(history, "b", true, "s");
    });
    expect(check).toThrow("strictly serializable history: no serial order");
  });
});

it("a different request may take the idempotency key of one that was not applied", () => {
  const user = new ScriptedUser().put("x", "not_applied", "id").put("y", 5, "id").get("y", 5);
  expect(() => check(user)).not.toThrow();
});
