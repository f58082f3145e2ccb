import { createHash } from "node:crypto";
import { type ApiType, encode, type FieldReader, revertedResults, skippedResults } from "#proto";
import type { KeyRange, Services, UndoIntent, UndoneKey, UndoOutcome } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import type { RequestAudit } from "../../audit/request-audit.ts";
import { allows, allowsRange, authoriseRange } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { readAttribution } from "../../request/attribution.ts";
import {
  checkSelector,
  isRecordedCursor,
  readRecordedCursor,
  recordedCursorOf,
  rejectBody,
} from "../../request/bulk-request.ts";
import { jsonOfBytes } from "../../request/byte-values.ts";
import { rejectConditions } from "../../request/conditions.ts";
import { readRequest } from "../../request/data-request.ts";
import { badParameter, type Query } from "../../request/query.ts";
import type { Exchange } from "../../server/exchange.ts";
import { problemOf } from "../failures.ts";
import { readAttributionFilter, readSelectedKeys } from "./history.ts";
import type { ServedPage, UndoCounts } from "./undo-counts.ts";
import { positionFields, readPosition } from "./undo-position.ts";

/** The keys of each reverted result that a page lists. It lists all skipped keys. */
const samplesMax = 10;

type Selection = Omit<UndoIntent, "timeoutMs" | "attribution" | "mayRead" | "mayWrite" | "rest">;

/**
 * `POST /v1/undo`.
 * @throws Problem if the request is invalid
 */
export function serveUndo(exchange: Exchange, services: Pick<Services, "undo">, counts: UndoCounts): void {
  requireType(exchange, "application/json");
  rejectConditions(exchange.headers, "idempotency-key");
  const { keyspace, permissions, query, timeoutMs } = readRequest(exchange);
  rejectBody(exchange, "an undo takes no body: put its selection in the query");
  const selection = { keyspace, range: rangeIn(query), ...filtersIn(query) };
  // Write access includes read access.
  authoriseRange(permissions, "write", selection.range);
  const digest = digestOf(selection);
  const mayRead = (key: Uint8Array): boolean => allows(permissions, "read", key);
  const mayWrite = (range: KeyRange): boolean => allowsRange(permissions, "write", range);
  const intent = { ...selection, ...readCursor(exchange, query, digest), mayRead, mayWrite, timeoutMs };
  if (exchange.audit?.holds(() => serveUndo(exchange, services, counts))) return;
  const cursor = query.take("cursor");
  services.undo(intent, (outcome) => {
    const ownAction = outcome.kind === "failed" ? intent.attribution?.action : outcome.action;
    const name = `${permissions.principal.name} ${ownAction} ${digest}`;
    if (exchange.audit !== undefined)
      audit(exchange.audit, outcome, counts.add(name, servedPage(cursor, outcome)));
    if (outcome.kind === "failed") return exchange.fail(problemOf(outcome, ""));
    const { keys, action, firstMicros, rest } = outcome;
    const page: ApiType<"UndoPage"> = {
      ...summaryOf(keys),
      index_keys: outcome.indexKeys,
      written: outcome.writtenKeys,
      in_doubt: outcome.keysInDoubt,
      ...(firstMicros === undefined ? {} : { first: firstMicros }),
      earliest: outcome.earliestMicros,
      ...(outcome.isWhole && { complete: true }),
      near_limit: outcome.isNearLimit,
      until: outcome.untilMicros,
      resolved: outcome.resolvedMicros,
      action,
      cursor: rest === undefined ? null : recordedCursorOf({ action }, [digest, ...positionFields(rest)]),
    };
    exchange.json(200, "Cache-Control: no-store\r\n", page);
  });
}

function servedPage(cursor: string | undefined, outcome: UndoOutcome): ServedPage {
  if (outcome.kind === "failed")
    return { cursor, written: 0, reported: 0, isInDoubt: outcome.outcome === "unknown" };
  const reported = outcome.keys.filter(({ result }) => result === "restored" || result === "deleted").length;
  return { cursor, written: outcome.writtenKeys, reported, isInDoubt: outcome.keysInDoubt > 0 };
}

