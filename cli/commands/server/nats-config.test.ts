import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it, vi } from "vitest";
import { silentLogger } from "#runtime";
import { NatsDialer, type NatsServer, startNatsServer, type Wire } from "#transport";
import { freePorts } from "#transport/testing/ports";
import { CliFixture } from "../../testing/fixture.ts";

const pem = (name: string): string =>
  fileURLToPath(new URL(`../../../transport/testing/${name}.pem`, import.meta.url));
const caFile = pem("hosts");

let fixture: CliFixture;
const servers: NatsServer[] = [];
const routes: number[] = [];
const wires: Wire[] = [];

beforeAll(async () => {
  fixture = await CliFixture.open();
  const { code, out } = await fixture.kvorum([
    "nats-config",
    "--cluster",
    "prod",
    "a.test",
    "b.test=4",
    "c.test",
  ]);
  expect(code).toBe(0);
  await startAll(out);
});

afterAll(async () => {
  fixture.close();
  for (const wire of wires) await wire.close();
  for (const server of servers) await server.stop();
});

/** Adapts the configuration to one machine: other ports, and the test certificates. */
async function startAll(printed: string): Promise<void> {
  routes.push(await freePorts(1), await freePorts(1), await freePorts(1));
  const local = printed
    .replace(/^port: 4222$/m, "")
    .replaceAll("/etc/kvorum/ca.pem", caFile)
    .replaceAll(/@[abc]\.test:6222/g, (host) => `@127.0.0.1:${routes["abc".indexOf(host.charAt(1))]}`);
  for (const [at, port] of routes.entries()) {
    const configuration = local
      .replaceAll(/\/etc\/kvorum\/(cert|key)\.pem/g, pem(`host-${"abc"[at]}`))
      .replace("port: 6222", `host: 127.0.0.1, port: ${port}`);
    servers.push(await startNatsServer({ port: await freePorts(1), configuration }));
  }
}

/** @param at - selects both the server and the client certificate */
async function connect(at: number): Promise<Wire> {
  const file = pem(`host-${"abc"[at]}`);
  const wire = await new NatsDialer({
    servers: [servers[at]?.url ?? ""],
    name: "test",
    logger: silentLogger,
    timeoutMs: 10_000,
    tls: { caFile, certificate: { certFile: file, keyFile: file } },
  }).connect();
  wires.push(wire);
  return wire;
}

it("the servers form a mesh that survives the loss of one, and each node can use only its own ID", async () => {
  const [first, fourth, third] = [await connect(0), await connect(1), await connect(2)];
  const received = new Set<string>();
  const listen = (wire: Wire, ...subjects: readonly string[]): void => {
    for (const subject of subjects) wire.subscribe(subject, (on) => void received.add(on));
  };
  listen(third, "kvorum.prod.3.*", "kvorum-bulk.prod.3.*", "kvorum.prod.join.*");
  // Another node's subjects, and wildcards.
  listen(fourth, "kvorum.prod.3.*", "kvorum.prod.*.*", "kvorum.>", ">");
  const sent = ["kvorum.prod.3.1", "kvorum-bulk.prod.3.1", "kvorum.prod.join.1"];
  const forged = ["kvorum.prod.3.4", "kvorum.prod.3.2", "kvorum.other.3.1", "kvorum.prod.join.4"];
  const allReceived = (): Promise<void> =>
    vi.waitFor(
      () => {
        for (const subject of [...forged, ...sent]) first.publish(subject, new Uint8Array(1));
        expect([...received].sort()).toEqual([...sent].sort());
      },
      { timeout: 20_000 },
    );
  await allReceived();
  await servers[1]?.kill();
  received.clear();
  await allReceived();
  await servers[1]?.restart();
});

it("a node's certificate is not enough to open a route", async () => {
  const folder = mkdtempSync(join(tmpdir(), "kvorum-false-server-"));
  const tls = `tls { cert_file: "${pem("host-c")}", key_file: "${pem("host-c")}", ca_file: "${caFile}" }`;
  const cluster = `name: prod, host: 127.0.0.1, port: ${await freePorts(1)}, ${tls}`;
  const configuration = `cluster { ${cluster}, routes: ["nats-route://127.0.0.1:${routes[0]}"] }`;
  const own = await startNatsServer({ port: await freePorts(1), storeDir: folder, configuration });
  servers.push(own);
  const received: string[] = [];
  (await connect(0)).subscribe("kvorum.prod.1.*", (on) => void received.push(on));
  const wire = await new NatsDialer({ servers: [own.url], name: "thief", logger: silentLogger }).connect();
  wires.push(wire);
  await vi.waitFor(
    () => {
      wire.publish("kvorum.prod.1.2", new Uint8Array(1));
      expect(readFileSync(join(folder, "nats-server.log"), "utf8")).toMatch(/Authorization Violation/);
    },
    { timeout: 20_000 },
  );
  expect(received).toEqual([]);
  rmSync(folder, { recursive: true });
});

