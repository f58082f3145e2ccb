/** `kvorum import` of the packed package, with the real programs that the migration guide names. @module */
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, expect, it } from "vitest";
import { freePorts } from "#transport/testing/ports";
import { until } from "../support/wait.ts";
import { MigrationFixture } from "./fixture.ts";

const fixture = new MigrationFixture();
const { variables, project } = fixture;
const run = (script: string) => fixture.run(script);
const printBinary = String.raw`printf '\xff\x00\x01'`;
const binary = { base64: "/wAB" };

beforeAll(() => fixture.start("deno@2.9.6", "@nats-io/kv@3.4.0", "@nats-io/transport-node@3.4.0"));
afterAll(() => fixture.scope.end());

async function exported(prefix: string): Promise<unknown[]> {
  const lines = (await run(`kvorum export --prefix ${prefix}`)).trim().split("\n");
  return lines.map((line) => JSON.parse(line)).map(({ key, value }) => [key, value]);
}

async function errorOf(script: string): Promise<string> {
  const { code, err } = await fixture.attempt(script);
  expect(code, err).not.toBe(0);
  expect(err).toContain("nothing was imported");
  expect(err).not.toContain("secret");
  return err;
}

function startRedis(flags: string) {
  return fixture.serve(
    `redis-server --bind 127.0.0.1 --save '' --dir "$(mktemp -d redis.XXXX)" ${flags}`,
    /Ready to accept/,
  );
}

/** Saves the script of the guide whose first line names `file`. */
function saveScript(file: string): void {
  const guide = readFileSync(new URL("../../docs/guides/migrating.md", import.meta.url), "utf8");
  const start = guide.indexOf(`// ${file}`);
  project.write(file, guide.slice(start, guide.indexOf("```", start)));
}

it("Consul exports the same keys, flags and folders from Kvorum as from itself", async () => {
  const port = await freePorts(3);
  variables["CONSUL_HTTP_ADDR"] = `127.0.0.1:${port}`;
  await fixture.serve(
    `consul agent -dev -bind 127.0.0.1 -client 127.0.0.1 -hcl disable_update_check=true
    -http-port ${port} -server-port ${port + 1} -serf-lan-port ${port + 2}
    -serf-wan-port -1 -dns-port -1 -grpc-port -1`,
    /Synced node info/,
  );
  await run(`consul kv put app/
    consul kv put -flags 18446744073709551615 app/josé añil
    ${printBinary} | consul kv put app/logo -
    consul snapshot save consul.snap`);
  await until("the keyspace exists", () => run("kvorum count --keyspace consul"));
  expect(await run("consul kv export | kvorum import --keyspace consul")).toBe("imported 3 keys\n");
  expect(await run("consul kv export -http-addr $OWN_CONSUL")).toBe(await run("consul kv export"));
  expect(await errorOf("kvorum import consul.snap")).toContain("Consul snapshot");
});

it("etcd's keys arrive decoded, and its partial exports are rejected", async () => {
  const url = `http://127.0.0.1:${await freePorts(1)}`;
  const peer = `http://127.0.0.1:${await freePorts(1)}`;
  variables["ETCDCTL_ENDPOINTS"] = url;
  await fixture.serve(
    `etcd --listen-client-urls ${url} --advertise-client-urls ${url} --listen-peer-urls ${peer}
    --initial-advertise-peer-urls ${peer} --initial-cluster default=${peer}`,
    /ready to serve client requests/,
  );
  await run(`etcdctl put e/a ""
    ${printBinary} | etcdctl put $'e/\\xff'
    etcdctl put e/lock me --lease $(etcdctl lease grant 600 | cut -d ' ' -f 2)
    etcdctl snapshot save etcd.db`);
  const copy = (flags: string): string =>
    `etcdctl get "" --prefix -w json ${flags} | kvorum import --json --skip leased`;
  for (const flags of ["", "--hex"]) {
    expect(JSON.parse(await run(copy(flags)))).toEqual({
      imported: 2,
      expired: 0,
      replaced: flags === "" ? 0 : 2,
      left_out: { leased: 1 },
    });
    expect(await exported("e/")).toEqual([
      ["e/a", ""],
      [{ base64: "ZS//" }, binary],
    ]);
  }
  expect(await errorOf(copy("--limit 2"))).toContain("without --limit");
  expect(await errorOf(copy("--keys-only"))).toContain("without --keys-only");
  expect(await errorOf("kvorum import etcd.db")).toContain("etcd snapshot");
});

