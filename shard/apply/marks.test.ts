import { describe, expect, it } from "vitest";
import {
  decodeTxnResponse,
  emptyTxn,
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
const putWithTtl = { ...put, lifetime: { kind: "for", ms: 5_000 } } as const;
const remove = { kind: "delete", key } as const;
const touch = { kind: "touch", key, lifetime: { kind: "for", ms: 5_000 } } as const;
const persist = { kind: "touch", key, lifetime: { kind: "endless" }, ifEnding: true } as const;

/** One replica, with a wall clock that the test moves. */
class Fixture {
  readonly replica = new ReplicaFixture();
  nowMs = 1_000;
  #sequence = 0;

  command(operation: KvCommand["operation"], first: Uint8Array = key): KvCommand {
    this.#sequence += 1;
    return testCommand({ key: first, operation, attempt: { sequence: this.#sequence } });
  }

  txn(parts: Partial<Txn>): KvCommand {
    const txn = encodeTxn({ ...emptyTxn, ...parts }, (same) => same);
    return this.command({ kind: "txn", body: txn }, parts.then?.[0]?.key);
  }

  apply(...commands: readonly (KvCommand | Uint8Array)[]): void {
    this.replica.apply(this.nowMs * 1_000, ...commands);
  }

  run(parts: Partial<Txn>): TxnResponse {
    const result = this.replica.one(this.nowMs * 1_000, this.txn(parts));
    if (result?.kind !== "evaluated") throw new Error(`the transaction was not evaluated: ${result?.kind}`);
    return decodeTxnResponse(result.response);
  }

  /** Runs each op in its own transaction. */
  runOps(...ops: readonly TxnOp[]): void {
    for (const op of ops) this.run({ then: [op] });
  }

  /** @returns a function that evaluates the compare on a restarted replica */
  mark(): () => boolean {
    const response = this.run({ then: [{ kind: "mark", key }] });
    const [result] = response.kind === "applied" ? response.results : [];
    if (result?.kind !== "touched") throw new Error("the key was not marked");
    return () => {
      this.replica.reload();
      const checked = this.run({ if: [{ kind: "unmodified", key, revision: result.revision }] });
      return checked.kind === "applied" && checked.succeeded;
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
    ["a put and a delete in one transaction", [], (f) => f.run({ then: [put, remove] })],
    ["a delete", [put], (f) => f.runOps(remove)],
    ["a new TTL", [put], (f) => f.runOps(touch)],
    ["the same TTL again", [putWithTtl], (f) => f.runOps(touch)],
    ["a TTL that is set and removed in one transaction", [put], (f) => f.run({ then: [touch, persist] })],
    ["the removal of the TTL", [putWithTtl], (f) => f.runOps(persist)],
    ["expiry", [putWithTtl], (f) => f.sweep()],
    ["creation and expiry", [], (f) => [f.runOps(putWithTtl), f.sweep()]],
    ["expiry by the watermark", [putWithTtl], (f) => f.apply(encodeWatermark({ kind: "raise", ms: 6_000 }))],
    ["the end of the TTL, before any deletion", [putWithTtl], (f) => Object.assign(f, { nowMs: 6_000 })],
    ["a modification and another client's mark", [], (f) => [f.runOps(put, remove), f.mark()]],
    ["the end of the mark", [], (f) => f.sweep()],
  ])("fails after %s", (_, before, change) => {
    const fixture = new Fixture();
    fixture.runOps(...before);
    const isUnmodified = fixture.mark();
    expect(isUnmodified()).toBe(true);
    change(fixture);
    expect(isUnmodified()).toBe(false);
  });

  it.each<Case>([
    ["another client's mark", [putWithTtl], (f) => f.mark()],
    ["a delete of the absent key", [], (f) => [f.apply(f.command(remove)), f.runOps(remove)]],
    ["a transaction that fails", [put], (f) => f.run({ then: [remove, touch] })],
    [
      "changes of another key",
      [],
      (f) => f.runOps(...[put, remove].map((op) => ({ ...op, key: Buffer.from("l") }))),
    ],
  ])("holds after %s", (_, before, change) => {
    const fixture = new Fixture();
    fixture.runOps(...before);
    const isUnmodified = fixture.mark();
    change(fixture);
    expect(isUnmodified()).toBe(true);
  });
});

it.each([
  { name: "with a TTL expires in time", step: putWithTtl, expiresMs: 6_000, result: "absent" },
  { name: "without a TTL outlives its mark", step: put, expiresMs: 1_000 + markKeepMs, result: "found" },
])("R26: a marked key $name, and no row is left", ({ step: op, expiresMs, result }) => {
  const fixture = new Fixture();
  fixture.runOps(op);
  fixture.mark();
  expect(fixture.expiries).toMatchObject([{ expiresMs }]);
  fixture.sweep();
  expect(fixture.expiries).toEqual([]);
  expect(fixture.run({ then: [{ kind: "get", key }] })).toMatchObject({ results: [{ kind: result }] });
});