/** A write in doubt ends the record as `unknown`, because the next page may go to another server. */
function audit(record: RequestAudit, outcome: UndoOutcome, count: number): void {
  if (outcome.kind === "failed") return;
  const { action, rest, keysInDoubt } = outcome;
  record.note({ count, action, isPartial: rest !== undefined && keysInDoubt === 0 });
  if (keysInDoubt > 0) record.failed("timeout", "unknown");
}

/** @throws Problem */
function rangeIn(query: Query): KeyRange {
  const isAll = query.take("all") === true;
  if (query.take("key.history") === undefined) checkSelector(query, "undo");
  else if (isAll) throw badParameter("all", "cannot be combined with key");
  return readSelectedKeys(query);
}

/** @throws Problem */
function filtersIn(query: Query): Omit<Selection, "keyspace" | "range"> {
  const sinceMicros = query.take("since.time");
  const untilMicros = query.take("until");
  const { by, action } = readAttributionFilter(query);
  const type = query.take("type");
  const isDryRun = query.take("dry_run") === true;
  if (sinceMicros === undefined && !(isDryRun && action !== undefined))
    throw badParameter("since", "required, except in a dry run with action");
  if (untilMicros !== undefined && untilMicros < (sinceMicros ?? 0))
    throw badParameter("until", "must not be before since");
  if (type === "expire") throw badParameter("type", "an expiry cannot be undone; expected put or delete");
  return { sinceMicros, untilMicros, by, action, type, isDryRun };
}

/** A cursor is valid for one selection. With another, an undo would leave out the keys before it. */
function digestOf({ keyspace, range, sinceMicros, by, action, type, isDryRun }: Selection): number {
  const fields = [keyspace, range.start, range.end, sinceMicros, by, action, type, isDryRun];
  return createHash("sha256").update(encode(fields)).digest().readUInt32BE(0);
}

/** @throws Problem bad_parameter */
function readCursor(
  exchange: Exchange,
  query: Query,
  digest: number,
): Pick<UndoIntent, "attribution" | "rest"> {
  const cursor = query.take("cursor");
  if (cursor === undefined) return { attribution: readAttribution(exchange) };
  const read = (f: FieldReader) => ({ digest: f.integer(), position: readPosition(f) });
  const found = isRecordedCursor(cursor) ? readRecordedCursor(exchange, cursor, read) : undefined;
  const untilMicros = found?.rest.position.untilMicros;
  if (found?.rest.digest === digest && (query.take("until") ?? untilMicros) === untilMicros)
    return { attribution: found.attribution, rest: found.rest.position };
  throw new Problem("bad_parameter", 'parameter "cursor": belongs to a request with other parameters');
}

function summaryOf(keys: readonly UndoneKey[]): Pick<ApiType<"UndoPage">, "counts" | "samples" | "skipped"> {
  const results = [...revertedResults, ...skippedResults];
  const counts = Object.fromEntries(results.map((result) => [result, 0])) as Record<
    UndoneKey["result"],
    number
  >;
  const samples: ApiType<"UndoneKey">[] = [];
  const skipped: ApiType<"UndoneKey">[] = [];
  for (const undone of keys) {
    const { key, result, value } = undone;
    counts[result] += 1;
    if (skippedResults.some((reason) => reason === result)) skipped.push(skippedView(undone));
    else if (counts[result] <= samplesMax)
      samples.push({
        key: jsonOfBytes(key),
        result,
        ...(value && result === "restored" && { value: jsonOfBytes(value) }),
      });
  }
  return { counts, samples, skipped };
}

function skippedView({ key, result, value, earlier }: UndoneKey): ApiType<"UndoneKey"> {
  return {
    key: jsonOfBytes(key),
    result,
    ...(value && { value: jsonOfBytes(value) }),
    ...(earlier && { at: earlier.micros }),
    ...(earlier?.exists === false && { absent: true }),
  };
}