it("Redis's strings and TTLs are readable through the Redis API, and the rest is counted", async () => {
  const port = await freePorts(1);
  const server = await startRedis(`--port ${port} --requirepass secret`);
  const url = `redis://default:secret@127.0.0.1:${port}`;
  const commands = [
    'SET "r/\\xff" "\\xff\\x00\\x01"',
    'SET r/empty ""',
    "SET r/ttl 1 EX 3600",
    "HSET h a 1",
    "PFADD p a",
    "SETRANGE large 9000000 x",
    "SELECT 1",
    "SET one 1",
  ];
  project.write("commands", commands.join("\n"));
  await run(`redis-cli -u ${url} < commands; redis-cli -u ${url} --rdb copy.rdb`);
  const skip = "--skip hash,hyperloglog,too_large";
  expect(await errorOf(`kvorum import ${url}`)).toContain("end the URL with /0");
  expect(await errorOf(`kvorum import ${url}/0`)).toContain(skip);
  expect(JSON.parse(await run(`kvorum import ${url}/0 --json ${skip}`))).toEqual({
    imported: 3,
    expired: 0,
    replaced: 0,
    left_out: { database_1: 1, hash: 1, hyperloglog: 1, too_large: 1 },
  });
  expect(await exported("r/")).toEqual([
    ["r/empty", ""],
    ["r/ttl", "1"],
    [{ base64: "ci//" }, binary],
  ]);
  expect(Number(await run("redis-cli -u $OWN_REDIS TTL r/ttl"))).toBeCloseTo(3_600, -3);
  await run(`kvorum keyspaces create redis-1
    REDISCLI_AUTH=secret kvorum import redis://127.0.0.1:${port}/1 --keyspace redis-1`);
  expect(await run("redis-cli -u $OWN_REDIS/1 INCR one")).toBe("2\n");
  expect(await errorOf(`kvorum import ${url}/99 --keyspace default`)).toContain("out of range");
  expect(await errorOf(`kvorum import redis://127.0.0.1:${port}`)).toContain("NOAUTH");
  expect(await errorOf(`kvorum import ${url.replace("secret", "secret2")}`)).toContain("WRONGPASS");
  expect(await errorOf("kvorum import copy.rdb")).toContain("RDB file");
  server.signal("SIGSTOP");
  expect(await errorOf(`kvorum import ${url}`)).toContain("timeout");
});

it("all primaries of a Redis Cluster are copied, over mutual TLS", async () => {
  await run(`openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=redis \\
    -addext subjectAltName=IP:127.0.0.1`);
  const first = await freePorts(6);
  const ports = [first, first + 2, first + 4];
  const servers = await Promise.all(
    ports.map((port) =>
      startRedis(`--port 0 --tls-port ${port} --cluster-enabled yes --cluster-port ${port + 1}
        --tls-cluster yes --tls-cert-file ../cert.pem --tls-key-file ../key.pem --tls-ca-cert-file ../cert.pem`),
    ),
  );
  const cli = "redis-cli --tls --cacert cert.pem --cert cert.pem --key key.pem";
  await run(`${cli} --cluster create ${ports.map((port) => `127.0.0.1:${port}`).join(" ")} --cluster-yes`);
  for (const server of servers) await server.untilLogged(/Cluster state changed: ok/);
  await run(`seq -f 'SET c/%g v' 60 | ${cli} -c -p ${first}`);
  const untrusting = `kvorum import rediss://127.0.0.1:${first} --source-tls-cert cert.pem --source-tls-key key.pem`;
  expect(await errorOf(untrusting)).toContain("--source-tls-ca");
  expect(await run(`${untrusting} --source-tls-ca cert.pem`)).toBe("imported 60 keys\n");
  expect(await exported("c/")).toHaveLength(60);
  await servers[2]?.kill();
  expect(await errorOf(`${untrusting} --source-tls-ca cert.pem`)).toContain(`127.0.0.1:${ports[2]}`);
});

