import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { ConnectionLimit, parseTokenFile, type TokenRule } from "#router/http";
import { realClock, silentLogger } from "#runtime";
import type { ServerOptions } from "../config/options.ts";
import { TestCluster } from "../testing/cluster.ts";
import { settle } from "../testing/settle.ts";
import { readCredentials } from "./credentials.ts";
import { startListeners } from "./listeners.ts";
import { auditTokenReload } from "./token-changes.ts";

it.each([
  ["s1 a:admin\ns2 read\ns3 read", "s2 read\ns3 read\ns1 a:admin # reordered", []],
  ["s1 a:admin\ns2 b:read", "s1 a:read\ns3 b:read\ns4 c:read", ["added=b,c removed=b changed=a"]],
  ["s1 a:admin\ns2 read", "s1 b:admin", ['removed="(file token 2)" changed=b']],
])("R84: a reload is recorded by the names of the tokens that it changes (%#)", (before, now, expected) => {
  const targets: string[] = [];
  const rules = (text: string) => parseTokenFile(text) as TokenRule[];
  auditTokenReload({ record: ({ target }) => targets.push(target) }, rules(before), rules(now));
  expect(targets).toEqual(expected);
});

it("R84: a server records each reload that changes its token file", async () => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-reload-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const tokenFile = join(folder, "tokens");
  writeFileSync(tokenFile, "s1 ada:admin");
  const options: ServerOptions = {
    cluster: "test",
    natsUrls: [],
    natsAccess: {},
    natsMaxPendingBytes: 0,
    http: { host: "127.0.0.1", port: 0 },
    corsOrigins: [],
    hosts: [],
    tokenFile,
    hasStrictForms: false,
    insecure: false,
    slowRequestMs: 1_000,
    logger: silentLogger,
  };
  const cluster = new TestCluster(["n1"], { shards: 1, replicas: 1, partition: "hash" });
  const backend = { kind: "node", name: "n1", node: cluster.any, memoryBytes: 0 } as const;
  const connections = new ConnectionLimit({ clock: realClock(), logger: silentLogger });
  const listeners = await startListeners(options, await readCredentials(options), backend, connections);
  for (const text of ["s1 ada:admin\ns2 bob:read", "s2 bob:read\ns1 ada:admin", "s1 ada:admin"]) {
    writeFileSync(tokenFile, text);
    await listeners.reload();
  }
  await settle(cluster.clock, listeners.close());
  const reload = { by: "(server)", server: "n1", operation: "reloadTokenFile", outcome: "ok" };
  expect(cluster.admin("audit.list").body).toMatchObject({
    items: ["removed=bob", "added=bob"].map((target) => ({ ...reload, target })),
  });
});
