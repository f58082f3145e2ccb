import { type Condition, lifetimeOf, matchesRevision, noBytes, type TxnOp } from "#proto";
import { executeOps, type OpOutcome, type ReadOutcome } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import { authorise } from "../../auth/access.ts";
import { readAttribution } from "../../request/attribution.ts";
import { jsonOfBytes } from "../../request/byte-values.ts";
import { parseConditions, parseWriteConditions } from "../../request/conditions.ts";
import { type KeyedRequest, readContentType, readFreshness, readKeyed } from "../../request/data-request.ts";
import { checkJsonValue, copiesValues } from "../../request/json-value.ts";
import { readWriteKey } from "../../request/key-owner.ts";
import { readLeaseId } from "../../request/lease-id.ts";
import { acceptsParts } from "../../request/switches.ts";
import { readWriteIdentity } from "../../request/write-identity.ts";
import { type Exchange, fieldValue } from "../../server/exchange.ts";
import { announcesBody } from "../../server/linger.ts";
import type { HandlerContext } from "../context.ts";
import { preconditionFailed, problemOf, problemOfRejection, servedHead } from "../failures.ts";
import { PurgeRequest, purgeCursorAfter, unfinishedPurge } from "../ranges/purge.ts";
import { keysChangedBy, resultFields } from "../results.ts";

/** Requests for a single key: `GET`, `HEAD`, `PUT`, `DELETE`, and `POST` for increment and touch. */
export class KeyHandlers {
  readonly #context: HandlerContext;

  constructor(context: HandlerContext) {
    this.#context = context;
  }

  /** @throws Problem if the request is invalid */
  serve(exchange: Exchange, body: Uint8Array): void {
    if (exchange.method === "PUT") this.#put(exchange, body);
    else if (exchange.method === "DELETE") this.#delete(exchange);
    else if (exchange.method === "POST") this.#post(exchange);
    else this.#get(exchange);
  }

