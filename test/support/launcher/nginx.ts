import { existsSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { delimiter, join } from "node:path";
import { freePorts } from "#transport/testing/ports";
import { until } from "../wait.ts";
import { ManagedProcess } from "./processes.ts";
import { root } from "./root.ts";
import type { Scope } from "./scope.ts";

const folders = [...(process.env["PATH"] ?? "").split(delimiter), join(root, ".cache/bin"), "/usr/sbin"];

/** Undefined if there is none. scripts/setup/servers.mjs looks in the same places. */
export const nginxPath: string | undefined = folders.map((folder) => join(folder, "nginx")).find(existsSync);

/** The file of the authority that has signed nginx's certificate. */
export const authorityPath: string = join(root, "transport/testing/authority.pem");

/**
 * Starts nginx with TLS and HTTP/2. It has the cache `responses`.
 * @param upstreams - directives of the block `http`
 * @param locations - directives of the block `server`
 * @returns its URL
 */
export async function startNginx(scope: Scope, upstreams: string, locations: string): Promise<string> {
  const folder = scope.folder();
  const port = await freePorts(1);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(
    (kind) => `${kind}_temp_path ${folder}/${kind};`,
  );
  const configuration = `daemon off; master_process off; pid ${folder}/pid; error_log stderr; events {}
    http {
      access_log off; ${temporary.join(" ")}
      proxy_cache_path ${folder}/cache keys_zone=responses:1m;
      ${upstreams}
      server {
        listen 127.0.0.1:${port} ssl http2;
        ssl_certificate ${root}/transport/testing/certificate.pem;
        ssl_certificate_key ${root}/transport/testing/key.pem;
        ${locations}
      }
    }`;
  writeFileSync(join(folder, "nginx.conf"), configuration);
  const nginx = new ManagedProcess({
    command: [nginxPath ?? "nginx", "-e", "stderr", "-c", join(folder, "nginx.conf")],
    logPath: join(folder, "nginx.log"),
  });
  scope.defer(() => nginx.kill());
  await until("nginx listens", async () => !nginx.running || (await listens(port)));
  if (!nginx.running) throw new Error(`nginx has exited: ${nginx.logTail}`);
  return `https://127.0.0.1:${port}`;
}

function listens(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  const result = new Promise<boolean>((resolve) => {
    socket.on("connect", () => resolve(true)).on("error", () => resolve(false));
  });
  return result.finally(() => socket.destroy());
}
