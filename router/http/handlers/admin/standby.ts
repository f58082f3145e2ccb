import { type ApiType, contentTypeBytesMax, type SchemaName, standbyChangeBytesMax } from "#proto";
import { type Failure, isFailure, type TxnRequest } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import { authorise } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { bytesIn } from "../../request/byte-values.ts";
import { rejectConditions } from "../../request/conditions.ts";
import { defaultContentType } from "../../request/data-request.ts";
import { keyOf, parseJsonObject } from "../../request/json-body.ts";
import { compileValidator, schemaRef } from "../../request/validation.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { HandlerContext } from "../context.ts";
import { problemOf, servedHead } from "../failures.ts";

/**
 * `/v1/admin/standby`, `/v1/admin/promote` and `/v1/admin/floor`. All methods throw `Problem` if the request
 * is invalid.
 */
export class StandbyHandlers {
  readonly #context: HandlerContext;

  constructor(context: HandlerContext) {
    this.#context = context;
  }

  state(exchange: Exchange, body: Uint8Array): void {
    const { standby } = this.#context.services;
    const timeoutMs = readHead(exchange);
    if (!exchange.isWrite) standby.status(timeoutMs, this.#responder(exchange));
    else standby.enter(readBody(exchange, body, "NewStandby"), timeoutMs, this.#responder(exchange));
  }

  apply(exchange: Exchange, body: Uint8Array): void {
    const timeoutMs = readHead(exchange);
    const { revision, position, changes } = readBody(exchange, body, "StandbyChanges");
    if (position.phase === "promoted")
      throw new Problem("bad_parameter", 'field "position.phase": only a promotion sets promoted');
    const ops = opsOf(changes, this.#context.limits().maxValueBytes);
    this.#context.services.standby.apply({ revision, position, ops }, timeoutMs, this.#responder(exchange));
  }

  keyspace(exchange: Exchange, body: Uint8Array): void {
    const timeoutMs = readHead(exchange);
    const request = readBody(exchange, body, "StandbyKeyspace");
    if ((request.create === undefined) === (request.delete === undefined))
      throw new Problem("bad_parameter", 'the body must have either "create" or "delete"');
    this.#context.services.standby.changeKeyspace(request, timeoutMs, this.#responder(exchange));
  }

  contact(exchange: Exchange, body: Uint8Array): void {
    const timeoutMs = readHead(exchange);
    const report = readBody(exchange, body, "ReplayerReport");
    this.#context.services.standby.contact(report, timeoutMs, this.#responder(exchange));
  }

  promote(exchange: Exchange, body: Uint8Array): void {
    const timeoutMs = readHead(exchange);
    const request = readBody(exchange, body, "Promotion");
    this.#context.services.standby.promote(request, timeoutMs, this.#responder(exchange));
  }

  floor(exchange: Exchange, body: Uint8Array): void {
    const timeoutMs = readHead(exchange);
    const request = readBody(exchange, body, "RevisionFloor");
    this.#context.router.raiseFloor({ ...request, timeoutMs }, this.#responder(exchange));
  }

  #responder(exchange: Exchange): (outcome: object | Failure) => void {
    const head = servedHead({ attempts: 0 }, this.#context.nodeName);
    return (outcome) => {
      if (isFailure(outcome)) exchange.fail(problemOf(outcome, head));
      else exchange.json(200, `${head}Cache-Control: no-store\r\n`, outcome);
    };
  }
}

/** @returns the timeout in ms */
function readHead(exchange: Exchange): number {
  authorise(exchange.permissions, exchange.isWrite ? "admin" : "read");
  requireType(exchange, "application/json");
  rejectConditions(exchange.headers, "idempotency-key");
  exchange.timeoutMs = exchange.query().timeoutMs();
  return exchange.timeoutMs;
}

function readBody<Name extends SchemaName>(exchange: Exchange, body: Uint8Array, name: Name): ApiType<Name> {
  const value = parseJsonObject(exchange, body);
  const verdict = compileValidator({ schema: schemaRef(name) })(value);
  if (verdict !== true) throw verdict.error;
  return value as ApiType<Name>;
}

function opsOf(changes: ApiType<"StandbyChanges">["changes"], maxValueBytes: number): TxnRequest["then"] {
  let bytes = 0;
  const ops = changes.map((change, i): TxnRequest["then"][number] => {
    const { keyspace, content_type: contentType = defaultContentType, expires_ms: ms } = change;
    const key = keyOf(`changes.${i}.key`, change.key);
    bytes += key.length;
    if (change.value === undefined) return { kind: "delete", keyspace, key };
    const value = bytesIn(change.value);
    if (value === undefined || !isContentType(contentType))
      throw new Problem("bad_parameter", `field "changes.${i}": has an invalid value or content type`);
    if (value.length > maxValueBytes) {
      const detail = `a value in keyspace ${keyspace} has ${value.length} bytes, above this cluster's limit of ${maxValueBytes}; raise it with: kvorum config set max_value_bytes=${value.length}`;
      throw new Problem("value_too_large", detail);
    }
    bytes += value.length;
    const lifetime = ms === undefined ? undefined : ({ kind: "until", ms } as const);
    return { kind: "put", keyspace, key, value, contentType, lifetime };
  });
  if (bytes <= standbyChangeBytesMax) return ops;
  throw new Problem("request_too_large", `the keys and values exceed ${standbyChangeBytesMax} bytes`);
}

/** A content type is returned in a header, so it must not hold a line break. */
function isContentType(text: string): boolean {
  return Buffer.byteLength(text) <= contentTypeBytesMax && /^[\t\x20-\x7e\x80-\xff]*$/.test(text);
}
