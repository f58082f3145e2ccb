import { createHash } from "node:crypto";
import { type ApiType, cutNameLength, isName, systemKeyspace } from "#proto";
import {
  type CloseOutcome,
  type Failure,
  type KeyRange,
  type ListedSnapshot,
  type SnapshotRequest,
  staleRoutesText,
} from "#router/routing";
import { Problem } from "../../api/problem.ts";
import { authorise, authoriseRange, type Permissions, permissionsWithin } from "../../auth/access.ts";
import { requireType } from "../../request/accept.ts";
import { jsonOfBytes } from "../../request/byte-values.ts";
import { rejectConditions } from "../../request/conditions.ts";
import { parseJsonObject } from "../../request/json-body.ts";
import { rangeOf } from "../../request/key-range.ts";
import { OperationFields } from "../../request/operation-fields.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { ServerExchange } from "../../server/server-exchange.ts";
import type { HandlerContext } from "../context.ts";
import { problemOf, servedHead } from "../failures.ts";

const ttlMsDefault = 60_000;
const pageItems = 1_000;
/** The name under which shards know a snapshot. No id has this form. */
const cutName = new RegExp(`^[0-9a-f]{${cutNameLength}}$`);

/**
 * Opens, renews, lists and deletes snapshots. A request with an id needs read access to all that the snapshot
 * covers. The list needs admin access, because an id lets a reader delete the snapshot.
 */
export class SnapshotHandlers {
  readonly #context: HandlerContext;

  constructor(context: HandlerContext) {
    this.#context = context;
  }

  /** @throws Problem if the request is invalid */
  open(exchange: ServerExchange, body: Uint8Array): void {
    const timeoutMs = readHead(exchange);
    const given = parseJsonObject(exchange, body);
    const fields = new OperationFields(given, ["keyspaces", "prefix", "start", "end", "ttl", "backup"]);
    const scope = {
      keyspaces: keyspacesIn("keyspaces" in given ? given.keyspaces : ["default"]),
      range: rangeOf(
        (name) => fields.has(name),
        (name) => fields.bytes(name),
      ),
    };
    const ttlMs = fields.has("ttl") ? fields.ttlMs() : ttlMsDefault;
    authoriseScope(exchange.permissions, scope);
    const isBackup = fields.has("backup") && fields.boolean("backup");
    if (isBackup && scope.range.start.length + scope.range.end.length > 0)
      throw new Problem(
        "bad_parameter",
        'field "backup": a backup covers whole keyspaces, so omit prefix, start and end',
      );
    const backupOf = isBackup ? fingerprintOf(exchange.permissions) : undefined;
    const { snapshots } = this.#context.router;
    const owner = shortHashOf(exchange.permissions.principal.name);
    snapshots.open({ ...scope, ttlMs, backupOf, owner, timeoutMs, requester: exchange }, (outcome) => {
      if (outcome.kind === "failed") return this.#fail(exchange, outcome);
      const { id, expiresMs } = outcome;
      // The caller has gone without the id, so the snapshot would take a place until its TTL ends.
      if (exchange.response.destroyed) snapshots.close({ id, timeoutMs }, () => {});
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
    this.#context.router.snapshots.renew(request, (outcome) => {
      if (outcome.kind === "failed") this.#fail(exchange, outcome);
      else exchange.json(200, this.#head, { expires: new Date(outcome.expiresMs).toISOString() });
    });
  }

  /** @throws Problem if the request is invalid */
  delete(exchange: ServerExchange): void {
    this.#context.router.snapshots.close(this.#readRequest(exchange), (outcome) =>
      this.#closed(exchange, outcome),
    );
  }

  /**
   * Like `delete`, but also accepts the name that the list shows in place of an id.
   * @throws Problem
   */
  remove(exchange: ServerExchange): void {
    authorise(exchange.permissions, "admin");
    const name = exchange.target.captured["snapshot"] ?? "";
    if (!cutName.test(name)) return this.delete(exchange);
    const request = { timeoutMs: readHead(exchange), requester: exchange };
    this.#context.router.snapshots.closeNamed(name, request, (outcome) => this.#closed(exchange, outcome));
  }

