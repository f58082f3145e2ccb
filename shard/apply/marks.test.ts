import { describe, expect, it } from "vitest";
import {
  decodeTxnResponse,
  encodeCommand,
  encodeExpire,
  encodeTxn,
  encodeWatermark,
  type KvCommand,
  markKeepMs,
  type Txn,
  type TxnOp,
  type TxnResponse,
} from "#proto";
import { ttlIndexRange } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { readExpiryRow } from "../store/ttl-index.ts";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";

const key = Buffer.from("k");
const put = { kind: "put", key, value: Buffer.from("v"), contentType: "text/plain" } as const;
const putWithTtl = { ...put, ttlMs: 5_000 };
const remove = { kind: "delete", key } as const;
const touch = { kind: "touch", key, ttlMs: 5_000 } as const;
const persist = { kind: "expire", key, lifetime: { kind: "endless" }, ifEnding: true } as const;

/** One replica, with a wall clock that the test moves. */
class Fixture {
  readonly replica = new ReplicaFixture();
  nowMs = 1_000;
  #sequence = 0;

  command(operation: KvCommand["operation"], first: Uint8Array = key): KvCommand {
    this.#sequence += 1;
    return testCommand({ key: first, operation, attempt: { sequence: this.#sequence } });
  }

  program(parts: Partial<Txn>): KvCommand {
    const program = encodeTxn({ guards: [], steps: [], otherwise: [], ...parts }, (same) => same);
    return this.command({ kind: "program", program }, parts.steps?.[0]?.key);
  }

  apply(...commands: readonly (KvCommand | Uint8Array)[]): void {
    this.replica.apply(this.nowMs * 1_000, ...commands);
  }

  run(parts: Partial<Txn>): TxnResponse {
    const result = this.replica.one(this.nowMs * 1_000, this.program(parts));
    if (result?.kind !== "ran") throw new Error(`the program was not run: ${result?.kind}`);
    return decodeTxnResponse(result.answer);
  }

  /** Runs each op in its own transaction. */
  steps(...steps: readonly TxnOp[]): void {
    for (const step of steps) this.run({ steps: [step] });
  }

  /** @returns a function that evaluates the compare on a restarted replica */
  mark(): () => boolean {
    const answer = this.run({ steps: [{ kind: "mark", key }] });
    const [result] = answer.kind === "done" ? answer.results : [];
    if (result?.kind !== "touched") throw new Error("the key was not marked");
    return () => {
      this.replica.reload();
      const guarded = this.run({ guards: [{ kind: "unmodified", key, revision: result.revision }] });
      return guarded.kind === "done" && guarded.succeeded;
    };
  }

  get expiries(): readonly { readonly key: Uint8Array; readonly expiresMs: number }[] {
    return [...allRows(this.replica.engine, ttlIndexRange(testDescriptor))].map((row) =>
      readExpiryRow(...row),
    );
  }

  /** Does what the sweeper does when the expiry rows are due. */
  sweep(): void {
    this.apply(encodeExpire({ keyspace: 1, keys: this.expiries }));
  }
}

type Case = [name: string, before: readonly TxnOp[], change: (fixture: Fixture) => void];

describe("the `unmodified` compare", () => {
  it.each<Case>([
    ["a plain put", [put], (f) => f.apply(f.command(put))],
    ["a plain put and delete", [], (f) => f.apply(f.command(put), f.command(remove))],
    ["a put and a delete in one transaction", [], (f) => f.run({ steps: [put, remove] })],
    ["a delete", [put], (f) => f.steps(remove)],
    ["a new TTL", [put], (f) => f.steps(touch)],
    ["the same TTL again", [putWithTtl], (f) => f.steps(touch)],
    ["a TTL that is set and removed in one transaction", [put], (f) => f.run({ steps: [touch, persist] })],
    ["the removal of the TTL", [putWithTtl], (f) => f.steps(persist)],
    ["expiry", [putWithTtl], (f) => f.sweep()],
    ["creation and expiry", [], (f) => [f.steps(putWithTtl), f.sweep()]],
    ["expiry by the watermark", [putWithTtl], (f) => f.apply(encodeWatermark({ kind: "raise", ms: 6_000 }))],
    ["the end of the TTL, before any deletion", [putWithTtl], (f) => Object.assign(f, { nowMs: 6_000 })],
    ["a modification and another client's mark", [], (f) => [f.steps(put, remove), f.mark()]],
    ["the end of the mark", [], (f) => f.sweep()],
  ])("fails after %s", (_, before, change) => {
    const fixture = new Fixture();
    fixture.steps(...before);
    const isUnmodified = fixture.mark();
    expect(isUnmodified()).toBe(true);
    change(fixture);
    expect(isUnmodified()).toBe(false);
  });

  it.each<Case>([
    ["another client's mark", [putWithTtl], (f) => f.mark()],
    ["a delete of the absent key", [], (f) => [f.apply(f.command(remove)), f.steps(remove)]],
    ["a transaction that fails", [put], (f) => f.run({ steps: [remove, touch] })],
    [
      "changes of another key",
      [],
      (f) => f.steps(...[put, remove].map((step) => ({ ...step, key: Buffer.from("l") }))),
    ],
  ])("holds after %s", (_, before, change) => {
    const fixture = new Fixture();
    fixture.steps(...before);
    const isUnmodified = fixture.mark();
    change(fixture);
    expect(isUnmodified()).toBe(true);
  });
});

it.each([
  { name: "with a TTL expires in time", step: putWithTtl, expiresMs: 6_000, result: "absent" },
  { name: "without a TTL outlives its mark", step: put, expiresMs: 1_000 + markKeepMs, result: "found" },
])("R26: a marked key $name, and no row is left", ({ step, expiresMs, result }) => {
  const fixture = new Fixture();
  fixture.steps(step);
  fixture.mark();
  expect(fixture.expiries).toMatchObject([{ expiresMs }]);
  fixture.sweep();
  expect(fixture.expiries).toEqual([]);
  expect(fixture.run({ steps: [{ kind: "get", key }] })).toMatchObject({ results: [{ kind: result }] });
});

it.each<Partial<Txn>>([
  { steps: [{ kind: "mark", key }] },
  { guards: [{ kind: "unmodified", key, revision: 1 }] },
])("R11: marks are not proposed before cluster version 5", (parts) => {
  const fixture = new Fixture();
  const command = encodeCommand(fixture.program(parts));
  expect(fixture.replica.machine.checkClusterVersion(command, 4)).toContain("needs cluster version 5");
  expect(fixture.replica.machine.checkClusterVersion(command, 5)).toBeUndefined();
});
