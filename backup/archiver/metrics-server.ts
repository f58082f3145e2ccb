import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { archiverMetrics } from "#proto";
import type { ArchiverStatus } from "./archiver.ts";

const connectionsMax = 64;

/**
 * Serves `/metrics`, `/healthz` (the process runs) and `/readyz` (a recent state is checked and restorable).
 * The responses have only numbers and fixed texts, so they need no token.
 * @throws the error of the operating system if the address cannot be used
 */
export async function serveMetrics(
  address: { readonly host: string; readonly port: number },
  status: () => ArchiverStatus,
): Promise<Server> {
  // A static import would delay every command that uses `#backup`.
  const prometheus = await import("prom-client");
  const respond = async (path: string | undefined): Promise<readonly [number, string]> => {
    if (path === "/metrics") return [200, await metricsText(prometheus, status())];
    if (path === "/healthz") return [200, "ok\n"];
    if (path !== "/readyz") return [404, "not found: try /metrics, /healthz or /readyz\n"];
    const { lagMs, problem } = status();
    const lag = `the lag is ${Math.round(lagMs)} ms\n`;
    return problem === undefined ? [200, lag] : [503, `${lag}${problem}\n`];
  };
  const server = createServer(async ({ url = "" }, response) => {
    const [code, text] = await respond(url.split("?")[0]);
    response.writeHead(code, { "content-type": "text/plain; version=0.0.4; charset=utf-8" }).end(text);
  });
  server.maxConnections = connectionsMax;
  await once(server.listen(address.port, address.host), "listening");
  return server;
}

function metricsText(
  { Counter, Gauge, Registry }: typeof import("prom-client"),
  status: ArchiverStatus,
): Promise<string> {
  const values: Record<keyof typeof archiverMetrics, number | ArchiverStatus["errors"]> = {
    kvorum_backup_lag_seconds: status.lagMs / 1_000,
    kvorum_backup_last_success_timestamp_seconds: status.storedMicros / 1e6,
    kvorum_backup_active: Number(status.isActive),
    kvorum_backup_errors_total: status.errors,
    kvorum_backup_stored_bytes_total: status.bytes,
    kvorum_backup_stored_objects_total: status.objects,
    kvorum_backup_damaged: Number(status.isDamaged),
    kvorum_backup_partial: Number(status.isPartial),
    kvorum_backup_lacks_tokens: Number(status.lacksTokens),
    kvorum_backup_last_check_timestamp_seconds: status.checkedMicros / 1e6,
    kvorum_backup_last_report_timestamp_seconds: status.reportedMicros / 1e6,
  };
  const registry = new Registry();
  for (const [name, { type, help }] of Object.entries(archiverMetrics)) {
    const options = { name, help, registers: [registry] };
    const value = values[name as keyof typeof values];
    if (typeof value !== "number") {
      const counter = new Counter({ ...options, labelNames: ["source"] });
      for (const [source, count] of Object.entries(value)) counter.inc({ source }, count);
    } else if (type === "counter") new Counter(options).inc(value);
    else new Gauge(options).set(value);
  }
  return registry.metrics();
}
