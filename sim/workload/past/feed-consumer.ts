import { type Change, decodeKey, noBytes } from "#proto";
import {
  type DumpOutcome,
  type DumpPage,
  type Procedure,
  type Router,
  run,
  type WatchEvent,
  type WatchIntent,
  wait,
} from "#router/routing";
import type { Random } from "#runtime";
import type { Feed, FeedEvent } from "../../checker/past/feeds.ts";
import { type Ledger, type Row, rowOf } from "../../checker/past/ledger.ts";
import { Violation } from "../../checker/violation.ts";
import { pickOne } from "../choices.ts";
import { MovingWatch } from "../moving-watch.ts";
import { nameOf } from "../store/names.ts";
import type { StoreClient, StoreContext } from "../store/store-client.ts";
import type { FeedPlan } from "./plan.ts";

type DumpedPart = Pick<Extract<DumpOutcome, { kind: "opened" }>, "revision" | "end">;

export interface FeedContext extends Pick<StoreContext, "clock" | "endpoints" | "count"> {
  readonly ledger: Ledger;
}

/** Follows the ordered feed of one keyspace. Its events are checked at the end of the run (R79). */
export class FeedConsumer extends MovingWatch implements Feed {
  readonly name: string;
  readonly keyspace: FeedPlan["keyspace"];
  readonly events: FeedEvent[] = [];
  base: Feed["base"];
  readonly #context: FeedContext;
  readonly #plan: FeedPlan;
  readonly #random: Random;
  readonly #rows = new Map<string, Row>();
  #isReady = false;

  constructor(name: string, plan: FeedPlan, random: Random, context: FeedContext) {
    const { clock, endpoints } = context;
    super({ name, clock, random, endpoints, moves: { share: 0.85, afterMsMax: 800 } });
    this.#context = context;
    this.name = name;
    this.keyspace = plan.keyspace;
    this.#plan = plan;
    this.#random = random;
  }

  /** Describes what it lacks in order to have the state at `micros` or later, if anything. */
  lagBehind(micros: number): string | undefined {
    if (this.isStopped) return undefined;
    if (!this.#isReady || (this.#plan.base === "dump" && this.base === undefined))
      return `${this.name} is not ready`;
    const reached = this.events.findLast(({ kind }) => kind === "progress")?.micros ?? 0;
    const lagMicros = Math.max(micros, this.base?.micros ?? 0) - reached;
    return lagMicros > 0 ? `${this.name} lags by ${lagMicros} µs` : undefined;
  }

  /** Reads the shards one after another once the feed has started, as the base of an archive is (R80). */
  *dump(client: StoreClient): Procedure {
    let start: Uint8Array = Uint8Array.of(0);
    let micros = 0;
    for (; ; yield* client.sleep(100)) {
      if (this.isStopped) return;
      const alive = client.context.endpoints().filter((endpoint) => endpoint.alive);
      if (!this.#isReady || alive.length === 0) continue;
      const part = yield* wait<DumpedPart | undefined>((done) =>
        pickOne(client.random, alive).request<DumpedPart | undefined>(
          ({ router }, dumped) =>
            run(this.#dumpPart(router, start), (found) =>
              dumped(found && "end" in found ? found : undefined),
            ),
          done,
        ),
      );
      if (part === undefined) continue;
      [start, micros] = [part.end, Math.max(micros, part.revision)];
      if (start.length === 0) break;
    }
    this.base = { rows: this.#rows, micros };
    this.#context.count("feeds with a fuzzy dump");
  }

  *#dumpPart(router: Router, start: Uint8Array): Procedure<DumpedPart | undefined> {
    const { keyspace } = this;
    const opened = yield* wait<DumpOutcome>((done) =>
      router.dump({ keyspace, start, timeoutMs: 1000 }, done),
    );
    if (opened.kind !== "opened") return undefined;
    const rows: [string, Row][] = [];
    for (let isLast = false; !isLast;) {
      const page = yield* wait<DumpPage>((done) => opened.dump.next(done));
      if (page.kind !== "page") return undefined;
      for (const { key, stored } of page.rows)
        rows.push([nameOf(keyspace, decodeKey(key, keyspace)), rowOf(stored)]);
      ({ isLast } = page);
    }
    for (const [name, row] of rows) this.#rows.set(name, row);
    return opened;
  }

  protected intentOf(resume: Pick<WatchIntent, "from">): Omit<WatchIntent, "timeoutMs"> {
    const { keyspace, base } = this.#plan;
    const [before, last] = [this.events.findLast(({ kind }) => kind === "transaction"), this.events.at(-1)];
    const isAtTime =
      this.#isReady && last !== undefined && last.micros >= (before?.micros ?? 0) && last.kind === "progress";
    const position = isAtTime && this.#random.chance(0.3) ? { after: last.micros } : resume;
    if (last !== undefined) this.#context.count(`feeds resumed by ${"after" in position ? "time" : "token"}`);
    const ranges = [{ start: noBytes, end: noBytes }];
    return {
      keyspace,
      ranges,
      values: true,
      initial: base === "initial",
      ordered: { progressMs: 500 },
      ...position,
    };
  }

  /** No valid reason ends an ordered feed that is being followed. */
  protected override acceptsCompaction(): boolean {
    return this.isStopped;
  }

  protected receive(event: WatchEvent): void {
    if (event.kind === "transaction") {
      const changes = event.changes.map(({ key, change }) => ({
        name: nameOf(this.keyspace, key),
        kind: change.keptRevision === undefined ? change.kind : ("touch" as const),
        after: rowAfter(change),
      }));
      this.events.push({ kind: "transaction", micros: event.timeMicros, id: event.id, changes });
      this.#context.count("transactions from feeds");
    } else if (event.kind === "change") {
      const row = rowAfter(event.change);
      if (row === undefined || this.events.some(({ kind }) => kind === "transaction"))
        throw new Violation(
          "the initial state comes first",
          `${this.name}: ${nameOf(this.keyspace, event.key)}`,
        );
      this.#rows.set(nameOf(this.keyspace, event.key), row);
    } else this.#progress(event.timeMicros ?? 0, event.ready);
  }

  #progress(micros: number, isReady: boolean): void {
    this.events.push({ kind: "progress", micros });
    if (!isReady || this.#isReady) return;
    this.#isReady = true;
    if (this.#plan.base !== "initial") return;
    this.base = { rows: this.#rows, micros };
    this.#context.count("feeds with an initial state");
  }
}

function rowAfter(change: Change): Row | undefined {
  const { value, keptRevision: revision = change.revision } = change;
  return value && rowOf({ contentType: "", ...change, value, revision });
}
