import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, it, onTestFinished } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { createAuthority, issueCertificate } from "./certificates.ts";
import { deployScript, installScript } from "./scripts.ts";

const authority = await createAuthority("prod");
const [current, previous] = [await issueCertificate(authority, "a"), await issueCertificate(authority, "a")];

/** @returns the first of the servers' consecutive ports */
async function listen(servers: readonly Server[]): Promise<number> {
  onTestFinished(() => {
    for (const server of servers) server.close();
  });
  const port = await freePorts(servers.length);
  for (const [at, server] of servers.entries())
    await once(server.listen(port + at, "127.0.0.1"), "listening");
  return port;
}

/** Runs a function of a script as on a host that has these nodes, and whose NATS server is stopped. */
async function runOnHost(script: string, name: string, nodes: readonly Server[], flag = ""): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-script-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const http = `127.0.0.1:${await listen(nodes)}`;
  const settings = { http, nodes: nodes.length, tls_cert: join(folder, "cert.pem") };
  writeFileSync(join(folder, "kvorum.json"), JSON.stringify(settings));
  writeFileSync(join(folder, "cert.pem"), current.cert);
  writeFileSync(join(folder, "key.pem"), current.key);
  const definition = (new RegExp(`^${name}\\(\\) {$.*?^END\n}$`, "ms").exec(script)?.[0] ?? "")
    .replaceAll("/etc/kvorum", folder)
    .replace("4222", `${await freePorts(1)}`);
  await promisify(execFile)("sh", ["-ec", `on() { $2; }\n${definition}\n${name} a 60 ${flag}`]);
}

it("deploy.sh waits until every node of a host is ready", async () => {
  const statuses = [503, 200];
  const first = createServer(current, (_, response) => response.end());
  const second = createServer(current, (_, response) => response.writeHead(statuses.shift() ?? 200).end());
  await runOnHost(deployScript, "await_ready", [first, second]);
  expect(statuses).toEqual([]);
});

it("deploy.sh --restart outlasts a broken response, and ends at the upgrade barrier (R141)", async () => {
  const reasons = ["stop all nodes, save this node's keys", "stop all nodes and routers, and start them"];
  let requests = 0;
  const node = createServer(current, (_, response) => {
    response.writeHead(503);
    if (requests++ === 0) response.write("cut", () => response.socket?.end());
    else response.end(reasons.shift());
  });
  await expect(runOnHost(deployScript, "await_ready", [node], "--restart")).rejects.toMatchObject({
    stderr: expect.stringMatching(/and routers.*--restart-all/s),
  });
  expect(requests).toBe(3);
});

it("install.sh waits until every node of a host presents the new certificate", async () => {
  const second = createServer(previous);
  let connections = 0;
  second.on("connection", () => {
    connections += 1;
    second.setSecureContext(current);
  });
  await runOnHost(installScript, "await_certificates", [createServer(current), second]);
  expect(connections).toBe(2);
});
