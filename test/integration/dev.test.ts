// @module-tag slow
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import { realClock, silentLogger } from "#runtime";
import { openDataDirectory } from "#storage";
import { isFree } from "#transport/testing/ports";
import { leadersPerNode, nodesOf, type ShardView } from "../support/client/admin.ts";
import type { HttpClient } from "../support/client/http.ts";
import { textOf } from "../support/client/http.ts";
import { probeWithoutCredentials } from "../support/client/unauthenticated-nats.ts";
import { printFigure } from "../support/figures.ts";
import { kvorum } from "../support/launcher/command.ts";
import { Dev, type DevPorts, devPorts } from "../support/launcher/dev.ts";
import { isAlive, killAll, processesNaming } from "../support/launcher/processes.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { root } from "../support/mod.ts";
import { until } from "../support/wait.ts";
import { Workload } from "../support/workload/workload.ts";

/** The tests share one directory. Each continues from the state that the previous one left. */
const scope = fileScope();
let folder: string;
let ports: DevPorts;
let dev: Dev;
let n1: HttpClient;
let n2: HttpClient;
let n3: HttpClient;

beforeAll(async () => {
  folder = scope.folder();
  ports = await devPorts();
  const startMs = performance.now();
  dev = start({ flags: ["--shards", "16", "--memory", "1GiB"] });
  await dev.untilReady();
  printFigure(`ready after ${Math.round(performance.now() - startMs)} ms`);
  [n1, n2, n3] = dev.clients as [HttpClient, HttpClient, HttpClient];
});

function start(
  options: { readonly flags?: readonly string[]; readonly command?: readonly string[] } = {},
): Dev {
  const started = new Dev({ folder, ports, ...options });
  scope.defer(() => started.close());
  return started;
}

it("kvorum nodes shows each node's package version and commit, as kvorum version does", async () => {
  const { version, commit } = JSON.parse((await kvorum(["version", "--json"], folder)).out);
  expect(version).toBe(JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version);
  expect(commit ?? "").toBe(readFileSync(join(root, "dist/commit.txt"), "utf8"));
  const builds = (await nodesOf(n1)).map((node) => [node.version, node.commit ?? null]);
  expect(builds).toEqual(Array(3).fill([version, commit]));
  const { out } = await kvorum(["nodes", "--url", n1.url], folder);
  expect(out).toMatch(new RegExp(`VERSION +COMMIT.*\\nn1 .* ${version} +${commit ?? "-"}`));
});

it("dev from nothing: 16 shards of three voters, every node reads every node's writes", async () => {
  expect(dev.lines.find((line) => line.startsWith("ready"))).toBe(
    `ready  ${dev.clients.map(({ url }) => url).join(" ")}`,
  );
  await until("the address of the dashboard is printed", () => dev.lines.includes(`  dashboard  ${n1.url}/`));
  const put = await n1.call("PUT", "/v1/kv/a", { body: "hi\n", headers: { "content-type": "text/plain" } });
  expect(put.status).toBe(200);
  const { revision } = JSON.parse(textOf(put));
  for (const client of [n2, n3]) {
    const got = await client.call("GET", "/v1/kv/a");
    const { "content-type": type, etag } = got.headers;
    expect({ status: got.status, body: textOf(got), type, etag }).toEqual({
      status: 200,
      body: "hi\n",
      type: "text/plain",
      etag: `"${revision}"`,
    });
  }

  // A busy machine can cause an election at any time.
  const shards = await until("every shard is healthy, and every node leads some", async () => {
    const listed = await kvorum(["shards", "--json", "--url", n2.url], folder);
    expect(listed).toMatchObject({ code: 0 });
    const all: ShardView[] = listed.out
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    expect(new Set(all.map(({ health }) => health))).toEqual(new Set(["healthy"]));
    expect([...leadersPerNode(all).keys()].sort()).toEqual(["n1", "n2", "n3"]);
    return all;
  });
  expect(shards).toHaveLength(16);
  for (const shard of shards) {
    expect(new Set(shard.replicas.map(({ node }) => node))).toEqual(new Set(["n1", "n2", "n3"]));
    expect(shard.replicas.every(({ role }) => role === "voter")).toBe(true);
  }
  printFigure(
    `leaders: ${[...leadersPerNode(shards)].map(([name, count]) => `${name} ${count}`).join(", ")}`,
  );
  expect(await n3.json("/v1/admin/keyspaces")).toMatchObject({
    items: [{ partition: "hash", history_ms: 86_400_000 }],
  });
  expect(await n3.json("/v1/admin/config")).toMatchObject({ history_disk_percent: 25 });
});

