import { keyAfter, type ListedVersion, noBytes, type SliceStart } from "#proto";
import type { Failure, Procedure, ReadOutcome, ScanOutcome, VersionsOutcome } from "#router/routing";
import { type Ledger, type Row, rowOf } from "../../checker/past/ledger.ts";
import type { Listing, PastRead, Version } from "../../checker/past/past-reads.ts";
import type { Windows } from "../../checker/past/windows.ts";
import { Violation } from "../../checker/violation.ts";
import { pickOne, weighted } from "../choices.ts";
import { coveredRange } from "../scans.ts";
import { addressOf, isWithin, nameOf, prefixRange } from "../store/names.ts";
import type { StoreClient } from "../store/store-client.ts";
import { badAuthor } from "./edits.ts";
import type { PastPlan } from "./plan.ts";

/** What the clients of key history share. */
export interface PastContext {
  readonly plan: PastPlan;
  readonly ledger: Ledger;
  readonly windows: Windows;
  /** All keys of the scenarios. */
  readonly names: readonly string[];
  /** No node's wall clock has been later, in µs since 1970. */
  readonly wallMicrosMax: () => number;
}

/**
 * Whether a request about the past may fail in this way, apart from faults.
 * @throws Violation if it is `compacted` although the keyspace must have the time (R77)
 */
export function isValidRejection(
  client: StoreClient,
  context: PastContext,
  keyspace: string,
  { code, detail, earliestMicros }: Failure,
): boolean {
  const { count } = client.context;
  if (code === "bad_parameter" && detail.includes("in the future")) count("times rejected as in the future");
  else if (code !== "compacted") return false;
  else if (earliestMicros !== undefined) checkWindow(client, context, keyspace, earliestMicros);
  // A router learns of a switch with a delay.
  else if (context.plan.startsOn && context.plan.switchesAtMs.length === 0) return false;
  if (code === "compacted") count("compacted responses");
  return true;
}

function checkWindow(client: StoreClient, context: PastContext, keyspace: string, startMicros: number): void {
  const boundMicros = context.windows.latestStart(keyspace, context.wallMicrosMax());
  if (Number.isFinite(boundMicros)) client.context.count("starts of windows checked");
  if (startMicros <= boundMicros) return;
  const what = `${client.name}: the window of ${keyspace} starts at ${startMicros}, not by ${boundMicros}`;
  throw new Violation("history is kept", what);
}

/** Reads keys and lists versions at past times. The results are checked at the end of the run. */
export class PastReader {
  readonly reads: PastRead[] = [];
  readonly listings: Listing[] = [];
  readonly #context: PastContext;

  constructor(context: PastContext) {
    this.#context = context;
  }

  /** Prefers the times at which parts are still locked, or which other shards have not reached. */
  chooseTime({ random, context: { clock } }: StoreClient): number {
    const { ledger } = this.#context;
    const times = ledger.transactions.map(({ micros }) => micros);
    const weights = { highestClock: 3, latestCommit: 3, commit: 2, past: 1, ahead: 1, again: 2 };
    const choices = {
      highestClock: [ledger.clockMicros],
      latestCommit: times.slice(-3),
      commit: times.flatMap((micros) => [micros, micros - 1]),
      past: [clock.wallMicros() - random.below(1_500_000)],
      ahead: [clock.wallMicros() + random.below(30_000)],
      again: this.reads.map(({ micros }) => micros),
    }[weighted(random, weights)];
    return choices.length === 0 ? clock.wallMicros() : pickOne(random, choices);
  }