it("a half-moved slot of a Redis Cluster is an error, although its target owns no slot", async () => {
  const source = await freePorts(4);
  const target = source + 2;
  for (const port of [source, target])
    await startRedis(`--port ${port} --cluster-enabled yes --cluster-port ${port + 1}`);
  const [from, to] = [`redis-cli -e -p ${source}`, `redis-cli -e -p ${target}`];
  await run(`${from} CLUSTER ADDSLOTSRANGE 0 16383; ${from} CLUSTER MEET 127.0.0.1 ${target} ${target + 1}`);
  for (const cli of [from, to])
    await until("the cluster is up", () => run(`${cli} CLUSTER INFO | grep cluster_state:ok`));
  const slot = (await run(`${from} CLUSTER KEYSLOT m`)).trim();
  const [sourceId, targetId] = [`$(${from} CLUSTER MYID)`, `$(${to} CLUSTER MYID)`];
  await run(`seq -f 'SET {m}%g v' 10 | ${from}
    ${to} CLUSTER SETSLOT ${slot} IMPORTING ${sourceId}
    ${from} MIGRATE 127.0.0.1 ${target} "" 0 5000 KEYS $(seq -f '{m}%g' 6)`);
  const copy = `kvorum import redis://127.0.0.1:${source}`;
  expect(await errorOf(copy)).toContain(`is moving slot ${slot}`);
  await run(`${from} MIGRATE 127.0.0.1 ${target} "" 0 5000 KEYS $(seq -f '{m}%g' 7 10)
    ${to} CLUSTER SETSLOT ${slot} NODE ${targetId}
    ${from} CLUSTER SETSLOT ${slot} NODE ${targetId}`);
  expect(await run(copy)).toBe("imported 10 keys\n");
});

it("a compressed table arrives as objects", async () => {
  project.write("users.csv", "id;name\r\nu/1;Ada\r\n");
  await run("gzip < users.csv | kvorum import --key-column id");
  expect(await exported("u/")).toEqual([["u/1", '{"id":"u/1","name":"Ada"}']]);
});

it("the guide's script copies a bucket of JetStream KV", async () => {
  const port = await freePorts(1);
  await fixture.serve(
    `env PATH="$PATH:/usr/sbin" nats-server -a 127.0.0.1 -p ${port} -js -sd nats`,
    /Server is ready/,
  );
  project.write(
    "fill.mjs",
    `import { Kvm } from "@nats-io/kv";
    import { connect } from "@nats-io/transport-node";
    const nats = await connect({ servers: "127.0.0.1:${port}" });
    const bucket = await new Kvm(nats).create("b");
    for (const key of ["j.a", "j.b", "j.c"]) await bucket.put(key, Uint8Array.of(255, 0, 1));
    await bucket.delete("j.b");
    await nats.close();`,
  );
  saveScript("export-bucket.mjs");
  await run(`node fill.mjs; node export-bucket.mjs 127.0.0.1:${port} b | kvorum import`);
  expect(await exported("j.")).toEqual([
    ["j.a", binary],
    ["j.c", binary],
  ]);
});

it("the guide's script copies a database of Deno KV", async () => {
  saveScript("export-kv.js");
  await run(`deno eval --unstable-kv 'await (await Deno.openKv("kv.db")).set(["d", 1], { a: 1 })'
    deno run --unstable-kv -RW export-kv.js kv.db | kvorum import`);
  expect(await exported("d/")).toEqual([["d/1", '{"a":1}']]);
  expect(await errorOf("kvorum import kv.db")).toContain("SQLite");
});
