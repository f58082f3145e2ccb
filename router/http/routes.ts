/**
 * The routes of Kvorum's own API. To add one, describe it in a table of `api/` (`data.ts`, `admin.ts` or
 * `pages.ts`) and name its handler below; the compiler reports a missing one. Admin routes need no handler:
 * they are forwarded to placement. Method checks, parameter checks and the OpenAPI document all follow from
 * the table.
 * @module
 */
import type { FastifyInstance } from "fastify";
import { noBytes, type SchemaName } from "#proto";
import { type HandledName, operationOf, resourceNames, resources, variantsOf } from "./api/resources.ts";
import { serveAddresses } from "./handlers/admin/addresses.ts";
import { AdminHandlers, type AdminOptions, type JsonObject, readAdminHead } from "./handlers/admin/admin.ts";
import { serveAudit } from "./handlers/admin/audit.ts";
import { serveRouteTable } from "./handlers/admin/route-table.ts";
import { StandbyHandlers } from "./handlers/admin/standby.ts";
import { LeaseHandlers } from "./handlers/coordination/leases.ts";
import { serveReservation } from "./handlers/coordination/reservations.ts";
import { nodeNames } from "./handlers/failures.ts";
import { serveHistory } from "./handlers/history/history.ts";
import { serveUndo } from "./handlers/history/undo.ts";
import { UndoCounts } from "./handlers/history/undo-counts.ts";
import { serveBatch } from "./handlers/keys/batch.ts";
import { KeyHandlers } from "./handlers/keys/key.ts";
import { type InnerHandlers, type MultiplexOptions, serveMultiplex } from "./handlers/keys/multiplex.ts";
import { serveTransaction } from "./handlers/keys/transaction.ts";
import { DashboardHandlers, type DashboardOptions } from "./handlers/pages/dashboard.ts";
import { type HttpGauges, Pages, type PagesOptions } from "./handlers/pages/pages.ts";
import { serveBackup } from "./handlers/ranges/backup.ts";
import { serveCount } from "./handlers/ranges/count.ts";
import { ScanHandler } from "./handlers/ranges/scan.ts";
import { SnapshotHandlers } from "./handlers/ranges/snapshots.ts";
import { WatchHandler, type WatchOptions } from "./handlers/watches/watch.ts";
import { ResponseOutput, type WatchOutput } from "./handlers/watches/watch-output.ts";
import type { DirectName } from "./request/direct-target.ts";
import { parseJsonObject } from "./request/json-body.ts";
import { schemaRef } from "./request/validation.ts";
import { addRoute, type Endpoint, exchangeOf } from "./server/add-route.ts";
import type { ChunkedResponse, Exchange, LongPoll } from "./server/exchange.ts";
import type { Handler } from "./server/server-exchange.ts";
import type { Service } from "./server/service.ts";

/**
 * A handler that also runs on the fast path.
 * @throws Problem
 */
type DirectHandler = (exchange: Exchange & ChunkedResponse & LongPoll, body: Uint8Array) => void;

export class ApiService implements Service {
  readonly #directHandlers: Readonly<Record<DirectName, DirectHandler>>;
  readonly #handlers: Readonly<Record<HandledName, Handler>>;
  readonly #admin: AdminHandlers;
  readonly #watch: WatchHandler;
  readonly #scan: ScanHandler;
  readonly #compat: Service | undefined;

