// @module-tag slow
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { expect, it } from "vitest";
import { storeFilesMax } from "#storage";
import { freePorts } from "#transport/testing/ports";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { root } from "../support/launcher/root.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
const prefix = ["sh", "-c", 'ulimit -n 1024 && exec "$@"', "sh"];
const connections = 1_100;
const get = (path: string): string =>
  `GET ${path} HTTP/1.1\r\nHost: localhost\r\nAccept: text/html, */*;q=0.5\r\n\r\n`;

async function dial(port: number): Promise<Socket> {
  const socket = connect(port, "127.0.0.1");
  scope.defer(async () => void socket.destroy());
  await once(socket, "connect");
  return socket.on("error", () => {}).resume();
}

/** @returns the first bytes of the response */
async function request(socket: Socket, text: string): Promise<string> {
  socket.write(text);
  return String(await once(socket, "data"));
}

async function requestOnce(port: number, text: string): Promise<string> {
  const socket = await dial(port);
  return await request(socket, text).finally(() => socket.destroy());
}

/** Writes table rows and blobs, and has the node flush and compact them. It uses one connection. */
async function writeAndCompact({ client }: Member, round: number): Promise<void> {
  for (let i = 0; i < 20; i++) {
    const body = randomBytes(i % 2 === 0 ? 100 : 500_000);
    expect((await client.call("PUT", `/v1/kv/${round}-${i}`, { body })).status).toBe(200);
  }
  expect((await client.call("POST", "/v1/admin/nodes/n1/compact")).status).toBe(202);
  const { disk } = await until("the compaction is done", async () => {
    const node = await client.json<{ compaction?: { state: string }; disk: { blobs_bytes: number } }>(
      "/v1/admin/nodes/n1",
    );
    return node.compaction?.state === "done" && node;
  });
  expect(disk.blobs_bytes).toBeGreaterThan(round * 5_000_000);
}

it.each([
  { kind: "node", limit: 480 },
  { kind: "router", limit: 928 },
])("R41: a $kind with 1,024 open files serves while 1,100 clients connect", async ({ kind, limit }) => {
  const redis = await freePorts(2);
  const consul = redis + 1;
  const environment = { KVORUM_REDIS: `127.0.0.1:${redis}`, KVORUM_CONSUL_HTTP: `127.0.0.1:${consul}` };
  const limited = { prefix, environment };
  const cluster = await Cluster.startHealthy({
    folder: scope.folder(),
    nodes: 1,
    shards: 1,
    replicas: 1,
    environmentOf: () => (kind === "node" ? limited : {}),
    defer: (end) => scope.defer(end),
  });
  const server = kind === "node" ? cluster.member("n1") : cluster.router(1, [], limited);
  server.start();
  await server.untilReady();
  const http = server.client.port;

  const sockets: Socket[] = [];
  for (let i = 0; i < connections; i++) sockets.push(await dial([redis, consul][i % 10] ?? http));
  const held = (): Socket[] => sockets.filter(({ closed }) => !closed);
  await until("the surplus connections are closed", () => held().length < limit);
  expect(await requestOnce(http, get("/v1/kv/a"))).toMatch(/ 503 .*too many connections/s);
  expect(await requestOnce(consul, get("/v1/kv/a"))).toMatch(/ 503 .*too many connections/s);
  expect(await requestOnce(redis, "PING\r\n")).toBe("-ERR max number of clients reached\r\n");
  expect(await requestOnce(http, get("/healthz"))).toMatch(/^HTTP\/1.1 200 /);

  // Each of these requests reads a file.
  const browsers = held().filter(({ remotePort }) => remotePort === http);
  const pages = await Promise.all(browsers.map((socket) => request(socket, get("/"))));
  expect(new Set(pages.map((page) => page.split("\r\n")[0]))).toEqual(new Set(["HTTP/1.1 200 OK"]));
  for (const round of [1, 2]) await writeAndCompact(server, round);
  expect(await server.metric("kvorum_connections_limit")).toBe(limit);
  expect(await server.metric("kvorum_connections_rejected_total")).toBeGreaterThan(connections - limit);

  for (const socket of sockets) socket.destroy();
  await until("Redis is served again", async () => (await requestOnce(redis, "PING\r\n")) === "+PONG\r\n");
  await until("HTTP is served again", async () => / 200 /.test(await requestOnce(http, get("/v1/kv/1-0"))));
  const log = readFileSync(server.logPath, "utf8");
  expect(log).toContain(`this ${kind} accepts only ${limit} connections`);
  expect(log).toContain("too many connections");
  expect(await server.terminate()).toMatchObject({ code: 0 });
});

/** Each flush of a new last key leaves a table and a blob file, which no compaction merges. */
const manyFilesProgram = `
  import { readdirSync } from "node:fs";
  import { promisify } from "node:util";
  import { realClock, silentLogger } from "#runtime";
  import { openRocks } from "#storage";
  const dir = process.argv[1];
  const engine = openRocks(dir, { logger: silentLogger, clock: realClock() });
  for (let i = 1_000; i < 1_300; i++) {
    const batch = engine.batch();
    batch.put("data", Buffer.from(String(i)), Buffer.alloc(4096));
    await promisify(engine.write.bind(engine))(batch, { sync: false });
    await promisify(engine.maintenance.flush)();
  }
  engine.scan({ family: "data", start: Buffer.of() }, { limit: 300 });
  console.log(JSON.stringify([dir + "/rocksdb", "/dev/fd"].map((path) => readdirSync(path).length)));
  await engine.close();`;

it("R41: a store with many table and blob files stays within its share of 1,024 open files", () => {
  const command = [process.execPath, "--input-type=module", "-e", manyFilesProgram, scope.folder()];
  const output = execFileSync("sh", [...prefix.slice(1), ...command], { cwd: root, encoding: "utf8" });
  const [stored, open] = JSON.parse(output);
  expect(stored).toBeGreaterThan(600);
  expect(open).toBeLessThan(storeFilesMax(1024));
});
