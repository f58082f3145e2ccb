import { type Backoff, backoffMs } from "#client/shared";
import { type AdminRequest, type ApiType, type NodeId, noBytes } from "#proto";
import type { AdminOutcome } from "#router/routing";
import { Places } from "#runtime";
import type { Operation } from "../../api/operation.ts";
import type { QueryName } from "../../api/parameters.ts";
import { Problem } from "../../api/problem.ts";
import { type AccessLevel, authorise } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { checkKey } from "../../request/data-request.ts";
import { decodeText } from "../../request/escapes.ts";
import { idempotencyKey } from "../../request/idempotency-key.ts";
import { keyOf } from "../../request/json-body.ts";
import { requirePlace } from "../../request/places.ts";
import type { Query } from "../../request/query.ts";
import type { Target } from "../../request/target.ts";
import { type Exchange, fieldValue } from "../../server/exchange.ts";
import type { ServerExchange } from "../../server/server-exchange.ts";
import type { HandlerContext } from "../context.ts";
import { EventStreams } from "./event-streams.ts";
import { sendTokenRequest, type TokenRequestOptions } from "./tokens.ts";

/** The pause between polls of an operation, for `wait=true`. */
const pollBackoff: Backoff = { minMs: 50, maxMs: 1_000 };
const streamsMax = 256;

export type JsonObject = Readonly<Record<string, unknown>>;

export type AdminOptions = HandlerContext & TokenRequestOptions;

/** The admin API. Decodes each request, forwards it to the placement leader, and returns the result. */
export class AdminHandlers {
  readonly #options: AdminOptions;
  readonly #streams: EventStreams;
  /** The event streams, including those that are still fetching their first events. */
  readonly #places = new Places(streamsMax, "event streams are open");

  constructor(options: AdminOptions) {
    this.#options = options;
    this.#streams = new EventStreams(options.router, options.clock);
  }

  /** The number of open event streams. */
  get streams(): number {
    return this.#streams.count;
  }

  /** Ends the streams. */
  close(): void {
    this.#streams.close();
  }

  /**
   * @param body - already validated against the operation's schema
   * @throws Problem
   */
  serve(exchange: ServerExchange, body: JsonObject): void {
    if (exchange.operation?.placementOperation === "events.list") {
      this.#events(exchange);
      return;
    }
    const { query, parameters } = readAdminHead(exchange);
    const request = readRequest(exchange, parameters, body);
    const timeoutMs = query.timeoutMs();
    const deadlineMs = this.#options.clock.nowMs() + timeoutMs;
    if (isForTokens(exchange)) {
      sendTokenRequest(request, timeoutMs, this.#options, (outcome, isReplay = false) => {
        exchange.audit?.note({ isReplay });
        this.#respond(exchange, outcome);
      });
      return;
    }
    this.#options.router.admin(request, timeoutMs, (outcome) => {
      const id = operationOf(outcome);
      if (id === undefined || query.take("wait") !== true) this.#respond(exchange, outcome);
      else this.#wait(exchange, { id, outcome, deadlineMs, pauses: 0 });
    });
  }

  /** Polls an operation until it finishes. At the deadline, sends the response with which it started. */
  #wait(exchange: ServerExchange, waiting: Waiting): void {
    const { id, outcome, deadlineMs, pauses } = waiting;
    exchange.isLongPoll = true;
    const { clock, router } = this.#options;
    const leftMs = deadlineMs - clock.nowMs();
    if (exchange.response.destroyed) return;
    if (leftMs < pollBackoff.minMs) {
      this.#respond(exchange, outcome);
      return;
    }
    const request = { operation: "operations.get", parameters: { id } };
    router.admin(request, leftMs, (now) => {
      if (now.kind === "ok" && stateOf(now.body) !== "running") {
        const replayed = outcome.kind === "ok" && outcome.replayed === true;
        this.#respond(exchange, { ...now, status: 200, ...(replayed && { replayed }) });
        return;
      }
      const pauseMs = Math.min(backoffMs(pollBackoff, pauses), leftMs);
      clock.after(pauseMs, () => this.#wait(exchange, { ...waiting, pauses: pauses + 1 }));
    });
  }

  /** Sends events as a stream or, as JSON, the events so far. */
  #events(exchange: ServerExchange): void {
    const { headers, method, response } = exchange;
    authorise(exchange.permissions, "read");
    const query = exchange.query();
    const type = requireType(exchange, "text/event-stream", "application/json");
    const { id: shard } = pathParameters(exchange.target);
    const timeoutMs = query.timeoutMs();
    const since = lastEventId(headers["last-event-id"]) ?? query.take("since") ?? 0;
    const streams = type === "text/event-stream";
    const { name } = exchange.permissions.principal;
    if (streams) requirePlace(this.#places, name);
    if (streams && !response.destroyed) response.once("close", this.#places.take(name));
    const last = query.take("last");
    const withRoutine = query.take("routine") ?? true;
    const parameters = {
      since,
      ...(shard === undefined ? {} : { shard }),
      ...(last === undefined ? {} : { last }),
      ...(withRoutine ? {} : { routine: false }),
    };
    this.#options.router.admin({ operation: "events.list", parameters }, timeoutMs, (outcome) => {
      if (!streams || outcome.kind !== "ok") {
        this.#respond(exchange, outcome);
        return;
      }
      if (response.destroyed) return;
      if (!exchange.open(200, `${this.#head(outcome)}Content-Type: text/event-stream\r\n`)) return;
      if (method === "HEAD") response.end();
      else this.#streams.add(exchange, { since, shard, withRoutine }, outcome.body);
    });
  }

  #head({ servedBy }: AdminOutcome): string {
    return `${this.#servedHead(servedBy)}Cache-Control: no-store\r\n`;
  }

  #servedHead(node: NodeId | undefined): string {
    return `Kvorum-Served-By: ${this.#options.nodeName(node)}\r\n`;
  }

  #respond(exchange: Exchange, outcome: AdminOutcome): void {
    if (outcome.kind === "ok") {
      let head = this.#head(outcome);
      const id = operationOf(outcome);
      // Do not report a replay under an idempotency key that the router generated for its own retries.
      const keyed = exchange.headers["idempotency-key"] !== undefined;
      if (outcome.replayed === true && keyed) head += "Idempotent-Replay: true\r\n";
      if (outcome.status === 202 && id !== undefined) {
        head += `Location: /v1/admin/operations/${fieldValue(id)}\r\n`;
      }
      exchange.json(outcome.status, head, outcome.body);
      return;
    }
    const { code, detail, extra: fields, servedBy } = outcome;
    const head = this.#servedHead(servedBy);
    const retryAfterMs = code === "unavailable" ? 1_000 : undefined;
    exchange.fail(new Problem(code, detail, { head, fields, outcome: outcome.outcome, retryAfterMs }));
  }
}

