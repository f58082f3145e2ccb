import type { RangeDeleteOutcome, Router, ScannedItem, ScanOutcome } from "#router/routing";
import { Problem } from "../api/problem.ts";
import { authoriseRange } from "../auth/access.ts";
import { requireType } from "../request/accept.ts";
import { readAttribution } from "../request/attribution.ts";
import { base64OfBytes, jsonOfBytes } from "../request/byte-values.ts";
import { rejectConditions } from "../request/conditions.ts";
import { readFreshness, readRequest } from "../request/data-request.ts";
import { cursorOf, readKeyRange } from "../request/key-range.ts";
import type { Query } from "../request/query.ts";
import type { Exchange } from "../server/exchange.ts";
import type { ServerExchange } from "../server/server-exchange.ts";
import { headOfMany, type NodeName, problemOf, servedHead } from "./failures.ts";
import { headFields } from "./results.ts";
import { bytesOfItems, ScanLines, scannedHead } from "./scan-lines.ts";

const types = { page: "application/json", lines: "application/x-ndjson" } as const;
const pageSize = { limit: 100, maxBytes: 4 * 1024 * 1024 };

export interface ScanOptions {
  readonly router: Pick<Router, "scan" | "deleteRange">;
  readonly nodeName: NodeName;
}

/** `/v1/scan`: reads a range of keys in order, as a page or as a stream, or deletes the range. */
export class ScanHandler {
  readonly #options: ScanOptions;
  #isClosing = false;

  constructor(options: ScanOptions) {
    this.#options = options;
  }

  /** Makes each running stream end with an error and a cursor from which to resume. */
  close(): void {
    this.#isClosing = true;
  }

  /** @throws Problem if the request is invalid */
  serve(exchange: ServerExchange): void {
    const offered = exchange.isWrite ? [types.page] : Object.values(types);
    const type = requireType(exchange, ...offered);
    if (exchange.isWrite) this.#delete(exchange);
    else this.#scan(exchange, type === types.lines);
  }

  #scan(exchange: ServerExchange, asLines: boolean): void {
    const { keyspace, grant, query, timeoutMs } = readRequest(exchange);
    const reverse = query.take("reverse") === true;
    const range = readKeyRange(query, reverse);
    authoriseRange(grant, "read", range);
    const keysOnly = query.take("keys_only") === true;
    const write = writerFor(query, keysOnly);
    const limit = query.take("limit");
    const spec = { keyspace, range, reverse, keysOnly, timeoutMs, ...readFreshness(query) };
    if (asLines) {
      const options = { ...this.#options, write, isClosing: () => this.#isClosing };
      new ScanLines(options, exchange, spec, limit ?? Number.POSITIVE_INFINITY).next();
      return;
    }
    const intent = { ...spec, ...pageSize, ...(limit === undefined ? {} : { limit }) };
    this.#options.router.scan(intent, (outcome) => {
      if (outcome.kind === "failed") return this.#fail(exchange, outcome);
      if (!exchange.admitRead(bytesOfItems(outcome.items))) return;
      const items = outcome.items.map(write).join(",");
      const page = `{"items":[${items}],"cursor":${JSON.stringify(cursorOf(outcome.rest))}}`;
      const head = scannedHead(outcome, this.#options.nodeName);
      exchange.respond(200, `${head}Content-Type: ${types.page}\r\n`, page);
    });
  }

  #delete(exchange: Exchange): void {
    rejectConditions(exchange.headers, "idempotency-key");
    const { keyspace, grant, query, timeoutMs } = readRequest(exchange);
    rejectBody(exchange);
    checkSelector(query);
    const range = readKeyRange(query, false);
    authoriseRange(grant, "write", range);
    const attribution = readAttribution(exchange);
    this.#options.router.deleteRange({ keyspace, range, attribution, timeoutMs }, (outcome) => {
      if (outcome.kind === "failed") return this.#fail(exchange, outcome);
      const { deleted, rest } = outcome;
      exchange.json(200, headOfMany(outcome, this.#options.nodeName), { deleted, cursor: cursorOf(rest) });
    });
  }

  #fail(exchange: Exchange, failure: Extract<ScanOutcome | RangeDeleteOutcome, { kind: "failed" }>): void {
    exchange.fail(problemOf(failure, servedHead(failure, this.#options.nodeName)));
  }
}

function writerFor(query: Query, keysOnly: boolean): (item: ScannedItem) => string {
  const bytes = query.take("encoding") === "base64" ? base64OfBytes : jsonOfBytes;
  return ({ key, stored }) => {
    const value = keysOnly ? {} : { value: bytes(stored.value) };
    return JSON.stringify({ key: bytes(key), ...value, ...headFields(stored) });
  };
}

/** A forgotten parameter must not delete everything. @throws Problem */
function checkSelector(query: Query): void {
  const [prefix, start, end] = [query.take("prefix"), query.take("start"), query.take("end")];
  if (prefix === undefined && start === undefined && end === undefined)
    throw new Problem("bad_parameter", "specify what to delete: prefix, or start and end");
  const selects = [prefix, start, end].some((bytes) => bytes !== undefined && bytes.length > 0);
  const all = query.take("all") === true;
  if (!selects && !all)
    throw new Problem("bad_parameter", 'parameter "all": must be true to delete every key of the keyspace');
  // An empty `start` is how released clients ask for all keys before `end`.
  if (end?.length === 0 && !all)
    throw new Problem(
      "bad_parameter",
      'parameter "end": must not be empty; omit it to delete up to the last key',
    );
}

/** Bounds in a body would be ignored. Some libraries send `{}` or `null` for no body. @throws Problem */
function rejectBody({ headers }: Exchange): void {
  if (Number(headers["content-length"] ?? 0) > "null".length)
    throw new Problem("bad_request", "a range delete takes no body: put prefix, start and end in the query");
}