  #closed(exchange: Exchange, outcome: CloseOutcome): void {
    // Some shards may have closed the snapshot already.
    if (outcome.kind === "failed") this.#fail(exchange, { outcome: "unknown", ...outcome });
    else exchange.json(200, this.#head, { deleted: outcome.existed });
  }

  /** @throws Problem if the request is invalid */
  list(exchange: ServerExchange): void {
    const timeoutMs = readHead(exchange);
    authorise(exchange.permissions, "admin");
    const query = exchange.query();
    const keyspace = query.take("keyspace");
    const after = query.take("cursor") ?? "";
    if (keyspace !== undefined) keyspacesIn([keyspace]);
    if (after !== "" && !cutName.test(after))
      throw new Problem("bad_parameter", 'parameter "cursor": must be the cursor of a page of snapshots');
    this.#context.router.snapshots.list({ keyspace, timeoutMs, requester: exchange }, (outcome) => {
      if (outcome.kind === "failed") return this.#fail(exchange, outcome);
      const rest = outcome.snapshots.filter(({ name }) => name > after);
      const items = rest.slice(0, pageItems).map((snapshot) => this.#jsonOf(snapshot));
      const cursor = rest.length > pageItems ? rest[pageItems - 1]?.name : null;
      exchange.json(200, `${this.#head}Cache-Control: no-store\r\n`, { items, cursor });
    });
  }

  #jsonOf({ name, id = name, keyspaces, shards, ...sums }: ListedSnapshot): ApiType<"ListedSnapshot"> {
    const { start, end } = this.#context.router.snapshots.scopeOf(id)?.range ?? {};
    return {
      id,
      name,
      keyspaces,
      ...(start?.length ? { start: jsonOfBytes(start) } : {}),
      ...(end?.length ? { end: jsonOfBytes(end) } : {}),
      shards,
      opened: new Date(sums.openedMs).toISOString(),
      expires: new Date(sums.expiresMs).toISOString(),
      kept_bytes: sums.keptBytes,
    };
  }

  #readRequest(exchange: ServerExchange): SnapshotRequest {
    const timeoutMs = readHead(exchange);
    const id = exchange.target.captured["snapshot"] ?? "";
    const scope = this.#context.router.snapshots.scopeOf(id);
    if (scope === undefined)
      throw new Problem("bad_parameter", "the path does not contain the id of a snapshot");
    if (scope.keyspaces.includes(undefined) && this.#context.cache.mayBeStale)
      throw new Problem("unavailable", staleRoutesText);
    authoriseScope(exchange.permissions, scope);
    return { id, timeoutMs, requester: exchange };
  }

  get #head(): string {
    return servedHead({ attempts: 0 }, this.#context.nodeName);
  }

  #fail(exchange: Exchange, failure: Failure): void {
    exchange.fail(problemOf(failure, servedHead(failure, this.#context.nodeName)));
  }
}

/** Tells tokens apart. Shards store it, so it is too short to stand for the token. */
function fingerprintOf({ digest }: Permissions): string {
  return digest === undefined ? "" : shortHashOf(digest);
}

function shortHashOf(input: string | Uint8Array): string {
  return createHash("sha256").update(input).digest("hex").slice(0, 8);
}

/**
 * Checks the headers and the query.
 * @returns the timeout in ms
 * @throws Problem
 */
function readHead(exchange: ServerExchange): number {
  requireType(exchange, "application/json");
  rejectConditions(exchange.headers, "idempotency-key");
  exchange.timeoutMs = exchange.remainderOf(exchange.query().timeoutMs());
  return exchange.timeoutMs;
}

/** @param scope.keyspaces - undefined for a keyspace not known here, which no restricted token covers */
function authoriseScope(
  permissions: Permissions,
  { keyspaces, range }: { readonly keyspaces: readonly (string | undefined)[]; readonly range: KeyRange },
): void {
  for (const name of keyspaces)
    authoriseRange(name === undefined ? permissions : permissionsWithin(permissions, name), "read", range);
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