it("doctor gives a development cluster no advice for deployments", async () => {
  const { out } = await kvorum(["doctor", "--url", n1.url], folder);
  expect(out).toMatch(/^ok +cluster: /m);
  expect(out).not.toMatch(/^warning +(node|nats-server|versions|replicas|archive|empty nodes):/m);
});

it("--memory reaches each node and sizes its caches, whose misses are counted", async () => {
  await n2.call("GET", "/v1/kv/never-written?consistency=stale");
  const page = textOf(await n2.call("GET", "/metrics"));
  const metric = (name: string, labels = ""): number =>
    Number(
      page
        .split("\n")
        .find((line) => line.startsWith(`kvorum_${name}${labels} `))
        ?.split(" ")[1],
    );
  const [row, block] = ['{cache="row"}', '{cache="block"}'];
  expect(metric("memory_budget_bytes")).toBe(2 ** 30);
  expect(metric("cache_capacity_bytes", row) + metric("cache_capacity_bytes", block)).toBe(174 * 2 ** 20);
  expect(metric("cache_misses_total", row)).toBeGreaterThan(0);
  expect(metric("cache_hits_total", block)).toBeGreaterThanOrEqual(0);
});

it("a NATS client without dev's token can neither read nor publish, and a router with a wrong token reports it and exits", async () => {
  const probed = probeWithoutCredentials(ports.nats);
  expect((await n1.call("PUT", "/v1/kv/b", { body: "a value to overhear" })).status).toBe(200);
  // The server closes the connection, so this is everything that the client receives.
  const text = await probed;
  expect(text).toContain("Authorization Violation");
  expect(text).not.toMatch(/^H?MSG /m);
  expect(textOf(await n3.call("GET", "/v1/kv/b"))).toBe("a value to overhear");
  // Had the packet arrived, it would have been counted as dropped for its unknown version.
  expect(textOf(await n1.call("GET", "/metrics"))).toMatch(
    /^kvorum_transport_dropped_total\{kind="version"\} 0$/m,
  );

  const token = readFileSync(join(dev.data, "nats/token"), "utf8");
  for (const name of ["token", "nats-server.conf"]) {
    expect(statSync(join(dev.data, "nats", name)).mode & 0o077, name).toBe(0);
  }
  for (const name of [".", "logs", "n1", "n1/identity"]) {
    expect(statSync(join(dev.data, name)).mode & 0o077, name).toBe(0);
  }
  expect(processesNaming(dev.data).filter(({ command }) => command.includes(token))).toEqual([]);
  for (const log of readdirSync(join(dev.data, "logs"))) {
    expect(readFileSync(join(dev.data, "logs", log), "utf8")).not.toContain(token);
  }

  const nats = `nats://127.0.0.1:${ports.nats}`;
  const router = ["router", "--cluster", "dev", "--nats", nats, "--http", "127.0.0.1:0"];
  const wrong = join(folder, "wrong");
  writeFileSync(wrong, "not-the-token");
  for (const { flags, why } of [
    { flags: [], why: "the server requires authentication" },
    { flags: ["--nats-token-file", wrong], why: "the server rejected the token" },
  ]) {
    const ran = await kvorum([...router, ...flags], folder);
    expect(ran.code).toBe(1);
    expect(ran.err.split("\n").filter((line) => line !== "" && !line.startsWith("{"))).toEqual([
      `kvorum: no connection to NATS at ${nats}: ${why}`,
    ]);
    expect(ran.err).not.toContain("not-the-token");
  }
});

