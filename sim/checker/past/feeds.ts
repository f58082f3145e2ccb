/** Compares what consumers of the ordered feed have received with the ledger (R79). @module */
import { Violation } from "../violation.ts";
import { type Change, isAbsentDelete, type Ledger, type Row, type Transaction } from "./ledger.ts";
import { areSameRows, describeRow, unexpired } from "./past-reads.ts";

export type FeedEvent =
  | { readonly kind: "progress"; readonly micros: number }
  | {
      readonly kind: "transaction";
      readonly micros: number;
      readonly id: string;
      readonly changes: readonly Pick<Change, "name" | "kind" | "after">[];
    };

/** The events of one consumer over all its connections. The first is a progress, which is its start. */
export interface Feed {
  readonly name: string;
  readonly keyspace: string;
  readonly events: readonly FeedEvent[];
  /** Rows that were read at various times after the start, and the time from which they claim to be exact. */
  readonly base: { readonly rows: ReadonlyMap<string, Row>; readonly micros: number } | undefined;
}

export function checkFeeds(ledger: Ledger, feeds: readonly Feed[]): void {
  const ids = new Map<Transaction, string>();
  for (const feed of feeds) new FeedCheck(ledger, feed, ids).run();
}

class FeedCheck {
  readonly #ledger: Ledger;
  readonly #feed: Feed;
  readonly #ids: Map<Transaction, string>;
  /** For each key, the changes that are still to come. */
  readonly #due = new Map<string, Change[]>();
  readonly #rows: Map<string, Row | undefined>;

  constructor(ledger: Ledger, feed: Feed, ids: Map<Transaction, string>) {
    this.#ledger = ledger;
    this.#feed = feed;
    this.#ids = ids;
    this.#rows = new Map(feed.base?.rows);
    const isDue = (change: Change): boolean =>
      !isAbsentDelete(change) && change.transaction.micros > (feed.events[0]?.micros ?? 0);
    for (const name of ledger.namesWith(`${feed.keyspace}:`))
      this.#due.set(name, ledger.changesOf(name).filter(isDue));
  }

  run(): void {
    let last = { micros: 0, id: "" };
    for (const event of this.#feed.events) {
      if (event.kind === "progress") {
        this.#checkProgress(event.micros);
        continue;
      }
      if (event.micros < last.micros || (event.micros === last.micros && event.id <= last.id))
        this.#fail(`transaction ${event.id} at ${event.micros} follows ${last.id} at ${last.micros}`);
      last = event;
      this.#checkTransaction(event);
    }
  }

  #checkTransaction({ micros, id, changes }: Extract<FeedEvent, { kind: "transaction" }>): void {
    const what = `transaction ${id} at ${micros}`;
    const sources = changes.map(({ name, kind, after }) => {
      const due = this.#due.get(name)?.shift();
      if (due?.kind !== kind || due.transaction.micros !== micros || !areSameRows(due.after, after))
        this.#fail(`${what} has the ${kind} of ${name} to ${describeRow(after)}; next was ${describe(due)}`);
      this.#rows.set(name, after);
      return due.transaction;
    });
    const [source] = sources;
    const whole =
      source?.changes.filter((change) => this.#due.has(change.name) && !isAbsentDelete(change)) ?? [];
    if (source === undefined || sources.some((other) => other !== source) || whole.length !== sources.length)
      this.#fail(
        `${what} has ${changes.map(({ name }) => name).join(" ")}, not ${whole.map(({ name }) => name).join(" ")}`,
      );
    if ((this.#ids.get(source) ?? id) !== id)
      this.#fail(`${what} has the id ${this.#ids.get(source)} elsewhere`);
    this.#ids.set(source, id);
  }

  #checkProgress(micros: number): void {
    const isExact = micros >= (this.#feed.base?.micros ?? Number.POSITIVE_INFINITY);
    for (const [name, [due]] of this.#due) {
      if (due !== undefined && due.transaction.micros <= micros)
        this.#fail(`the progress to ${micros} comes without ${describe(due)}`);
      // After a resume within one commit time, the consumer is ahead of its progress.
      const expected = due === undefined ? this.#ledger.changesOf(name).at(-1)?.after : due.before;
      const row = this.#rows.get(name);
      if (isExact && !areSameRows(unexpired(row, micros), unexpired(expected, micros)))
        this.#fail(`at ${micros}, its ${name} is ${describeRow(row)}, not ${describeRow(expected)}`);
    }
  }

  #fail(why: string): never {
    throw new Violation(
      "the ordered feed delivers whole transactions in order",
      `${this.#feed.name}: ${why}`,
    );
  }
}

function describe(change: Change | undefined): string {
  if (change === undefined) return "no change";
  const { kind, name, after, transaction } = change;
  return `the ${kind} of ${name} to ${describeRow(after)} at ${transaction.micros} (${transaction.id})`;
}