interface Waiting {
  readonly id: string;
  /** The outcome of the request that started the operation. */
  readonly outcome: AdminOutcome;
  readonly deadlineMs: number;
  readonly pauses: number;
}

/**
 * Authorises an admin request, and reads its path and query parameters.
 * @throws Problem
 */
export function readAdminHead(exchange: Exchange): {
  readonly query: Query;
  readonly parameters: JsonObject;
} {
  authorise(exchange.permissions, neededLevel(exchange));
  const query = exchange.query();
  requireType(exchange, "application/json");
  return {
    query,
    parameters: {
      ...pathParameters(exchange.target),
      ...queryParameters(exchange.operation?.query ?? [], query),
    },
  };
}

/** An archiver needs no write access, so that a leak of its token cannot change the data (R94, R95). */
function neededLevel(exchange: Exchange): AccessLevel {
  const operation = exchange.operation?.placementOperation;
  if (operation === "archives.report") return "read";
  if (operation === "tokens.export") return "backup";
  return exchange.isWrite || isForTokens(exchange) ? "admin" : "read";
}

function isForTokens({ operation }: Exchange): boolean {
  return operation?.placementOperation?.startsWith("tokens.") === true;
}

/** @throws Problem */
function readRequest(exchange: Exchange, fromUrl: JsonObject, body: JsonObject): AdminRequest {
  const { isWrite, operation } = exchange;
  if (operation?.placementOperation === undefined)
    throw new Error("an admin operation must name its placement operation");
  const parameters: Record<string, unknown> = { ...fromUrl, ...bodyParameters(operation, body) };
  if (operation.placementOperation === "archives.report")
    parameters["by"] = exchange.permissions.principal.name;
  const key = idempotencyKey(exchange);
  // A dry run changes nothing, so it needs no idempotency record.
  if (isWrite && key !== undefined && parameters["dry_run"] !== true) parameters["idempotency_key"] = key;
  const audit = exchange.audit?.ifApplied;
  return { operation: operation.placementOperation, parameters, ...(audit && { audit }) };
}

interface PathParameters {
  readonly name?: string;
  readonly id?: number;
}

/** @throws Problem bad_request, not_found */
function pathParameters({ captured: { name, id } }: Target): PathParameters {
  if (name !== undefined) return { name: segment(name) };
  if (id === undefined) return {};
  const text = segment(id);
  const number = /^[1-9]\d{0,15}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(number)) return { id: number };
  throw new Problem("not_found", `invalid id ${JSON.stringify(text)}`);
}

function segment(raw: string): string {
  const text = decodeText(raw);
  if (text === undefined) throw new Problem("bad_request", "the path has an invalid escape or is not UTF-8");
  return text;
}

/**
 * The query parameters to forward: all but `timeout` and `wait`, which are handled here.
 * @throws Problem
 */
function queryParameters(names: readonly QueryName[], query: Query): Record<string, unknown> {
  const parameters: Record<string, unknown> = {};
  for (const name of names) {
    const value = name === "key" ? (query.take(name) ?? noBytes) : query.take(name);
    if (name === "key") checkKey(value as Buffer);
    if (value !== undefined && name !== "timeout" && name !== "wait") parameters[name] = value;
  }
  return parameters;
}

/** @throws Problem */
function bodyParameters({ body: schema }: Operation, body: JsonObject): JsonObject {
  if (schema === "Settings") return { changes: body };
  if (schema !== "Split") return body;
  const { at, ...rest } = body as ApiType<"Split">;
  return at === undefined ? rest : { at: keyOf("at", at) };
}

/**
 * Parses the header that an EventSource sends when it reconnects.
 * @throws Problem bad_parameter
 */
function lastEventId(header: string | readonly string[] | undefined): number | undefined {
  if (header === undefined || header === "") return undefined;
  const id = /^\d{1,16}$/.test(String(header)) ? Number(header) : Number.NaN;
  if (Number.isSafeInteger(id)) return id;
  throw new Problem("bad_parameter", "header Last-Event-ID: must be the id of an event");
}

function operationOf(outcome: AdminOutcome): string | undefined {
  if (outcome.kind !== "ok") return undefined;
  const { body } = outcome;
  const id: unknown =
    typeof body === "object" && body !== null && "operation" in body ? body.operation : undefined;
  return typeof id === "string" ? id : undefined;
}

function stateOf(body: unknown): unknown {
  return typeof body === "object" && body !== null && "state" in body ? body.state : undefined;
}
