import { encode, FieldReader, ProtocolError } from "#proto";
import {
  Contributions,
  type CountIntent,
  type CountOutcome,
  type CountPart,
  type Router,
} from "#router/routing";
import { authoriseRange } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { readFreshness, readRequest } from "../../request/data-request.ts";
import { cursorOf, positionOf, readBounds } from "../../request/key-range.ts";
import { badParameter } from "../../request/query.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { HandlerContext } from "../context.ts";
import { problemOf, servedHead } from "../failures.ts";
import { scannedHead } from "./scan-lines.ts";

/** No round starts after this long, or after a quarter of the timeout, so a retry repeats little work. */
const countingMsMax = 1_000;
const round = { limit: 32_000, maxBytes: Number.POSITIVE_INFINITY };
/** What a counted key costs its principal's share, in the bytes of a scan. */
const keyCostBytes = 16;

/**
 * `GET /v1/count`: counts in rounds, until the range ends or the time for one response does.
 * @throws Problem
 */
export function serveCount(exchange: Exchange, { router, clock, nodeName }: HandlerContext): void {
  requireType(exchange, "application/json");
  const { keyspace, permissions, query, timeoutMs } = readRequest(exchange);
  const range = readBounds(query);
  authoriseRange(permissions, "read", range);
  const cursor = query.take("cursor");
  let parts = cursor === undefined ? undefined : readParts(cursor);
  const isAbandoned = (): boolean => exchange.hasClientEnded();
  const spec = { keyspace, range, isAbandoned, ...readFreshness(query) };
  const startMs = clock.nowMs();
  const contributions = new Contributions();
  let count: number | undefined;
  let stalenessMs: number | undefined;

  const respond = (): void => {
    const rest = parts?.length
      ? encode([parts.map(({ start, end, from }) => [start, end, from])])
      : undefined;
    const head = scannedHead({ ...contributions.all, stalenessMs }, nodeName);
    exchange.json(200, head, { count, cursor: cursorOf(rest) });
  };
  const take = (outcome: CountOutcome): void => {
    if (outcome.kind === "failed") {
      // After progress, the caller gets its count now, and meets the error when it continues.
      return count === undefined
        ? exchange.fail(problemOf(outcome, servedHead(outcome, nodeName)))
        : respond();
    }
    count = (count ?? 0) + outcome.count;
    parts = outcome.rest;
    contributions.addAll(outcome);
    if (outcome.stalenessMs !== undefined) stalenessMs = Math.max(stalenessMs ?? 0, outcome.stalenessMs);
    const spentMs = clock.nowMs() - startMs;
    if (parts.length === 0 || spentMs >= Math.min(countingMsMax, timeoutMs / 4)) respond();
    else readRound(router, exchange, { ...spec, parts, timeoutMs: timeoutMs - spentMs }, take);
  };
  readRound(router, exchange, { ...spec, parts, timeoutMs }, take);
}

/** Counts through the principal's account, which under overload may delay a round and reduce it (R86). */
function readRound(
  router: Pick<Router, "count">,
  { account }: Exchange,
  intent: Omit<CountIntent, "limit">,
  take: (outcome: CountOutcome) => void,
): void {
  if (account === undefined) return router.count({ ...intent, limit: round.limit }, take);
  account.scanChunk({
    size: round,
    timeoutMs: intent.timeoutMs,
    isUrgent: false,
    read: ({ limit, shardsAtOnce, isPaced, requester }, done) =>
      router.count({ ...intent, limit, shardsAtOnce, isPaced, requester }, (outcome) => {
        take(outcome);
        done(outcome.kind === "failed" ? undefined : outcome.count * keyCostBytes);
      }),
    reject: take,
  });
}

/** @throws Problem bad_parameter */
function readParts(cursor: string): readonly CountPart[] {
  try {
    return FieldReader.of(positionOf(cursor), "cursor").list((fields) => {
      const f = new FieldReader(fields, "part");
      return { start: f.bytes(), end: f.bytes(), from: f.bytes() };
    });
  } catch (error) {
    throw error instanceof ProtocolError ? badParameter("cursor", "is not from /v1/count") : error;
  }
}