  #get(exchange: Exchange): void {
    const { keyspace, permissions, key, query, timeoutMs } = readKeyed(exchange);
    authorise(permissions, "read", key);
    const condition = parseConditions(exchange.headers);
    const { consistency, maxStalenessMs, minRevision, snapshot, at } = readFreshness(query);
    const intent = {
      keyspace,
      key,
      timeoutMs,
      consistency,
      maxStalenessMs,
      minRevision,
      snapshot,
      at,
      requester: exchange,
    };
    this.#context.router.read(intent, (outcome) => this.#respondToRead(exchange, condition, outcome));
  }

  #put(exchange: Exchange, value: Uint8Array): void {
    const request = readKeyed(exchange);
    const { permissions, key, query } = request;
    authorise(permissions, "write", key);
    const contentType = readContentType(exchange);
    if (!copiesValues(exchange)) checkJsonValue(value, contentType);
    const ttlMs = query.take("ttl");
    const lease = query.take("lease");
    const keepsTtl = query.take("keep_ttl") === true;
    if (lease !== undefined && (ttlMs !== undefined || keepsTtl))
      throw new Problem("bad_parameter", "lease cannot be combined with ttl or keep_ttl=true");
    if (keepsTtl && ttlMs !== undefined)
      throw new Problem("bad_parameter", "ttl cannot be combined with keep_ttl=true");
    this.#execute(exchange, request, {
      kind: "put",
      key,
      value,
      contentType,
      lifetime: keepsTtl ? { kind: "kept" } : lifetimeOf(ttlMs),
      lease: lease === undefined ? undefined : readLeaseId(lease, 'parameter "lease"'),
      condition: parseWriteConditions(exchange.headers),
    });
  }

  #delete(exchange: Exchange): void {
    const request = readKeyed(exchange);
    const { keyspace, permissions, key, query, timeoutMs } = request;
    const purges = query.take("purge") === true;
    authorise(permissions, purges ? "admin" : "write", key);
    const op = { kind: "delete", key, condition: parseWriteConditions(exchange.headers) } as const;
    const purge = purges ? new PurgeRequest(this.#context, { keyspace, keys: key, timeoutMs }) : undefined;
    this.#execute(exchange, request, op, purge);
  }

  #post(exchange: Exchange): void {
    const request = readKeyed(exchange);
    authorise(request.permissions, "write", request.key);
    if (announcesBody(exchange.headers)) {
      throw new Problem("bad_request", "a POST to a key takes no body; use PUT to write a value");
    }
    this.#execute(exchange, request, readChange(request, exchange));
  }

  #execute(exchange: Exchange, request: KeyedRequest, op: TxnOp, purge?: PurgeRequest): void {
    const { keyspace, query, timeoutMs } = request;
    const { router } = this.#context;
    const { id, client } = readWriteIdentity(exchange, query);
    const owned = readWriteKey(exchange, keyspace, id, op);
    const sender = readAttribution(exchange);
    const attribution = purge === undefined ? sender : purge.attributionOf(sender);
    const continuesPurge = op.kind === "delete" && acceptsParts(exchange);
    if (exchange.audit?.holds(() => this.#execute(exchange, request, op, purge))) return;
    const { isRebuild } = exchange;
    const intent = {
      keyspace,
      ops: [op],
      timeoutMs,
      id: owned?.id ?? id,
      owner: owned?.owner,
      client,
      attribution,
      isRebuild,
      requester: exchange,
    };
    executeOps(router, intent, (outcome) => {
      exchange.audit?.note({ count: keysChangedBy(outcome) });
      if (purge === undefined || outcome.kind !== "deleted") return this.#respondToWrite(exchange, outcome);
      purge.run((purged) => {
        const cursor = purgeCursorAfter(purged);
        if (cursor === null) return this.#respondToWrite(exchange, outcome);
        if (!continuesPurge) return exchange.fail(unfinishedPurge(purged));
        const { deleted, revision } = outcome;
        exchange.audit?.note({ isPartial: true });
        exchange.json(200, servedHead(outcome, this.#context.nodeName), {
          deleted,
          revision,
          cursor,
        });
      });
    });
  }

  #respondToWrite(exchange: Exchange, outcome: OpOutcome): void {
    const head = servedHead(outcome, this.#context.nodeName);
    switch (outcome.kind) {
      case "put": {
        const { revision } = outcome;
        exchange.respond(200, `${head}ETag: "${revision}"\r\n${jsonHead}`, `{"revision":${revision}}`);
        return;
      }
      case "deleted": {
        const { deleted, revision } = outcome;
        exchange.respond(200, head + jsonHead, `{"deleted":${deleted},"revision":${revision}}`);
        return;
      }
      case "rejected":
        exchange.fail(problemOfRejection(outcome, head));
        return;
      case "failed":
        exchange.fail(problemOf(outcome, head));
        return;
      case "counted":
      case "touched":
        exchange.json(200, `${head}ETag: "${outcome.revision}"\r\n`, resultFields(outcome, jsonOfBytes));
        return;
      default:
        exchange.fail(new Problem("internal", "a write returned the result of a read", { head }));
    }
  }

  #respondToRead(exchange: Exchange, condition: Condition | undefined, outcome: ReadOutcome): void {
    let head = servedHead(outcome, this.#context.nodeName);
    if (outcome.kind === "failed") {
      exchange.fail(problemOf(outcome, head));
      return;
    }
    if (outcome.stalenessMs !== undefined) {
      head += `Kvorum-Staleness-Ms: ${Math.ceil(outcome.stalenessMs)}\r\n`;
    }
    // Preconditions are ignored where the response without them would be an error (RFC 9110, 13.2.1).
    if (outcome.kind === "absent") {
      exchange.fail(new Problem("not_found", "the key does not exist", { head }));
      return;
    }
    const { revision, contentType, expiresMs, lease, value } = outcome.stored;
    if (condition?.match !== undefined && !matchesRevision(condition.match, revision)) {
      exchange.fail(preconditionFailed(revision, head));
      return;
    }
    head += `ETag: "${revision}"\r\nCache-Control: no-cache\r\n`;
    if (expiresMs !== undefined) head += `Kvorum-Expires: ${new Date(expiresMs).toISOString()}\r\n`;
    if (lease !== undefined) head += `Kvorum-Lease: ${lease}\r\n`;
    if (condition?.noneMatch !== undefined && matchesRevision(condition.noneMatch, revision)) {
      exchange.respond(304, head, noBytes);
      return;
    }
    exchange.respond(200, head + valueHead(contentType), value);
  }
}

const jsonHead = "Content-Type: application/json\r\n";
/** Values are untrusted content. These headers keep a browser from running one as a page of this origin. */
export const sandboxHead: string =
  "X-Content-Type-Options: nosniff\r\nContent-Security-Policy: sandbox; default-src 'none'\r\n";

let lastValueHead: { readonly contentType: string; readonly head: string } | undefined;

/** The headers that describe a value. Consecutive values usually have one type, so the last is cached. */
function valueHead(contentType: string): string {
  if (contentType !== lastValueHead?.contentType) {
    const head = [sandboxHead, "Content-Type: ", fieldValue(contentType), "\r\n"].join("");
    lastValueHead = { contentType, head };
  }
  return lastValueHead.head;
}

/**
 * Parses the increment or touch of a `POST`.
 * @throws Problem
 */
function readChange({ key, query }: KeyedRequest, exchange: Exchange): TxnOp {
  const by = query.take("increment");
  const ttlMs = query.take("ttl");
  const touches = query.take("touch") === true;
  if ((by !== undefined) === touches) {
    throw new Problem("bad_parameter", "a POST to a key needs either increment=N or touch=true&ttl=…");
  }
  const condition = parseWriteConditions(exchange.headers);
  if (by !== undefined) {
    if (condition !== undefined) throw new Problem("bad_request", "an increment cannot have a condition");
    return { kind: "increment", key, by, ttlMs };
  }
  if (ttlMs === undefined) throw new Problem("bad_parameter", 'parameter "ttl": required with touch=true');
  return { kind: "touch", key, lifetime: { kind: "for", ms: ttlMs }, condition };
}
