import { type AdminRequest, type ApiType, type NodeId, noBytes } from "#proto";
import type { AdminOutcome, Router } from "#router/routing";
import type { Clock } from "#runtime";
import type { Operation } from "../api/operation.ts";
import type { QueryName } from "../api/parameters.ts";
import { Problem } from "../api/problem.ts";
import { authorise } from "../auth/access.ts";
import { requireType } from "../request/accept.ts";
import { checkKey } from "../request/data-request.ts";
import { decodeText } from "../request/escapes.ts";
import { idempotencyKey } from "../request/idempotency-key.ts";
import { keyOf } from "../request/json-body.ts";
import type { Query } from "../request/query.ts";
import type { Target } from "../request/target.ts";
import { type Exchange, fieldValue } from "../server/exchange.ts";
import type { ServerExchange } from "../server/server-exchange.ts";
import { EventStreams } from "./event-streams.ts";

/** Pauses between two looks at an operation that somebody waits for, ms. */
const waitMinMs = 50;
const waitMaxMs = 1_000;
const streamsMax = 256;

export type JsonObject = Readonly<Record<string, unknown>>;

export interface AdminOptions {
  readonly router: Pick<Router, "admin">;
  readonly clock: Clock;
  /** Undefined: this one, for answers that none gave. */
  readonly nodeName: (node: NodeId | undefined) => string;
}

/** Placement's API: decoded, checked, forwarded to placement's leader, passed back. */
export class AdminHandlers {
  readonly #options: AdminOptions;
  readonly #streams: EventStreams;
  /** Event streams whose first events are being asked for. */
  #opening = 0;

  constructor(options: AdminOptions) {
    this.#options = options;
    this.#streams = new EventStreams(options.router, options.clock);
  }

  /** Event streams that are open. */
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
    if (exchange.operation?.asks === "events.list") {
      this.#events(exchange);
      return;
    }
    const { query, parameters } = readAdminHead(exchange);
    const request = readRequest(exchange, parameters, body);
    const timeoutMs = query.timeoutMs();
    const deadlineMs = this.#options.clock.nowMs() + timeoutMs;
    this.#options.router.admin(request, timeoutMs, (outcome) => {
      const id = operationOf(outcome);
      if (id === undefined || query.take("wait") !== true) this.#answer(exchange, outcome);
      else this.#wait(exchange, { id, outcome, deadlineMs, pauseMs: waitMinMs });
    });
  }

  /** Looks at an operation until it is over; past the deadline the answer is the one at its beginning. */
  #wait(exchange: ServerExchange, waiting: Waiting): void {
    const { id, outcome, deadlineMs, pauseMs } = waiting;
    const { clock, router } = this.#options;
    const leftMs = deadlineMs - clock.nowMs();
    if (exchange.response.destroyed) return;
    if (leftMs < waitMinMs) {
      this.#answer(exchange, outcome);
      return;
    }
    const request = { operation: "operations.get", parameters: { id } };
    router.admin(request, leftMs, (now) => {
      if (now.kind === "ok" && stateOf(now.body) !== "running") {
        const replayed = outcome.kind === "ok" && outcome.replayed === true;
        this.#answer(exchange, { ...now, status: 200, replayed });
        return;
      }
      const next = { ...waiting, pauseMs: Math.min(waitMaxMs, pauseMs * 2) };
      clock.after(Math.min(pauseMs, leftMs), () => this.#wait(exchange, next));
    });
  }

  /** As a stream, or what there is by now as JSON. */
  #events(exchange: ServerExchange): void {
    const { headers, method, response } = exchange;
    authorise(exchange.grant, "read");
    const query = exchange.query();
    const type = requireType(exchange, "text/event-stream", "application/json");
    const { id: shard } = pathParameters(exchange.target);
    const timeoutMs = query.timeoutMs();
    const since = lastEventId(headers["last-event-id"]) ?? query.take("since") ?? 0;
    const streams = type === "text/event-stream";
    if (streams && this.#streams.count + this.#opening >= streamsMax) {
      throw new Problem("too_busy", `${streamsMax} event streams are open on this node`, {
        retryAfterMs: 1_000,
      });
    }
    if (streams) this.#opening += 1;
    const parameters = shard === undefined ? { since } : { since, shard };
    this.#options.router.admin({ operation: "events.list", parameters }, timeoutMs, (outcome) => {
      if (streams) this.#opening -= 1;
      if (!streams || outcome.kind !== "ok") {
        this.#answer(exchange, outcome);
        return;
      }
      if (response.destroyed) return;
      if (!exchange.open(200, `${this.#head(outcome)}Content-Type: text/event-stream\r\n`)) return;
      if (method === "HEAD") response.end();
      else this.#streams.add(exchange, since, shard, outcome.body);
    });
  }

  #head({ servedBy }: AdminOutcome): string {
    return `${this.#servedHead(servedBy)}Cache-Control: no-store\r\n`;
  }

  #servedHead(node: NodeId | undefined): string {
    return `Kvorum-Served-By: ${this.#options.nodeName(node)}\r\n`;
  }

  #answer(exchange: Exchange, outcome: AdminOutcome): void {
    if (outcome.kind === "ok") {
      let head = this.#head(outcome);
      const id = operationOf(outcome);
      // A key that the router itself had made is no concern of the caller's.
      const keyed = exchange.headers["idempotency-key"] !== undefined;
      if (outcome.replayed === true && keyed) head += "Idempotent-Replay: true\r\n";
      if (outcome.status === 202 && id !== undefined) {
        head += `Location: /v1/admin/operations/${fieldValue(id)}\r\n`;
      }
      exchange.json(outcome.status, head, outcome.body);
      return;
    }
    const { code, detail, extra, outcome: became } = outcome;
    exchange.fail(
      new Problem(code, detail, {
        head: this.#servedHead(outcome.servedBy),
        ...(became === undefined ? {} : { outcome: became }),
        ...(extra === undefined ? {} : { fields: extra }),
        ...(code === "unavailable" ? { retryAfterMs: 1_000 } : {}),
      }),
    );
  }
}

interface Waiting {
  readonly id: string;
  /** What the change itself was answered with. */
  readonly outcome: AdminOutcome;
  readonly deadlineMs: number;
  readonly pauseMs: number;
}

/**
 * Authorises an admin request, and reads its path and query parameters.
 * @throws Problem
 */
export function readAdminHead(exchange: Exchange): {
  readonly query: Query;
  readonly parameters: JsonObject;
} {
  authorise(exchange.grant, exchange.isWrite ? "admin" : "read");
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

/** @throws Problem */
function readRequest(exchange: Exchange, fromUrl: JsonObject, body: JsonObject): AdminRequest {
  const { isWrite, operation } = exchange;
  if (operation?.asks === undefined) throw new Error("an admin operation must name its placement operation");
  const parameters: Record<string, unknown> = { ...fromUrl, ...bodyParameters(operation, body) };
  const key = idempotencyKey(exchange);
  // A dry run changes nothing: there is nothing to keep a record of.
  if (isWrite && key !== undefined && parameters["dry_run"] !== true) parameters["idempotency_key"] = key;
  return { operation: operation.asks, parameters };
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

/** All but what is for this router alone. @throws Problem */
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

/** What an EventSource sends when it comes back. @throws Problem bad_parameter */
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
