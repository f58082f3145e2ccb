import {
  type ApiType,
  attributionBytesMax,
  isAttributionText,
  keyAfter,
  type ListedVersion,
  type VersionKind,
  type VersionSelection,
} from "#proto";
import { beforeWindow, type KeyRange } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import { authoriseRange } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { base64OfBytes, jsonOfBytes } from "../../request/byte-values.ts";
import { checkKey, readRequest } from "../../request/data-request.ts";
import { readBounds } from "../../request/key-range.ts";
import { badParameter, type Query } from "../../request/query.ts";
import { acceptsParts } from "../../request/switches.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { HandlerContext } from "../context.ts";
import { headOfMany, problemOf, servedHead } from "../failures.ts";
import { headFields } from "../results.ts";
import { historyCursorOf, readHistoryCursor } from "./history-cursor.ts";

const defaultLimit = 100;
const kindsOfType: Readonly<Record<ApiType<"Version">["type"], readonly VersionKind[]>> = {
  put: ["put", "touch"],
  delete: ["delete"],
  expire: ["expire"],
};

/**
 * `GET /v1/history`: one page of the changes of a key or a range.
 * @throws Problem
 */
export function serveHistory(exchange: Exchange, { router, nodeName }: HandlerContext): void {
  requireType(exchange, "application/json");
  const { keyspace, permissions, query, timeoutMs } = readRequest(exchange);
  const range = readSelectedKeys(query);
  authoriseRange(permissions, "read", range);
  const selection = readSelection(query);
  const { order, sinceMicros = 0 } = selection;
  const untilMicros = query.take("until");
  if (untilMicros !== undefined && untilMicros < sinceMicros) throw badParameter("until", "is before since");
  const cursor = query.take("cursor");
  const { position, part } = cursor === undefined ? {} : readHistoryCursor(cursor, order);
  const bytes = query.take("encoding") === "base64" ? base64OfBytes : jsonOfBytes;
  const isAbandoned = (): boolean => exchange.hasClientEnded();
  const intent = {
    keyspace,
    range,
    untilMicros,
    position,
    part,
    acceptsParts: acceptsParts(exchange),
    timeoutMs,
    isAbandoned,
    requester: exchange,
    ...selection,
  };
  router.versions(intent, (outcome) => {
    if (outcome.kind === "failed") return exchange.fail(problemOf(outcome, servedHead(outcome, nodeName)));
    const { versions, rest, earliestMicros: earliest } = outcome;
    const head = headOfMany(outcome, nodeName);
    // An interval that reaches into the window is listed as far as it does, and `earliest` says how far.
    if (untilMicros !== undefined && untilMicros < earliest)
      return exchange.fail(problemOf(beforeWindow(untilMicros, earliest), head));
    const size = versions.reduce((sum, { key, after }) => sum + key.length + (after?.value.length ?? 0), 0);
    if (!exchange.admitRead(size)) return;
    const items = versions.map((version) => itemOf(version, bytes));
    const parts = outcome.parts?.map((other) => historyCursorOf({ position, part: other }, order));
    const page = {
      items,
      cursor:
        rest === undefined ? null : historyCursorOf({ position: rest, part: outcome.part ?? part }, order),
      earliest,
      ...(outcome.isWhole && { complete: true }),
      ...(parts && { parts }),
    };
    exchange.json(200, `${head}Cache-Control: no-cache\r\n`, page);
  });
}

/** @throws Problem */
export function readSelectedKeys(query: Query): KeyRange {
  const key = query.take("key.history");
  if (key === undefined) return readBounds(query);
  if ((query.take("prefix") ?? query.take("start") ?? query.take("end")) !== undefined)
    throw new Problem("bad_parameter", "key cannot be combined with prefix, start or end");
  checkKey(key);
  return { start: key, end: keyAfter(key) };
}

/** @throws Problem bad_parameter */
export function readAttributionFilter(query: Query): Pick<VersionSelection, "by" | "action"> {
  const [by, action] = (["by", "action"] as const).map((name) => {
    const text = query.take(name);
    if (text === undefined || (text !== "" && isAttributionText(text))) return text;
    throw badParameter(name, `must be 1 to ${attributionBytesMax} visible ASCII characters`);
  });
  return { by, action };
}

/** @throws Problem bad_parameter */
function readSelection(query: Query): VersionSelection {
  const { by, action } = readAttributionFilter(query);
  const type = query.take("type");
  return {
    order: query.take("order.history") ?? "time",
    sinceMicros: query.take("since.time"),
    by,
    action,
    kinds: type && kindsOfType[type],
    rows: query.take("values") === "false" ? "none" : "after",
    limit: query.take("limit") ?? defaultLimit,
  };
}

function itemOf(
  { key, kind, micros, revision, after, by, action }: ListedVersion,
  bytes: (value: Uint8Array) => unknown,
): object {
  return {
    key: bytes(key),
    type: kind === "touch" ? "put" : kind,
    time: micros,
    revision,
    ...(after && { value: bytes(after.value), ...headFields(after) }),
    ...(by === "" ? {} : { by }),
    ...(action === "" ? {} : { action }),
  };
}
