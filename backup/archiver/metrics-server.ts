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
  const respond = (path: string | undefined): readonly [number, string] => {
    if (path === "/metrics") return [200, metricsText(status())];
    if (path === "/healthz") return [200, "ok\n"];
    if (path !== "/readyz") return [404, "not found: try /metrics, /healthz or /readyz\n"];
    const { lagMs, problem } = status();
    const lag = `the lag is ${Math.round(lagMs)} ms\n`;
    return problem === undefined ? [200, lag] : [503, `${lag}${problem}\n`];
  };
  const server = createServer(({ url = "" }, response) => {
    const [code, text] = respond(url.split("?")[0]);
    response.writeHead(code, { "content-type": "text/plain; version=0.0.4; charset=utf-8" }).end(text);
  });
  server.maxConnections = connectionsMax;
  await once(server.listen(address.port, address.host), "listening");
  return server;
}

function metricsText(status: ArchiverStatus): string {
  const { lagMs, storedMicros, isActive, errors, bytes, objects } = status;
  const samples: Record<keyof typeof archiverMetrics, readonly string[]> = {
    kvorum_backup_lag_seconds: [` ${lagMs / 1_000}`],
    kvorum_backup_last_success_timestamp_seconds: [` ${storedMicros / 1e6}`],
    kvorum_backup_active: [` ${Number(isActive)}`],
    kvorum_backup_errors_total: Object.entries(errors).map(
      ([source, count]) => `{source="${source}"} ${count}`,
    ),
    kvorum_backup_stored_bytes_total: [` ${bytes}`],
    kvorum_backup_stored_objects_total: [` ${objects}`],
    kvorum_backup_damaged: [` ${Number(status.isDamaged)}`],
    kvorum_backup_partial: [` ${Number(status.isPartial)}`],
    kvorum_backup_lacks_tokens: [` ${Number(status.lacksTokens)}`],
    kvorum_backup_last_check_timestamp_seconds: [` ${status.checkedMicros / 1e6}`],
    kvorum_backup_last_report_timestamp_seconds: [` ${status.reportedMicros / 1e6}`],
  };
  const lines = Object.entries(archiverMetrics).flatMap(([name, { type, help }]) => [
    `# HELP ${name} ${help}`,
    `# TYPE ${name} ${type}`,
    ...samples[name as keyof typeof samples].map((sample) => `${name}${sample}`),
  ]);
  return `${lines.join("\n")}\n`;
}
