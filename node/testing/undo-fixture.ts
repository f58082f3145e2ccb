/** A cluster with key history, and builders for tests of undo. @module */
import { emptyTxn, noBytes, type PutOp, prefixEnd, type TxnOp } from "#proto";
import type { KeyRange, Router, ScanOutcome, UndoIntent, UndoOutcome } from "#router/routing";
import { invariant } from "#runtime";
import { bytes, of, TxnCluster } from "./txn-cluster.ts";

export type Options = Partial<UndoIntent> & { readonly afterPage?: (page: number) => void };
export type Results = Record<string, string>;

export const put = (key: string, value = "old", more: Partial<PutOp> = {}): TxnOp => ({
  kind: "put",
  key: bytes(key),
  value: bytes(value),
  contentType: "text/plain",
  ...more,
});
export const remove = (key: string): TxnOp => ({ kind: "delete", key: bytes(key) });
export const touch = (key: string, ms: number): TxnOp => ({
  kind: "touch",
  key: bytes(key),
  lifetime: { kind: "for", ms },
});
export const rangeOf = (prefix: string): KeyRange => ({
  start: bytes(prefix),
  end: prefixEnd(bytes(prefix)) ?? noBytes,
});
export const numbered = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => prefix + String(i).padStart(5, "0"));
export const countOf = (results: Results, result: string): number =>
  Object.values(results).filter((each) => each === result).length;

/** Writes by the author `bad` are the mistakes, which `undo` selects by default. */
export class UndoFixture extends TxnCluster {
  readonly sinceMicros: number;

  constructor(...options: ConstructorParameters<typeof TxnCluster>) {
    super(...options);
    this.setHistory(3_600_000);
    this.clock.advance(1_000);
    this.sinceMicros = this.clock.wallMicros();
  }

  /** One transaction. */
  as(by: string, ...ops: TxnOp[]): void {
    const { kind } = this.execute(of(...ops), { attribution: { by, action: "" } });
    invariant(kind === "applied", "the transaction is applied");
  }

  each(by: string, ops: readonly TxnOp[]): void {
    let open = ops.length;
    for (const op of ops)
      this.begin(
        { ...emptyTxn, then: [op], mode: "independent" },
        { attribution: { by, action: "" } },
        ({ kind }) => {
          if (kind === "applied") open -= 1;
        },
      );
    this.until("all are written", () => open === 0);
  }

  page(prefix: string, options: Options = {}): UndoOutcome {
    const intent = {
      keyspace: "default",
      range: rangeOf(prefix),
      sinceMicros: this.sinceMicros,
      by: "bad",
      isDryRun: false,
      timeoutMs: 5_000,
    };
    return this.wait("a page", (done) => this.front.services.undo({ ...intent, ...options }, done));
  }

  /** @returns the result of each key, which must come once */
  undo(prefix: string, options: Options = {}): Results {
    const results: Results = {};
    for (let [next, n]: [Options, number] = [{}, 1]; ; n++) {
      const page = this.page(prefix, { ...options, ...next });
      if (page.kind === "failed") throw new Error(`${page.code}: ${page.detail} (${page.outcome})`);
      for (const { key, result } of page.keys) {
        const text = Buffer.from(key).toString();
        results[text] = text in results ? "twice" : result;
      }
      if (page.rest === undefined) return results;
      next = { rest: page.rest, attribution: { by: "", action: page.action } };
      options.afterPage?.(n);
    }
  }

  contents(prefix: string): Results {
    const params = {
      keyspace: "default",
      consistency: "linearizable",
      reverse: false,
      keysOnly: false,
      limit: 20_000,
      maxBytes: 2 ** 24,
      timeoutMs: 5_000,
    } as const;
    const page = this.wait<ScanOutcome>("scan", (done) =>
      this.front.router.scan({ ...params, range: rangeOf(prefix) }, done),
    );
    invariant(page.kind !== "failed" && page.rest === undefined, "one page has all keys");
    return Object.fromEntries(
      page.items.map(({ key, stored }) => [
        Buffer.from(key).toString(),
        Buffer.from(stored.value).toString(),
      ]),
    );
  }

  /** Lets `race` run between the undo's next read and its write. */
  beforeNextWrite(race: (proceed: () => void) => void): void {
    const { router } = this.front;
    const execute: Router["execute"] = router.execute;
    router.execute = (intent, done) => {
      if (intent.attribution?.action.startsWith("undo-") !== true) return execute.call(router, intent, done);
      router.execute = execute;
      race(() => router.execute(intent, done));
    };
  }

  raceWith(...ops: TxnOp[]): void {
    const next = ([op, ...rest]: TxnOp[], proceed: () => void): void =>
      op === undefined ? proceed() : this.begin(of(op), {}, () => next(rest, proceed));
    this.beforeNextWrite((proceed) => next(ops, proceed));
  }
}