  *read(client: StoreClient, micros: number): Procedure {
    const { keyspaces } = this.#context.plan;
    const keyspace = pickOne(client.random, keyspaces);
    const name = pickOne(client.random, this.#namesIn(keyspace));
    const intent = { ...addressOf(name), ...this.#source(client, micros) };
    const what = `get ${name} at ${micros}`;
    const outcome = yield* client.send<ReadOutcome>(
      what,
      ({ router }, done) => router.read(intent, done),
      (failure) => isValidRejection(client, this.#context, keyspace, failure),
    );
    if (outcome !== undefined && outcome.kind !== "failed")
      this.#record(client, what, micros, [
        [name, outcome.kind === "found" ? rowOf(outcome.stored) : undefined],
      ]);
    for (const each of keyspaces) yield* this.scan(client, each, micros);
  }

  /** @returns whether it has read all keys */
  *scan(client: StoreClient, keyspace: string, micros: number): Procedure<boolean> {
    const { random } = client;
    const all = prefixRange(`${keyspace}:`);
    const what = `scan ${keyspace} at ${micros}`;
    const [reverse, limit] = [random.chance(0.3), pickOne(random, [4, 1000, 1000, 1000])];
    const page = { keyspace, reverse, limit, maxBytes: 2 ** 20, keysOnly: false };
    for (let range = { start: addressOf(all.start).key, end: addressOf(all.end).key }; ;) {
      const intent = { ...page, range, ...this.#source(client, micros) };
      const outcome = yield* client.send<ScanOutcome>(
        what,
        ({ router }, done) => router.scan(intent, done),
        (failure) => isValidRejection(client, this.#context, keyspace, failure),
      );
      if (outcome?.kind !== "scanned") return false;
      const { start, end } = coveredRange(range, reverse, outcome.rest);
      const covered = { start: nameOf(keyspace, start), end: nameOf(keyspace, end) };
      this.#record(client, what, micros, [
        ...this.#namesIn(keyspace).flatMap((name) =>
          isWithin(name, covered) ? [[name, undefined] as const] : [],
        ),
        ...outcome.items.map(({ key, stored }) => [nameOf(keyspace, key), rowOf(stored)] as const),
      ]);
      if (outcome.rest === undefined) return true;
      range = reverse ? { ...range, end: outcome.rest } : { ...range, start: outcome.rest };
    }
  }

  /** Lists the versions of one key or of a keyspace, with random filters and page sizes. */
  *list(client: StoreClient): Procedure {
    const { random, context } = client;
    const { ledger, plan } = this.#context;
    const keyspace = pickOne(random, plan.keyspaces);
    const name = random.chance(0.3) ? pickOne(random, this.#namesIn(keyspace)) : undefined;
    const key = name === undefined ? undefined : addressOf(name).key;
    const filters = {
      order: pickOne(random, ["key", "time"] as const),
      sinceMicros: random.chance(0.5) ? this.chooseTime(client) - random.below(2) * 500_000 : undefined,
      untilMicros: random.chance(0.6) ? this.chooseTime(client) : undefined,
      by: random.chance(0.15) ? badAuthor : undefined,
      kinds: random.chance(0.15) ? (["delete", "expire", "touch"] as const) : undefined,
    };
    const range = key === undefined ? { start: noBytes, end: noBytes } : { start: key, end: keyAfter(key) };
    const limit = pickOne(random, key === undefined ? [15, 1000] : [2, 1000]);
    const what = `list ${name ?? keyspace} ${JSON.stringify(filters)}`;
    const intent = {
      ...filters,
      keyspace,
      range,
      limit,
      rows: "both",
      timeoutMs: context.plan.timeoutMs,
    } as const;
    const changesBefore = ledger.changeCount;
    const versions: Version[] = [];
    let earliestMicros = 0;
    let position: SliceStart | undefined;
    do {
      const page: VersionsOutcome | undefined = yield* client.send<VersionsOutcome>(
        what,
        ({ router }, done) => router.versions({ ...intent, position }, done),
        (failure) => isValidRejection(client, this.#context, keyspace, failure),
      );
      if (page?.kind !== "versions") return;
      checkWindow(client, this.#context, keyspace, page.earliestMicros);
      earliestMicros = Math.max(earliestMicros, page.earliestMicros);
      versions.push(...page.versions.map((version) => versionOf(keyspace, version)));
      position = page.rest;
    } while (position !== undefined);
    const covers = (other: string): boolean =>
      name === undefined ? other.startsWith(`${keyspace}:`) : other === name;
    this.listings.push({ ...filters, what, covers, changesBefore, earliestMicros, versions });
    context.count("versions listed", versions.length);
  }

  #source(
    { context }: StoreClient,
    at: number,
  ): { consistency: "linearizable"; at: number; timeoutMs: number } {
    return { consistency: "linearizable", at, timeoutMs: context.plan.timeoutMs };
  }

  #namesIn(keyspace: string): string[] {
    return this.#context.names.filter((name) => name.startsWith(`${keyspace}:`));
  }

  #record(
    client: StoreClient,
    what: string,
    micros: number,
    rows: (readonly [string, Row | undefined])[],
  ): void {
    const { count, clock } = client.context;
    const read = {
      what: `${client.name} ${what}, returned at ${clock.nowMs().toFixed(1)} ms`,
      micros,
      rows: new Map(rows),
    };
    this.reads.push(read);
    count("keys read at a past time", read.rows.size);
  }
}

function versionOf(keyspace: string, { key, previous, after, ...rest }: ListedVersion): Version {
  return {
    ...rest,
    name: nameOf(keyspace, key),
    before: previous && rowOf(previous),
    after: after && rowOf(after),
  };
}
