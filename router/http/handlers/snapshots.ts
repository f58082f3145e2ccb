import { isName, systemKeyspace } from "#proto";
import type { Failure, KeyRange } from "#router/routing";
import { Problem } from "../api/problem.ts";
import { authoriseRange, type Grant, grantWithin } from "../auth/access.ts";
import { requireType } from "../request/accept.ts";
import { rejectConditions } from "../request/conditions.ts";
import { parseJsonObject } from "../request/json-body.ts";
import { rangeOf } from "../request/key-range.ts";
import { OperationFields } from "../request/operation-fields.ts";
import type { Exchange } from "../server/exchange.ts";
import type { ServerExchange } from "../server/server-exchange.ts";
import type { Backend } from "../server/service.ts";
import { type NodeName, problemOf, servedHead } from "./failures.ts";

const ttlMsDefault = 60_000;

export interface SnapshotOptions {
  readonly router: Pick<Backend["router"], "snapshots">;
  readonly nodeName: NodeName;
}

/** `/v1/snapshots`: opens, renews and deletes snapshots. Each request needs read access to all that the snapshot covers. */
export class SnapshotHandlers {
  readonly #options: SnapshotOptions;

  constructor(options: SnapshotOptions) {
    this.#options = options;
  }

  /** @throws Problem if the request is invalid */
  open(exchange: ServerExchange, body: Uint8Array): void {
    const timeoutMs = readHead(exchange);
    const given = parseJsonObject(exchange, body);
    const fields = new OperationFields(given, ["keyspaces", "prefix", "start", "end", "ttl"]);
    const scope = {
      keyspaces: keyspacesIn("keyspaces" in given ? given.keyspaces : ["default"]),
      range: rangeOf(
        (name) => fields.has(name),
        (name) => fields.bytes(name),
      ),
    };
    const ttlMs = fields.has("ttl") ? fields.ttlMs() : ttlMsDefault;
    authoriseScope(exchange.grant, scope);
    this.#options.router.snapshots.open({ ...scope, ttlMs, timeoutMs }, (outcome) => {
      if (outcome.kind === "failed") return this.#fail(exchange, outcome);
      const { id, expiresMs } = outcome;
      exchange.json(201, this.#head, { id, expires: new Date(expiresMs).toISOString() });
    });
  }

  /** @throws Problem if the request is invalid */
  renew(exchange: ServerExchange, body: Uint8Array): void {
    const request = this.#readRequest(exchange);
    if (Object.keys(parseJsonObject(exchange, body)).length > 0)
      throw new Problem(
        "bad_parameter",
        "a renewal takes no fields: the snapshot keeps the TTL that it was opened with",
      );
    this.#options.router.snapshots.renew(request, (outcome) => {
      if (outcome.kind === "failed") this.#fail(exchange, outcome);
      else exchange.json(200, this.#head, { expires: new Date(outcome.expiresMs).toISOString() });
    });
  }

  /** @throws Problem if the request is invalid */
  delete(exchange: ServerExchange): void {
    this.#options.router.snapshots.close(this.#readRequest(exchange), (outcome) => {
      // Some shards may have closed the snapshot already.
      if (outcome.kind === "failed") this.#fail(exchange, { outcome: "unknown", ...outcome });
      else exchange.json(200, this.#head, { deleted: outcome.existed });
    });
  }

  #readRequest(exchange: ServerExchange): { readonly id: string; readonly timeoutMs: number } {
    const timeoutMs = readHead(exchange);
    const id = exchange.target.captured["snapshot"] ?? "";
    const scope = this.#options.router.snapshots.scopeOf(id);
    if (scope === undefined)
      throw new Problem("bad_parameter", "the path does not contain the id of a snapshot");
    authoriseScope(exchange.grant, scope);
    return { id, timeoutMs };
  }

  get #head(): string {
    return servedHead({ attempts: 0 }, this.#options.nodeName);
  }

  #fail(exchange: Exchange, failure: Failure): void {
    exchange.fail(problemOf(failure, servedHead(failure, this.#options.nodeName)));
  }
}

/** Checks the headers and the query. @returns the timeout in ms @throws Problem */
function readHead(exchange: ServerExchange): number {
  requireType(exchange, "application/json");
  rejectConditions(exchange.headers, "idempotency-key");
  exchange.timeoutMs = exchange.query().timeoutMs();
  return exchange.timeoutMs;
}

/** @param scope.keyspaces - undefined stands for a keyspace that is not known here, which no restricted token covers */
function authoriseScope(
  grant: Grant,
  { keyspaces, range }: { readonly keyspaces: readonly (string | undefined)[]; readonly range: KeyRange },
): void {
  for (const name of keyspaces)
    authoriseRange(name === undefined ? grant : grantWithin(grant, name), "read", range);
}

/** @throws Problem */
function keyspacesIn(value: unknown): readonly string[] {
  if (!Array.isArray(value) || !value.every((name) => typeof name === "string"))
    throw new Problem("bad_parameter", 'field "keyspaces": must be an array of keyspace names');
  const invalid = value.find((name) => !isName(name) || name === systemKeyspace);
  if (invalid === undefined) return value;
  throw new Problem(
    "no_such_keyspace",
    `${JSON.stringify(invalid.slice(0, 128))} is not a valid keyspace name`,
  );
}
