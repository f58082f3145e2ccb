// @module-tag slow

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest";
import { coreLabel } from "#proto";
import { healthyCluster, healthyConditions } from "../../testing/documents.ts";
import { CliFixture } from "../../testing/fixture.ts";

let fixture: CliFixture;

beforeEach(async () => {
  fixture = await CliFixture.open();
});
afterEach(() => fixture.close());

interface Site {
  readonly cluster?: object;
  readonly nodes?: readonly object[];
  readonly keyspaces?: readonly object[];
  readonly shards?: readonly object[];
  readonly metrics?: string;
}

const nodesOn = (...hosts: string[]): object[] =>
  hosts.map((host, id) => ({ id, name: `n${id}`, http: "127.0.0.1:1", labels: { host, [coreLabel]: "1" } }));
const versions = (node: string, nats: string): string =>
  `kvorum_process_nodejs_info{version="${node}"} 1\nkvorum_transport_server_info{version="${nats}"} 1\n`;
const archive = { id: "5b1c9e0f7a2d", location: "/archive", state: "ok", gap_count: 0 };
const ofMachine = ["node", "nats-server"];

/** Runs doctor, which must exit with 0. The free space of this machine is no part of the result. */
async function warningsOf(
  site: Site,
  isShown = (check: string) => !ofMachine.includes(check),
): Promise<string[]> {
  const { cluster, nodes = nodesOn("a", "b", "c"), keyspaces = [], shards = [], metrics = "" } = site;
  const documents: Record<string, object> = {
    cluster: { ...healthyCluster, cluster: "prod", config: { replicas: 3 }, archives: [archive], ...cluster },
    nodes: { items: nodes.map((node) => ({ labels: {}, ...node })) },
    keyspaces: { items: keyspaces },
    "shards?state=under_replicated": { items: shards },
  };
  fixture.respond = ({ url }) => ({
    body: url === "/metrics" ? metrics : JSON.stringify(documents[url.replace("/v1/admin/", "")]),
  });
  const { code, out } = await fixture.kvorum(["doctor"]);
  expect(code, out).toBe(0);
  return [...out.matchAll(/^warning +((.+?): .*)$/gm)]
    .filter(([, , check = ""]) => check !== "disk" && isShown(check))
    .map(([, line = ""]) => line);
}

/** Makes this machine seem to have these versions. */
function install(node: string, nats: string): void {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-doctor-"));
  writeFileSync(join(folder, "nats-server"), `#!/bin/sh\necho nats-server: v${nats}\n`, { mode: 0o755 });
  vi.stubEnv("PATH", folder);
  const spy = vi.spyOn(process, "versions", "get").mockReturnValue({ ...process.versions, node });
  onTestFinished(() => {
    spy.mockRestore();
    vi.unstubAllEnvs();
    rmSync(folder, { recursive: true });
  });
}

it.each([
  [1, ["a", "b", "c"], "run kvorum config set replicas=3"],
  [1, ["a", "a", "a"], "have nodes on 3 hosts, and run kvorum config set replicas=3"],
  [3, ["a", "b", "c"], "copy the keys to a keyspace with more replicas"],
])("warns of a keyspace with one replica: the setting %i, on hosts %j", async (replicas, hosts, remedy) => {
  const keyspaces = [
    { name: "cache", replicas: 1 },
    { name: "users", replicas: 3 },
  ];
  expect(
    await warningsOf({ cluster: { config: { replicas } }, nodes: nodesOn(...hosts), keyspaces }),
  ).toEqual([`replicas: keyspace cache has a single replica, so the loss of one disk loses data: ${remedy}`]);
});

it("warns of shards that have one replica for lack of hosts", async () => {
  const shards = [{ replicas: [{}] }, { replicas: [{}, {}] }];
  const cluster = { shards: { total: 2, under_replicated: 2 }, shard_conditions: healthyConditions };
  expect(await warningsOf({ cluster, nodes: nodesOn("a", "a", "a"), shards })).toEqual([
    expect.stringMatching(/^replicas: 1 shard has a single replica, .*: have nodes on 3 hosts$/),
  ]);
});

it("says why a new cluster on one host has no shards", async () => {
  expect(await warningsOf({ cluster: { shards: { total: 0 } }, nodes: nodesOn("a", "a") })).toEqual([
    "replicas: no shard exists yet: 3 replicas need 3 hosts, and the cluster has 1",
  ]);
});

it("warns of a missing archive", async () => {
  expect(await warningsOf({ cluster: { archives: [] } })).toEqual([
    expect.stringMatching(/^archive: none is recorded.*kvorum backup DEST --follow$/),
  ]);
  expect(await warningsOf({})).toEqual([]);
});

it.each([
  ["2.9.10", 1],
  ["2.10.26", 1],
  ["2.10.27", 0],
  ["2.11.0", 0],
])("judges nats-server %s, here and at the servers, once", async (nats, count) => {
  install("26.0.0", nats);
  const expected = (text: string): unknown[] => Array(count).fill(expect.stringContaining(text));
  expect(await warningsOf({ metrics: versions("26.0.0", "2.12.0") }, () => true)).toEqual(
    expected(`v${nats} on this machine`),
  );
  expect(await warningsOf({ metrics: versions("100.0.0", nats) }, () => true)).toEqual(
    expected(`versions: nats-server ${nats}, used by 127.0.0.1:`),
  );
});

it("warns of a server whose Node is too old for this release", async () => {
  install("26.0.0", "2.12.0");
  expect(await warningsOf({ metrics: versions("24.16.0", "2.12.0") }, () => true)).toEqual([
    expect.stringMatching(/^versions: Node 24.16.0, used by .*: this release needs Node 26 or newer$/),
  ]);
});

it("does not warn of spare cores, but of other empty nodes", async () => {
  const cluster = { empty_nodes: [{ nodes: ["n1"], cause: "too_few_shards", reason: "why" }] };
  expect(await warningsOf({ cluster })).toEqual([]);
  expect(await warningsOf({ cluster, nodes: [{ name: "n1" }] })).toEqual(["empty nodes: n1: why"]);
});

it("is quiet on a development cluster, but not on a deployment with its name", async () => {
  install("26.0.0", "2.9.10");
  const empty = [{ nodes: ["n1"], cause: "too_few_shards" }];
  const site = {
    cluster: { cluster: "dev", archives: [], empty_nodes: empty },
    keyspaces: [{ name: "default", replicas: 1 }],
    metrics: versions("26.0.0", "2.9.10"),
  };
  expect(await warningsOf({ ...site, nodes: [{ name: "n1", http: "127.0.0.1:7401" }] }, () => true)).toEqual(
    [],
  );
  for (const nodes of [[{ name: "n1", http: "a.example:7401" }], nodesOn("a")])
    expect(await warningsOf({ ...site, nodes })).toContainEqual(expect.stringMatching(/^archive: /));
});
