import { createRequire } from "node:module";
import type { ApiType } from "#proto";
import { errorsPage } from "../../api/error-texts.ts";
import type { MetricValues } from "../../api/metrics.ts";
import { openApi } from "../../api/openapi.ts";
import { Problem } from "../../api/problem.ts";
import { authorise } from "../../auth/access.ts";
import type { TokenPads } from "../../auth/pads.ts";
import { requireType } from "../../request/accept.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { HttpMetrics } from "../../server/metrics.ts";
import type { Backend } from "../../server/service.ts";
import { readStaticFile } from "./static-file.ts";

export interface Readiness {
  readonly ready: boolean;
  /** Why the node is not ready; empty if it is. */
  readonly reasons: readonly string[];
}

export interface PagesOptions extends Backend {
  readonly version: string;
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
    const { services, collect } = this.#options;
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
    const values = [routerValues(this.#options), own, ...collect()];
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

function routerValues({ router, services, cache }: Backend): MetricValues {
  const { stats, inFlight, inFlightBytes } = router;
  const { accounts, leases, reservations, standby } = services;
  return {
    kvorum_reservations_total: reservations.stats,
    kvorum_leases_granted_total: leases.stats.granted,
    kvorum_leases_renewed_total: leases.stats.renewed,
    kvorum_leases_revoked_total: leases.stats.revoked,
    kvorum_leases_cleanup_requests: leases.pendingCleanups,
    kvorum_standby_lag_seconds: standby.gauges.lagMs / 1000,
    kvorum_router_writes_total: stats.writes,
    kvorum_router_reads_total: stats.reads,
    kvorum_router_scans_total: stats.scans,
    kvorum_router_admin_total: stats.admin,
    kvorum_router_watches_total: stats.watches,
    kvorum_router_attempts_total: stats.attempts,
    kvorum_router_hedges_total: stats.hedges,
    kvorum_router_scouts_total: stats.scouts,
    kvorum_router_relayed_total: stats.relayed,
    kvorum_router_redirects_total: stats.redirects,
    kvorum_router_epoch_mismatches_total: stats.epochMismatches,
    kvorum_router_deadlines_renewed_total: stats.deadlinesRenewed,
    kvorum_router_stale_fallbacks_total: stats.staleFallbacks,
    kvorum_router_rate_limited_total: Object.fromEntries(
      [...accounts.all()].flatMap(({ name, limiter, usage }) => (limiter ? [[name, usage.throttled]] : [])),
    ),
    kvorum_share_window_requests: accounts.sharing?.window ?? 0,
    kvorum_share_held_total: accounts.sharing?.stats.held ?? 0,
    kvorum_share_rejected_total: accounts.sharing?.stats.rejected ?? 0,
    kvorum_router_too_busy_total: stats.tooBusy,
    kvorum_router_unavailable_total: stats.unavailable,
    kvorum_router_timeouts_total: stats.timeouts,
    kvorum_router_unknown_outcomes_total: stats.unknownOutcomes,
    kvorum_router_cross_shard_transactions_total: stats.crossShardTxns,
    kvorum_router_transaction_conflicts_total: stats.txnConflicts,
    kvorum_router_contention_total: stats.contention,
    kvorum_router_malformed_total: stats.malformed,
    kvorum_router_inflight_requests: inFlight,
    kvorum_router_inflight_bytes: inFlightBytes,
    kvorum_routes_fetches_total: cache.stats.fetches,
    kvorum_routes_fetch_failures_total: cache.stats.fetchFailures,
    kvorum_routes_tables_applied_total: cache.stats.tablesApplied,
    kvorum_routes_deltas_applied_total: cache.stats.deltasApplied,
    kvorum_routes_gaps_total: cache.stats.gaps,
    kvorum_routes_malformed_total: cache.stats.malformed,
    kvorum_routes_healed_total: cache.stats.healed,
  };
}
