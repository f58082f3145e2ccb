import { createRequire } from "node:module";
import type { ApiType } from "#proto";
import type { RouteCache } from "#router/routing";
import { errorsPage } from "../../api/error-texts.ts";
import type { MetricValues } from "../../api/metrics.ts";
import { openApi } from "../../api/openapi.ts";
import { Problem } from "../../api/problem.ts";
import { authorise } from "../../auth/access.ts";
import type { TokenPads } from "../../auth/pads.ts";
import { requireType } from "../../request/accept.ts";
import type { Exchange } from "../../server/exchange.ts";
import { type HttpMetrics, routerValues } from "../../server/metrics.ts";
import type { Backend } from "../../server/service.ts";
import { readStaticFile } from "./static-file.ts";

export interface Readiness {
  readonly ready: boolean;
  /** Why the node is not ready; empty if it is. */
  readonly reasons: readonly string[];
}

export interface PagesOptions {
  /** The name of this node or stateless router. */
  readonly name: string;
  readonly version: string;
  readonly router: Pick<Backend["router"], "stats" | "inFlight" | "inFlightBytes">;
  readonly services: Backend["services"];
  readonly cache: Pick<RouteCache, "stats" | "clusterId">;
  readonly pads: TokenPads;
  readonly readiness: () => Readiness;
  /** Returns undefined on a stateless router. */
  readonly localView: () => ApiType<"LocalView"> | undefined;
  /** Values for `/metrics` from the other modules of the process. */
  readonly collect: () => readonly MetricValues[];
}

/** The HTTP server's own values for `/metrics`. */
export interface HttpGauges {
  readonly metrics: HttpMetrics;
  readonly streams: () => number;
  readonly bodyBytes: () => number;
  readonly unreadBytes: () => number;
}

/** Health checks, metrics and documentation. All methods can throw `Problem`. */
export class Pages {
  readonly #options: PagesOptions;
  readonly #own: HttpGauges;

  constructor(options: PagesOptions, own: HttpGauges) {
    this.#options = options;
    this.#own = own;
  }

  healthz(exchange: Exchange): void {
    exchange.query();
    exchange.json(200, noStore, { status: "ok" });
  }

  readyz(exchange: Exchange): void {
    exchange.query();
    // Clients learn from these headers which node of which cluster an address leads to (R123). A node that is
    // not ready sends them too, because it may still serve some shards.
    const { name, cache, pads } = this.#options;
    const { "kvorum-cluster": wanted, "kvorum-pad": padBytes } = exchange.headers;
    let head = `Kvorum-Served-By: ${name}\r\n`;
    // The exchange adds this header if the request has it.
    if (wanted === undefined) head += `Kvorum-Cluster: ${cache.clusterId}\r\n`;
    if (padBytes !== undefined) head += `Kvorum-Pad: ${pads.issue(String(padBytes))}\r\n`;
    const { ready, reasons } = this.#options.readiness();
    if (!ready)
      throw new Problem("unavailable", reasons.join("; "), {
        head,
        fields: { reasons },
        retryAfterMs: 1_000,
      });
    exchange.json(200, head + noStore, { status: "ready" });
  }

  local(exchange: Exchange): void {
    authorise(exchange.permissions, "read");
    exchange.query();
    const view = this.#options.localView();
    if (view === undefined)
      throw new Problem("not_found", "a stateless router has no local view; send this request to a node");
    exchange.json(200, noStore, view);
  }

  async metrics(exchange: Exchange): Promise<void> {
    authorise(exchange.permissions, "metrics");
    exchange.query();
    const { router, services, cache, collect } = this.#options;
    const { metrics, streams, bodyBytes, unreadBytes } = this.#own;
    const own = {
      kvorum_http_event_stream_requests: streams(),
      kvorum_http_body_bytes: bodyBytes(),
      kvorum_http_unread_bytes: unreadBytes(),
      kvorum_auth_rejected_total: services.audit.stats.rejectedCredentials,
      kvorum_audit_queued_records: services.audit.queued,
      kvorum_audit_dropped_total: services.audit.stats.dropped,
    };
    const head = `Content-Type: text/plain; version=0.0.4; charset=utf-8\r\n${noStore}`;
    const values = [routerValues(router, services, cache), own, ...collect()];
    exchange.respond(200, head, await metrics.page(values));
  }

  openapi(exchange: Exchange): void {
    exchange.query();
    requireType(exchange, "application/json");
    exchange.json(200, "Cache-Control: no-cache\r\n", openApi(this.#options.version));
  }

  docs(exchange: Exchange): void {
    page(exchange, reference, referencePolicy);
  }

  /** The script is read from disk for each request instead of being kept in memory. */
  async docsScript(exchange: Exchange): Promise<void> {
    exchange.query();
    requireType(exchange, "text/javascript");
    const head = "Content-Type: text/javascript; charset=utf-8\r\nCache-Control: max-age=86400\r\n";
    const path = createRequire(import.meta.url).resolve("rapidoc");
    exchange.respond(200, head, await readStaticFile(path));
  }

  docsErrors(exchange: Exchange): void {
    page(exchange, errorsPage(), "default-src 'none'; style-src 'unsafe-inline'");
  }
}

const noStore = "Cache-Control: no-store\r\n";

/** RapiDoc renders /openapi.json in the browser. */
const reference = `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>Kvorum: HTTP API</title><script type="module" src="/docs/rapidoc.js"></script>
<rapi-doc spec-url="/openapi.json" color-scheme="system" render-style="focused" show-header="false"
  show-method-in-nav-bar="as-colored-text" sort-endpoints-by="none" allow-spec-file-download="true"></rapi-doc></html>
`;
const referencePolicy =
  "default-src 'none'; script-src 'self'; connect-src 'self'; img-src data:; style-src 'self'; style-src-attr 'unsafe-inline'";

function page(exchange: Exchange, html: string, policy: string): void {
  exchange.query();
  requireType(exchange, "text/html");
  const head = [
    "Content-Type: text/html; charset=utf-8",
    `Content-Security-Policy: ${policy}`,
    "X-Content-Type-Options: nosniff",
    "",
  ];
  exchange.respond(200, head.join("\r\n"), html);
}