it("a client without the certificate of a listed host is rejected", async () => {
  const stranger = {
    servers: [servers[0]?.url ?? ""],
    name: "stranger",
    logger: silentLogger,
    timeoutMs: 500,
  };
  await expect(new NatsDialer({ ...stranger, tls: { caFile } }).connect()).rejects.toThrow("no connection");
  const file = pem("renewed");
  const certificate = { certFile: file, keyFile: file };
  await expect(new NatsDialer({ ...stranger, tls: { caFile, certificate } }).connect()).rejects.toThrow(
    "no connection",
  );
});

it("writes IP addresses as routes and as subjects of certificates", async () => {
  const hosts = ["2001:db8::1", "[2001:db8::2]=4", "192.0.2.3", "--client", "2001:db8::4=gate"];
  const { out } = await fixture.kvorum(["nats-config", "--cluster", "p", ...hosts]);
  expect(out.match(/(?<=@).*(?=")/g)).toEqual(["[2001:db8::1]:6222", "[2001:db8::2]:6222", "192.0.2.3:6222"]);
  expect(out.match(/(?<=user: "CN=)[^"]*/g)).toEqual([
    "2001:db8::1",
    "2001:db8::2",
    "192.0.2.3",
    "2001:db8::4",
  ]);
});

it("nats-server admits the certificate of an IPv6 host as its node", async () => {
  const { out } = await fixture.kvorum(["nats-config", "--cluster", "six", "::1"]);
  const file = pem("host-ipv6");
  // Over IPv4, because the machine may have no IPv6. The certificate is its own authority.
  const configuration = out
    .replace(/^port: 4222$/m, "")
    .replace(/^cluster \{[\s\S]*/m, "")
    .replace(/\/etc\/kvorum\/ca\.pem/, file)
    .replaceAll(/\/etc\/kvorum\/(cert|key)\.pem/g, pem("host-a"));
  const server = await startNatsServer({ port: await freePorts(1), configuration });
  servers.push(server);
  const tls = { caFile, certificate: { certFile: file, keyFile: file } };
  const wire = await new NatsDialer({
    servers: [server.url],
    name: "six",
    logger: silentLogger,
    timeoutMs: 10_000,
    tls,
  }).connect();
  wires.push(wire);
  const received = new Promise((resolve) => wire.subscribe("kvorum.six.1.*", resolve));
  wire.publish("kvorum.six.1.1", new Uint8Array(1));
  expect(await received).toBe("kvorum.six.1.1");
});

it("a router publishes under its name, and cannot subscribe to join requests", async () => {
  const { out } = await fixture.kvorum([
    "nats-config",
    "--cluster",
    "p",
    "a.test",
    "--client",
    "w.test=gate,d.test=7",
  ]);
  expect(out).toContain('publish: ["kvorum.p.*.xgate","kvorum-bulk.p.*.xgate"]');
  expect(out).toContain('subscribe: ["kvorum.p.xgate.*","kvorum-bulk.p.xgate.*"]');
  expect(out).toContain('subscribe: ["kvorum.p.7.*","kvorum-bulk.p.7.*","kvorum.p.join.*"]');
  expect(out.match(/nats-route/g)).toHaveLength(1);
});

it.each([
  { args: ["a.test"], names: "--cluster" },
  { args: ["--cluster", "prod"], names: "<host>" },
  { args: ["--cluster", "prod", "10.0.0.256"], names: "10.0.0.256" },
  { args: ["--cluster", "prod", "[::1]:4222"], names: "without a port" },
  { args: ["--cluster", "prod", "fe80::1%eth0"], names: "or zone" },
  { args: ["--cluster", "prod", "::1", "[0::1]"], names: "::1 and 0::1" },
  { args: ["--cluster", "prod", 'a"b'], names: 'a\\"b' },
  { args: ["--cluster", "prod", "a.test=gate"], names: "HOST=N" },
  { args: ["--cluster", "prod", "a.test", "--client", "b.test"], names: "HOST=NAME" },
  { args: ["--cluster", "prod", "a.test", "b.test=1"], names: "a.test and b.test" },
])("rejects $args", async ({ args, names }) => {
  const { code, err } = await fixture.kvorum(["nats-config", ...args]);
  expect(code).toBe(2);
  expect(err).toContain(names);
});

it("lets a host use a range of node IDs, which no other host may have", async () => {
  const config = (...hosts: string[]) => fixture.kvorum(["nats-config", "--cluster", "p", ...hosts]);
  const { out } = await config("a.test=1-2", "b.test=3-4");
  expect(out).toContain('publish: ["kvorum.p.*.3","kvorum-bulk.p.*.3","kvorum.p.*.4","kvorum-bulk.p.*.4"]');
  expect((await config("a.test=1-2", "b.test")).err).toContain("the same ID");
  expect((await config("a.test=2-1")).err).toContain("ascending range");
});