it("SIGINT stops all processes, and leaves directories that open", async () => {
  const pids = dev.pids();
  // At least dev, three nodes and nats-server.
  expect(pids.length).toBeGreaterThanOrEqual(5);
  for (const { pid } of await nodesOf(n3)) expect(pids).toContain(pid);
  dev.process.signal("SIGINT");
  expect(await dev.process.exited).toEqual({ code: 0, signal: null });
  expect(dev.pids()).toEqual([]);
  expect(pids.filter(isAlive)).toEqual([]);
  for (const port of [ports.http, ports.http + 1, ports.http + 2, ports.nats])
    expect(await isFree(port)).toBe(true);
  for (const name of ["n1", "n2", "n3"]) await expectRows(join(dev.data, name));
});

it("the next start keeps the data; dev -- CMD runs CMD with KVORUM_URL once ready, stops everything, and exits with its code", async () => {
  const script = join(folder, "command.mjs");
  writeFileSync(
    script,
    `const urls = process.env.KVORUM_URL.split(",");
     for (const url of urls) console.log(await (await fetch(url + "/v1/kv/a")).text());
     process.exit(7);`,
  );
  dev = start({ command: [process.execPath, script] });
  expect(await dev.process.exited).toEqual({ code: 7, signal: null });
  const said = ["hi", "", "hi", "", "hi", ""];
  await until("its output came", () => dev.lines.length >= said.length);
  expect(dev.lines).toEqual(said);
  expect(dev.pids()).toEqual([]);
});

it("kill -9 of dev, all nodes and nats-server under load: the next start has every acknowledged write", async () => {
  const first = start({ flags: ["--no-restart"] });
  await first.untilReady();
  const load = new Workload({ servers: () => first.clients, keys: 64 });
  load.start();
  scope.defer(() => load.stop());
  await until("the load runs", () => load.recorder.acknowledged > 200);
  const pids = first.pids();
  expect(pids.length).toBeGreaterThanOrEqual(5);
  await killAll(pids);
  await load.stop();
  const acknowledged = load.recorder.acknowledged;
  expect(first.pids()).toEqual([]);

  const startMs = performance.now();
  const second = start();
  await second.untilReady();
  printFigure(`ready again after ${Math.round(performance.now() - startMs)} ms`);
  await load.recorder.readAll(second.clients);
  expect(load.recorder.verdict()).toEqual([]);
  printFigure(
    `${acknowledged} writes were acknowledged before; ${load.recorder.history.operations.length} calls checked`,
  );

  // The restarted cluster also accepts writes.
  const after = new Workload({ servers: () => second.clients, recorder: load.recorder, prefix: "after" });
  after.start();
  scope.defer(() => after.stop());
  await until("it takes writes", () => after.succeeded() > 100);
  await after.stop();
  expect(load.recorder.verdict()).toEqual([]);
  expect(after.failures()).toEqual({});
  second.process.signal("SIGTERM");
  expect(await second.process.exited).toEqual({ code: 0, signal: null });
});

/** Checks that the data directory opens and has rows in the shared column families. */
async function expectRows(directory: string): Promise<void> {
  expect(existsSync(join(directory, "CURRENT")) || readdirSync(directory).length > 0).toBe(true);
  const engine = await openDataDirectory(directory, { logger: silentLogger, clock: realClock() });
  try {
    for (const family of ["raft", "meta"] as const) {
      const { rows } = engine.scan({ family, start: new Uint8Array(0) }, { limit: 1 });
      expect(rows.length, `${directory} ${family}`).toBeGreaterThan(0);
    }
    const { rows } = engine.scan({ family: "data", start: new Uint8Array(0) }, { limit: 10 });
    expect(rows.length, `${directory} data`).toBeGreaterThan(0);
  } finally {
    await engine.close();
  }
}
