import { describe, expect, it } from "vitest";
import type { StoredValue } from "#proto";
import { checkHistory } from "../checker/invariants/linearizable-history.ts";
import { UserHistory } from "./user-history.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const keyspace = "default";
const served = { attempts: 1 };

/** Writes and reads one key, and receives the responses that the test dictates. */
class ScriptedUser {
  readonly history = new UserHistory(() => this.nowMs++);
  nowMs = 0;

  put(value: string, script: number | "unknown" | "not_applied"): this {
    const step = { kind: "put", key: bytes("a"), value: bytes(value), contentType: "text/plain" } as const;
    const program = { guards: [], steps: [step], otherwise: [], isSeries: true } as const;
    const end = this.history.program({ keyspace, program });
    if (typeof script === "number") {
      const results = [{ kind: "put", revision: script }] as const;
      end({ ...served, kind: "ran", answer: { kind: "series", results }, replayed: false });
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
  ...{ value: bytes(value), revision, contentType: "text/plain" },
});
const check = ({ history }: ScriptedUser): void => checkHistory(history.joined(), {});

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
