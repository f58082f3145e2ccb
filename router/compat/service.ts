import type { FastifyInstance } from "fastify";
import { type Consistency, noBytes, type TxnOp } from "#proto";
import {
  addRoute,
  authorise,
  type Backend,
  checkKey,
  checkOp,
  decodeBytes,
  type Permissions,
  Problem,
  permissionsWithin,
  RequestAudit,
  readAttribution,
  type ServerExchange,
  type Service,
} from "#router/http";
import type { AuditFields, OpOutcome, ReadOutcome } from "#router/routing";
import { Parameters } from "./parameters.ts";
import { RouterCalls, type Succeeded } from "./router-calls.ts";

/** A request to a compatibility API. */
export class CompatRequest {
  readonly exchange: ServerExchange;
  readonly body: Uint8Array;
  readonly backend: Backend;
  readonly parameters: Parameters;
  readonly calls: RouterCalls;

  /** @throws Problem bad_parameter */
  constructor(exchange: ServerExchange, body: Uint8Array, backend: Backend) {
    this.exchange = exchange;
    this.body = body;
    this.backend = backend;
    this.parameters = new Parameters(exchange.target.query);
    exchange.timeoutMs = exchange.remainderOf(this.parameters.timeoutMs);
    const attribution = readAttribution(exchange);
    this.calls = new RouterCalls(backend, exchange, attribution);
  }

  /**
   * Returns a decoded path parameter, empty if it is absent.
   * @throws Problem bad_request
   */
  captured(name: string): Uint8Array {
    const bytes = decodeBytes(this.exchange.target.captured[name] ?? "");
    if (bytes !== undefined) return bytes;
    throw new Problem("bad_request", "invalid path: % must be followed by two hex digits");
  }

  /**
   * Returns the validated path parameter `key`.
   * @throws Problem
   */
  key(): Uint8Array {
    return checked(this.captured("key"));
  }

  /**
   * Returns the validated query parameter `key`.
   * @throws Problem
   */
  keyParameter(): Uint8Array {
    return checked(this.parameters.bytes("key") ?? noBytes);
  }

  /**
   * Returns the client's permissions in `keyspace`.
   * @throws Problem forbidden
   */
  permissionsIn(keyspace: string): Permissions {
    return permissionsWithin(this.exchange.permissions, keyspace);
  }

  /**
   * Audits the request as a range delete. The response ends the record.
   * @param check - authorises the request; the record starts after it
   * @throws Problem
   */
  async auditRangeDelete(
    protocol: "consul" | "legacy",
    fields: AuditFields,
    check: () => void,
  ): Promise<void> {
    const subject = { type: "data", protocol, operation: "deleteRange", fields: () => fields } as const;
    const audit =
      this.exchange.audit ?? new RequestAudit(this.backend.services.audit, this.exchange, subject);
    this.exchange.audit = audit;
    check();
    await new Promise<void>((resolve) => audit.holds(resolve) || resolve());
  }

  /**
   * Validates and authorises the operations.
   * @throws Problem
   */
  check(keyspace: string, ...ops: readonly TxnOp[]): void {
    const rules = {
      permissions: this.permissionsIn(keyspace),
      valueBytesMax: this.backend.limits().maxValueBytes,
    };
    for (const op of ops) checkOp(op, rules);
  }

  /**
   * Validates, authorises and executes a single write.
   * @throws Problem
   */
  async write(keyspace: string, op: TxnOp): Promise<Succeeded<OpOutcome>> {
    this.check(keyspace, op);
    return await this.calls.write(keyspace, op);
  }

  /**
   * Authorises and reads a key.
   * @returns undefined if the key is absent
   * @throws Problem
   */
  async read(
    keyspace: string,
    key: Uint8Array,
    consistency: Consistency = "linearizable",
  ): Promise<Extract<ReadOutcome, { kind: "found" }> | undefined> {
    authorise(this.permissionsIn(keyspace), "read", key);
    const outcome = await this.calls.read({ keyspace, key, consistency });
    return outcome.kind === "found" ? outcome : undefined;
  }
}

function checked(key: Uint8Array): Uint8Array {
  checkKey(key);
  return key;
}

type Method = "GET" | "PUT" | "POST" | "DELETE";

/** A route of a compatibility API, with one handler per method. */
export interface CompatRoute
  extends Readonly<Partial<Record<Method, (request: CompatRequest) => void | Promise<void>>>> {
  /** The route's paths, in fastify's syntax. A final `*` is captured as `key`. */
  readonly paths: readonly string[];
}

/** Serves a table of routes. A route's name in the table labels its requests in the metrics. */
export class CompatService implements Service {
  readonly #routes: ReadonlyMap<string, CompatRoute>;
  readonly #backend: Backend;

  constructor(routes: Readonly<Record<string, CompatRoute>>, backend: Backend) {
    this.#routes = new Map(Object.entries(routes));
    this.#backend = backend;
  }

  register(app: FastifyInstance): void {
    for (const [form, route] of this.#routes) {
      addRoute<Uint8Array>(
        app,
        { name: undefined, compatRoute: form, paths: route.paths, methods: methodsOf(route) },
        (method) => {
          const handler = route[(method === "HEAD" ? "GET" : method) as Method];
          return {
            serve: (exchange, body) =>
              this.serve(
                exchange,
                async () => await handler?.(new CompatRequest(exchange, body, this.#backend)),
              ),
          };
        },
      );
    }
  }

  /** Runs the handler of one request. A subclass can override this to add a policy for all its routes. */
  protected serve(_exchange: ServerExchange, handle: () => Promise<void>): Promise<void> {
    return handle();
  }
}

function methodsOf(route: CompatRoute): readonly string[] {
  const methods = (["GET", "PUT", "POST", "DELETE"] as const).filter((method) => route[method] !== undefined);
  return methods.flatMap((method) => (method === "GET" ? ["GET", "HEAD"] : method));
}
