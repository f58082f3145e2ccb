import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { followerMetrics } from "#proto";
import type { ArchiverStatus } from "./archiver.ts";

/** Above this lag, plus the interval between segments, `/readyz` fails. */
const readyLagMsMax = 60_000;
const connectionsMax = 64;

/**
 * Serves `/metrics`, `/healthz` (the process runs) and `/readyz` (the archive is recent). The responses have
 * only numbers, so they need no token.
 * @throws the error of the operating system if the address cannot be used
 */
export async function serveMetrics(
  address: { readonly host: string; readonly port: number },
  intervalMs: number,
  status: () => ArchiverStatus,
): Promise<Server> {
  const respond = (path: string | undefined): readonly [number, string] => {
    if (path === "/metrics") return [200, metricsText(status())];
    if (path === "/healthz") return [200, "ok\n"];
    if (path !== "/readyz") return [404, "not found: try /metrics, /healthz or /readyz\n"];
    const { lagMs } = status();
    return [lagMs > readyLagMsMax + intervalMs ? 503 : 200, `the lag is ${Math.round(lagMs)} ms\n`];
  };
  const server = createServer(({ url = "" }, response) => {
    const [code, text] = respond(url.split("?")[0]);
    response.writeHead(code, { "content-type": "text/plain; version=0.0.4; charset=utf-8" }).end(text);
  });
  server.maxConnections = connectionsMax;
  await once(server.listen(address.port, address.host), "listening");
  return server;
}

function metricsText({ lagMs, storedMicros, isActive, errors, bytes, objects }: ArchiverStatus): string {
  const samples: Record<keyof typeof followerMetrics, readonly string[]> = {
    kvorum_backup_lag_seconds: [` ${lagMs / 1_000}`],
    kvorum_backup_last_success_timestamp_seconds: [` ${storedMicros / 1e6}`],
    kvorum_backup_active: [` ${Number(isActive)}`],
    kvorum_backup_errors_total: Object.entries(errors).map(
      ([source, count]) => `{source="${source}"} ${count}`,
    ),
    kvorum_backup_stored_bytes_total: [` ${bytes}`],
    kvorum_backup_stored_objects_total: [` ${objects}`],
  };
  const lines = Object.entries(followerMetrics).flatMap(([name, { type, help }]) => [
    `# HELP ${name} ${help}`,
    `# TYPE ${name} ${type}`,
    ...samples[name as keyof typeof samples].map((sample) => `${name}${sample}`),
  ]);
  return `${lines.join("\n")}\n`;
}
