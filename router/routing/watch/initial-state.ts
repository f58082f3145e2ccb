import { type Code, inRange, keyBehind, type ScannedRow } from "#proto";
import type { Context } from "../calls/call.ts";
import type { Failure, PageOutcome } from "../outcome.ts";
import type { KeyspaceRoutes } from "../routes/route-map.ts";
import { PageCall } from "../scan/page-call.ts";
import type { PageWish } from "../scan/scan-merge.ts";
import type { Walk, WalkPage } from "./key-iterator.ts";
import type { Part } from "./shard-cursor.ts";

/** For a page, ms. */
const pageTimeoutMs = 10_000;

/** What it has of its watch. */
export interface Surroundings {
  readonly context: Context;
  readonly routes: KeyspaceRoutes;
  readonly values: boolean;
  readonly parts: readonly Part[];
  look(): void;
  fail(code: Code, detail: string): void;
}

interface Page extends WalkPage {
  /** It is the shard's state there. */
  readonly revision: number;
}

/**
 * Tells the selected keys as they are, a page at a time, while changes go on. A page is its shard's state at one
 * revision. So that nothing is missed or told twice, the shard's part waits while it is read; then the part tells what
 * has changed up to that revision of keys that were told before, and behind that come the page's.
 */
export class InitialState {
  readonly walk: Walk;
  readonly #around: Surroundings;
  #call: PageCall | undefined;
  /** The one that waits. */
  #part: Part | undefined;
  #page: Page | undefined;
  /** Rows of the page that have been told. */
  #told = 0;

  constructor(around: Surroundings, walk: Walk) {
    this.#around = around;
    this.walk = walk;
  }

  /** The page's part, once its rows may be told. */
  get ready(): { readonly part: Part; readonly revision: number } | undefined {
    const [part, page] = [this.#part, this.#page];
    if (part === undefined || page === undefined || !this.#around.parts.includes(part)) return undefined;
    const { revision } = page;
    return part.next === undefined && part.upTo >= revision ? { part, revision } : undefined;
  }

  /** Of the page that is ready: its next row is told; undefined: there are no more. */
  shift(): ScannedRow | undefined {
    const page = this.#page;
    const row = page?.rows[this.#told];
    if (page === undefined || row === undefined) {
      this.walk.position = page?.behind ?? this.walk.position;
      this.letGo();
      return undefined;
    }
    this.#told += 1;
    this.#part?.note(page.revision);
    this.walk.position = { ...this.walk.position, next: keyBehind(row.key) };
    return row;
  }

  /** Asks for the next page, unless there is one. */
  readOn(): void {
    const { parts } = this.#around;
    if (this.#part !== undefined && !parts.includes(this.#part)) {
      // Its shard has changed its range: what was read may be of two by now.
      this.letGo();
      this.#part = undefined;
    }
    if (this.#call !== undefined || this.#page !== undefined || this.walk.isOver) return;
    const wish = this.walk.wish();
    const part = parts.find(({ range }) => inRange(wish.start, range.start, range.end));
    if (part === undefined) return;
    if (part !== this.#part) this.#part?.holdAt(Number.POSITIVE_INFINITY);
    this.#part = part;
    part.holdAt(part.upTo);
    this.#ask(part, wish);
  }

  /** Lets go of what was not told: it can be read again. */
  letGo(): void {
    this.#call?.cancel();
    this.#call = undefined;
    this.#page = undefined;
    this.#told = 0;
  }

  /** The last key has been told. */
  end(): void {
    this.letGo();
    this.#part?.holdAt(Number.POSITIVE_INFINITY);
  }

  #ask(part: Part, wish: PageWish): void {
    const { context, routes, values } = this.#around;
    const scan = { consistency: "linearizable", reverse: false, keysOnly: !values } as const;
    const call = new PageCall(context, routes, scan, wish, pageTimeoutMs, (outcome) => {
      this.#call = undefined;
      if (outcome.kind === "failed") this.#around.fail("unavailable", outcome.detail);
      else {
        this.#take(part, wish, outcome);
        this.#around.look();
      }
    });
    this.#call = call;
    context.load.join();
    call.look();
  }

  #take(part: Part, wish: PageWish, outcome: Exclude<PageOutcome, Failure>): void {
    const page = this.walk.read(wish, outcome);
    const revision = outcome.clockMicros;
    // Of another shard, or of a replica that had not heard of all that was told: it is read again.
    if (page === undefined || outcome.shard !== part.shard || revision < part.upTo) return;
    part.holdAt(revision);
    this.#page = { ...page, revision };
  }
}