  /** @param compat - a compatibility API that shares the port */
  constructor(
    options: PagesOptions & DashboardOptions & WatchOptions & Omit<AdminOptions, "nodeName">,
    counts: Omit<HttpGauges, "streams">,
    compat: Service | undefined,
    multiplexing: MultiplexOptions,
  ) {
    const { services, cache, name, clock } = options;
    const context = { ...options, nodeName: nodeNames(name, cache) };
    const keys = new KeyHandlers(context);
    this.#admin = new AdminHandlers(context);
    this.#watch = new WatchHandler(context);
    this.#scan = new ScanHandler(context);
    this.#compat = compat;
    const snapshots = new SnapshotHandlers(context);
    const standby = new StandbyHandlers(context);
    const leases = new LeaseHandlers(services.leases);
    const pages = new Pages(options, { ...counts, streams: () => this.#admin.streams + this.#watch.count });
    const dashboard = new DashboardHandlers(options);
    const inner: InnerHandlers = {
      key: (exchange, body) => keys.serve(exchange, body),
      scan: (exchange) => this.#scan.serve(exchange),
      txn: (exchange, body) => serveTransaction(exchange, body, context),
      leases: (exchange, body) => leases.serveAll(exchange, body),
      lease: (exchange) => leases.serveOne(exchange),
    };
    this.#directHandlers = {
      ...inner,
      count: (exchange) => serveCount(exchange, context),
      batch: (exchange, body) => serveBatch(exchange, body, context),
      multiplex: (exchange, body) => serveMultiplex(exchange, body, multiplexing, inner),
      leaseRenewal: (exchange) => leases.renew(exchange),
      reservations: (exchange, body) => serveReservation(exchange, body, options),
      routes: (exchange) => serveRouteTable(exchange, cache),
      readyz: (exchange) => pages.readyz(exchange),
    };
    const undoCounts = new UndoCounts();
    this.#handlers = {
      ...this.#directHandlers,
      addresses: (exchange) => serveAddresses(exchange, cache),
      watch: (exchange) => this.#watch.serve(exchange, new ResponseOutput(exchange, clock)),
      history: (exchange) => serveHistory(exchange, context),
      undo: (exchange) => serveUndo(exchange, services, undoCounts),
      backup: (exchange) => serveBackup(exchange, context),
      snapshots: (exchange, body) => snapshots.open(exchange, body),
      allSnapshots: (exchange) => snapshots.list(exchange),
      listedSnapshot: (exchange) => snapshots.remove(exchange),
      snapshotById: (exchange) => snapshots.delete(exchange),
      snapshotRenewal: (exchange, body) => snapshots.renew(exchange, body),
      standby: (exchange, body) => standby.state(exchange, body),
      standbyChanges: (exchange, body) => standby.apply(exchange, body),
      standbyKeyspaces: (exchange, body) => standby.keyspace(exchange, body),
      standbyContact: (exchange, body) => standby.contact(exchange, body),
      promotion: (exchange, body) => standby.promote(exchange, body),
      revisionFloor: (exchange, body) => standby.floor(exchange, body),
      audit: (exchange) => serveAudit(exchange, context),
      start: (exchange) => dashboard.start(exchange),
      dashboardFile: (exchange) => dashboard.file(exchange),
      access: (exchange) => dashboard.access(exchange),
      activity: (exchange) => dashboard.activity(exchange),
      top: (exchange) => dashboard.top(exchange),
      slowRequests: (exchange) => dashboard.slowRequests(exchange),
      settingDescriptions: (exchange) => dashboard.settingDescriptions(exchange),
      views: (exchange) => dashboard.views(exchange),
      healthz: (exchange) => pages.healthz(exchange),
      metrics: (exchange) => pages.metrics(exchange),
      local: (exchange) => pages.local(exchange),
      openapi: (exchange) => pages.openapi(exchange),
      docs: (exchange) => pages.docs(exchange),
      docsScript: (exchange) => pages.docsScript(exchange),
      docsErrors: (exchange) => pages.docsErrors(exchange),
    };
  }

  /**
   * The fast path calls the handlers of its routes directly.
   * @throws Problem
   */
  serveFastPath(exchange: Exchange & ChunkedResponse & LongPoll, body: Uint8Array): void {
    this.#directHandlers[exchange.target.name as DirectName](exchange, body);
  }

  /**
   * Serves a watch that arrived on a channel.
   * @throws Problem
   */
  serveWatch(exchange: Exchange & WatchOutput): void {
    this.#watch.serve(exchange, exchange);
  }

  register(app: FastifyInstance): void {
    for (const name of resourceNames) {
      const resource = resources[name];
      const paths = variantsOf(resource).flatMap(({ path }) => fastifyPaths(path));
      const route = { name, paths, methods: resource.methods };
      if (resource.kind !== "admin")
        addRoute(app, route, () => ({ serve: this.#handlers[name as HandledName] }));
      else addRoute(app, route, (method) => this.#adminEndpoint(method, operationOf(resource, method)?.body));
    }
    this.#compat?.register(app);
  }

  close(): void {
    this.#admin.close();
    this.#watch.close();
    this.#scan.close();
    this.#compat?.close?.();
  }

  /** fastify validates the body of an admin write against its schema. */
  #adminEndpoint(method: string, schema: SchemaName = "NoFields"): Endpoint<JsonObject> {
    if (method === "GET" || method === "HEAD")
      return { serve: (exchange) => this.#admin.serve(exchange, {}) };
    return {
      schema: { body: schemaRef(schema) },
      preValidation: (request, _reply, done) => {
        const exchange = exchangeOf(request);
        // Errors in the token, the URL and `Accept` take precedence over errors in the body.
        readAdminHead(exchange);
        request.body = parseJsonObject(exchange, (request.body as Uint8Array | undefined) ?? noBytes);
        done();
      },
      serve: (exchange, body) => this.#admin.serve(exchange, body),
    };
  }
}

/** Translates an OpenAPI path. `/v1/kv/` is the same as `/v1/kv`: its key is in the query. */
function fastifyPaths(path: string): readonly string[] {
  const translated = path.replace("{key}", "*").replaceAll(/\{(\w+)\}/g, ":$1");
  return translated.endsWith("*") ? [translated, translated.slice(0, -1)] : [translated];
}
