import type { RangeDeleteIntent, RangeDeleteOutcome, ScanOutcome } from "#router/routing";
import { invariant } from "#runtime";
import { allows, authoriseRange } from "../../auth/access.ts";
import { negotiate, requireType } from "../../request/accept.ts";
import { readAttribution } from "../../request/attribution.ts";
import {
  checkSelector,
  isRecordedCursor,
  readRecordedCursor,
  recordedCursorOf,
  recordedFields,
  rejectBody,
} from "../../request/bulk-request.ts";
import { rejectConditions } from "../../request/conditions.ts";
import { readFreshness, readRequest } from "../../request/data-request.ts";
import { cursorOf, readBounds, readKeyRange, readScanned, remainderOf } from "../../request/key-range.ts";
import type { Query } from "../../request/query.ts";
import type { Exchange } from "../../server/exchange.ts";
import { ServerExchange } from "../../server/server-exchange.ts";
import type { HandlerContext } from "../context.ts";
import { headOfMany, problemOf, servedHead } from "../failures.ts";
import { PurgeRequest, purgeCursorAfter, readPurgeCursor, unfinishedPurge } from "./purge.ts";
import { ScanLines } from "./scan-lines.ts";
import { ScanPage } from "./scan-page.ts";

const types = { page: "application/json", lines: "application/x-ndjson" } as const;
const readTypes = [types.page, types.lines];
const pageSize = { limit: 100, maxBytes: 4 * 1024 * 1024 };

/** Whether a scan with this `Accept` header gets a page, and not a stream or an error. */
export function acceptsPage(accept: string | undefined): boolean {
  return negotiate(accept, readTypes) === types.page;
}

/** `/v1/scan`: reads a range of keys in order, as a page or as a stream, or deletes the range. */
export class ScanHandler {
  readonly #context: HandlerContext;
  #isClosing = false;

  constructor(context: HandlerContext) {
    this.#context = context;
  }

  /** Makes each running stream end with an error and a cursor from which to resume. */
  close(): void {
    this.#isClosing = true;
  }

  /** @throws Problem if the request is invalid */
  serve(exchange: Exchange): void {
    const offered = exchange.isWrite ? [types.page] : readTypes;
    const type = requireType(exchange, ...offered);
    if (exchange.isWrite) this.#delete(exchange);
    else this.#scan(exchange, type === types.lines);
  }

  #scan(exchange: Exchange, asLines: boolean): void {
    const { keyspace, permissions, query, timeoutMs } = readRequest(exchange);
    const reverse = query.take("reverse") === true;
    const { range, level } = readScanned(query, reverse);
    authoriseRange(permissions, "read", range);
    const keysOnly = query.take("keys_only") === true;
    const format = { keysOnly, isBase64: query.take("encoding") === "base64" };
    const limit = query.take("limit");
    const isAbandoned = (): boolean => exchange.hasClientEnded();
    const freshness = readFreshness(query);
    // A replayer lists the keys that its load must delete (R82).
    const ignoresLoad = exchange.headers["kvorum-replay"] === "1" && allows(permissions, "admin");
    const spec = {
      keyspace,
      range,
      level,
      reverse,
      keysOnly,
      timeoutMs,
      isAbandoned,
      ignoresLoad,
      ...freshness,
    };
    if (asLines) {
      invariant(exchange instanceof ServerExchange, "the fast path takes no scan that streams");
      const options = { ...this.#context, format, isClosing: () => this.#isClosing };
      new ScanLines(options, exchange, spec, limit ?? Number.POSITIVE_INFINITY).next();
      return;
    }
    const maxBytes = Math.min(pageSize.maxBytes, exchange.account?.sliceBytes ?? Number.POSITIVE_INFINITY);
    const intent = { limit: limit ?? pageSize.limit, maxBytes, ...spec };
    new ScanPage(this.#context, exchange, intent, format).next();
  }

  #delete(exchange: Exchange): void {
    rejectConditions(exchange.headers, "idempotency-key");
    const { keyspace, permissions, query, timeoutMs } = readRequest(exchange);
    rejectBody(exchange, "a range delete takes no body: put prefix, start and end in the query");
    checkSelector(query, "delete");
    const position = readPurgeCursor(query);
    let purge: PurgeRequest | undefined;
    if (query.take("purge") === true) {
      const keys = readBounds(query);
      authoriseRange(permissions, "admin", keys);
      purge = new PurgeRequest(this.#context, { keyspace, keys, ...position, timeoutMs });
      if (position !== undefined) {
        const isHeld = exchange.audit?.holds(() => this.#delete(exchange)) === true;
        return isHeld ? undefined : this.#continuePurge(exchange, purge);
      }
    }
    const page = readDeletePage(exchange, query);
    authoriseRange(permissions, "write", page.range);
    const whenPermitted = exchange.audit?.start();
    const intent = {
      keyspace,
      ...page,
      ...(purge && { attribution: purge.attributionOf(page.attribution) }),
      timeoutMs,
      whenPermitted,
      isAbandoned: () => exchange.hasClientEnded(),
      isRebuild: exchange.isRebuild,
      requester: exchange,
    };
    this.#context.router.deleteRange(intent, (outcome) => {
      if (outcome.kind === "failed") {
        exchange.audit?.note({ count: outcome.deletedAtLeast });
        return this.#fail(exchange, outcome);
      }
      const { deleted, rest, action } = outcome;
      exchange.audit?.note({ count: deleted, action, isPartial: rest !== undefined });
      const isPlain = rest === undefined || (action === undefined && outcome.from === undefined);
      const cursor = isPlain ? cursorOf(rest) : recordedCursorOf(outcome, [rest, outcome.from ?? null]);
      const head = headOfMany(outcome, this.#context.nodeName);
      if (purge === undefined) exchange.json(200, head, { deleted, cursor, ...recordedFields(outcome) });
      else if (rest !== undefined) exchange.json(200, head, { deleted, cursor });
      else {
        purge.run((purged) => {
          const next = purgeCursorAfter(purged);
          exchange.audit?.note({ isPartial: next !== null });
          exchange.json(200, head, { deleted, cursor: next });
        });
      }
    });
  }

  #continuePurge(exchange: Exchange, purge: PurgeRequest): void {
    purge.run((purged) => {
      if (purged.kind === "failed")
        return exchange.fail(purged.code === "standby" ? problemOf(purged, "") : unfinishedPurge(purged));
      exchange.audit?.note({ isPartial: purged.rest !== undefined });
      exchange.json(200, "", { deleted: 0, cursor: purgeCursorAfter(purged) });
    });
  }

  #fail(exchange: Exchange, failure: Extract<ScanOutcome | RangeDeleteOutcome, { kind: "failed" }>): void {
    exchange.fail(problemOf(failure, servedHead(failure, this.#context.nodeName)));
  }
}

/**
 * The cursor of a large range also has the position of its slices. In a keyspace with history, it has the
 * action and the times so far.
 * @throws Problem
 */
function readDeletePage(exchange: Exchange, query: Query): Omit<RangeDeleteIntent, "keyspace" | "timeoutMs"> {
  const cursor = query.take("cursor");
  if (!isRecordedCursor(cursor))
    return { range: readKeyRange(query, false), attribution: readAttribution(exchange) };
  const { rest, ...recorded } = readRecordedCursor(exchange, cursor, (f) => ({
    start: f.bytes(),
    from: f.optional((r) => r.bytes()),
  }));
  const range = remainderOf(readBounds(query), rest.start);
  return { range, ...(rest.from && { from: rest.from }), ...recorded };
}
