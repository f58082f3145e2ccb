// @module-tag slow
import { execFile } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import Consul from "consul";
import { afterAll, beforeAll, expect, it } from "vitest";
import { silentLogger } from "#runtime";
import { NatsDialer, type NatsServer, startNatsServer, type Wire } from "#transport";
import { freePorts } from "#transport/testing/ports";
import { type Reply, textOf } from "../support/client/http.ts";
import { probeWithoutCredentials } from "../support/client/unauthenticated-nats.ts";
import { printFigure } from "../support/figures.ts";
import { Member } from "../support/launcher/cluster.ts";
import { type CommandResult, kvorum } from "../support/launcher/command.ts";
import { kvorumMain, root } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

/**
 * Three hosts on this machine, set up as in docs/guides/deployment.md: the output of `kvorum nats-config`, a
 * certificate for each host, and tokens. The tests check what clients without the right credentials can do.
 */
const scope = new Scope();
const pem = (name: string): string => join(root, `transport/testing/${name}.pem`);
const hosts = ["a", "b", "c"].map((letter) => ({
  name: `${letter}.test`,
  certificate: pem(`host-${letter}`),
}));
const caFile = pem("hosts");
const ca = readFileSync(caFile);

let folder: string;
let tokenFile: string;
let nats: readonly NatsServer[];
let members: readonly Member[];
let consulPort: number;

beforeAll(async () => {
  folder = scope.folder();
  tokenFile = join(folder, "tokens");
  writeFileSync(tokenFile, "root admin\nalice write@users a/\nbob write b/\ncora write@consul c/\n");
  copyFileSync(pem("host-a"), join(folder, "n1.pem"));
  const printed = await kvorum(
    ["nats-config", "--cluster", "prod", ...hosts.map(({ name }) => name)],
    folder,
  );
  expect(printed.err).toBe("");
  nats = await startServers(printed.out);
  const httpPort = await freePorts(hosts.length + 1);
  consulPort = httpPort + hosts.length;
  members = hosts.map(({ certificate }, at) => {
    const name = `n${at + 1}`;
    const shown = at === 0 ? join(folder, "n1.pem") : certificate;
    const command = [
      ...[
        process.execPath,
        kvorumMain,
        "node",
        "--name",
        name,
        "--cluster",
        "prod",
        ...natsFlags(certificate),
      ],
      ...["--data", join(folder, name), "--http", `127.0.0.1:${httpPort + at}`, "--token-file", tokenFile],
      "--tls-cert",
      shown,
      "--tls-key",
      shown,
      "--log-level",
      "debug",
      ...(at === 0 ? ["--bootstrap", "--shards", "4"] : ["--node-id", `${at + 1}`]),
      ...(at === 2 ? ["--consul-http", `127.0.0.1:${consulPort}`] : []),
    ];
    // n1 presents another certificate after its reload, and the client may open a connection at any time.
    const trusted = at === 0 ? Buffer.concat([ca, readFileSync(pem("renewed"))]) : ca;
    return new Member(name, httpPort + at, join(folder, `${name}.log`), command, trusted);
  });
  for (const member of members) member.start();
  scope.defer(async () => {
    for (const { client } of members) client.close();
    await Promise.all(members.map((member) => member.kill()));
  });
  await Promise.all(members.map((member) => member.untilReady()));
});

afterAll(() => scope.end());

/** Starts the three nats-servers, with ports and certificates for this machine. */
async function startServers(printed: string): Promise<NatsServer[]> {
  const firstPort = await freePorts(2 * hosts.length);
  const local = printed
    .replace(/^port: 4222$/m, "")
    .replaceAll("/etc/kvorum/ca.pem", caFile)
    .replaceAll(/@([abc])\.test:6222/g, (_, letter) => `@127.0.0.1:${firstPort + "abc".indexOf(letter)}`);
  return await Promise.all(
    hosts.map(async ({ certificate }, at) => {
      const configuration = local
        .replaceAll(/\/etc\/kvorum\/(cert|key)\.pem/g, certificate)
        .replace("port: 6222", `host: 127.0.0.1, port: ${firstPort + at}`);
      const server = await startNatsServer({ port: firstPort + hosts.length + at, configuration });
      scope.defer(() => server.stop());
      return server;
    }),
  );
}

function natsFlags(certificate: string): string[] {
  const urls = nats.map(({ port }) => `tls://127.0.0.1:${port}`).join(",");
  return [
    "--nats",
    urls,
    "--nats-tls-ca",
    caFile,
    "--nats-tls-cert",
    certificate,
    "--nats-tls-key",
    certificate,
  ];
}

function member(at: number): Member {
  const found = members[at];
  if (found === undefined) throw new Error(`no member ${at}`);
  return found;
}

function ask(at: number, method: string, path: string, token?: string, body?: string): Promise<Reply> {
  const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
  return member(at).client.call(method, path, { headers, ...(body === undefined ? {} : { body }) });
}

function command(...args: readonly string[]): Promise<CommandResult> {
  const urls = members.map(({ client }) => client.url).join(",");
  return kvorum([...args, "--url", urls, "--token", "root", "--tls-ca", caFile], folder);
}

/** The number of malformed packets that node 1 has received. */
async function invalidReceived(): Promise<number> {
  const metrics = textOf(await ask(0, "GET", "/metrics", "root"));
  return Number(/^kvorum_transport_dropped_total\{kind="version"\} (\d+)$/m.exec(metrics)?.[1]);
}

it("R123: a client with a restricted token discovers the nodes over TLS, and probes them without the token", async () => {
  const program = `
    import { Kvorum } from "kvorum";
    const requests = new Set();
    const observed = (url, init) => {
      const { origin, pathname } = new URL(url);
      const isProbe = pathname === "/readyz";
      if (!new Headers(init.headers).has("authorization")) requests.add(\`\${origin} \${isProbe ? "probe" : pathname}\`);
      return fetch(url, init);
    };
    const kv = new Kvorum({ urls: process.argv[1], token: "bob", discovery: true, fetch: observed });
    while (requests.size < 3) await kv.put("b/discovery", 1);
    console.log(JSON.stringify([...requests].sort()));`;
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: caFile };
  const args = ["--input-type=module", "--eval", program, member(1).client.url];
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd: root, env });
  expect(stderr).toBe("");
  expect(JSON.parse(stdout)).toEqual(members.map(({ client }) => `${client.url} probe`).sort());
});

it("the holder of one node's certificate can neither read other nodes' messages nor impersonate them", async () => {
  const certificate = { certFile: pem("host-c"), keyFile: pem("host-c") };
  const thief: Wire = await new NatsDialer({
    servers: [`tls://127.0.0.1:${nats[0]?.port}`],
    name: "thief",
    logger: silentLogger,
    tls: { caFile, certificate },
  }).connect();
  scope.defer(() => thief.close());
  const subjects: string[] = [];
  for (const subject of [">", "kvorum.>", "kvorum.prod.*.*", "kvorum.prod.1.*", "kvorum-bulk.prod.2.*"]) {
    thief.subscribe(subject, (on) => void subjects.push(on));
  }
  for (let i = 0; i < 16; i++) {
    expect((await ask(i % 2, "PUT", `/v1/kv/b/${i}`, "bob", "a value to overhear")).status).toBe(200);
  }
  expect(await invalidReceived()).toBe(0);
  for (const subject of ["kvorum.prod.1.2", "kvorum.prod.1.1", "kvorum-bulk.prod.1.2", "kvorum.prod.1.x1"]) {
    thief.publish(subject, Buffer.from("rubbish"));
  }
  // A packet under its own id does arrive. It is sent last, so the earlier ones have been handled by then.
  thief.publish("kvorum.prod.1.3", Buffer.from("rubbish"));
  await until("node 1 has received it", async () => (await invalidReceived()) > 0);
  expect(await invalidReceived()).toBe(1);
  expect(subjects).toEqual([]);
});

it("a client without a certificate receives nothing and blocks no node, however many connections it opens", async () => {
  const strangers = Array.from({ length: 300 }, (_, i) =>
    probeWithoutCredentials(nats[i % nats.length]?.port ?? 0),
  );
  const settled = Promise.allSettled(strangers);
  for (let i = 0; i < 16; i++) {
    expect((await ask(i % 2, "PUT", `/v1/kv/b/${i}`, "bob", "a value to overhear")).status).toBe(200);
  }
  for (const got of await settled)
    if (got.status === "fulfilled") expect(got.value).not.toMatch(/^(H?MSG |PONG)/m);
  expect(await invalidReceived()).toBe(1);
});

it("a node that joins under a different id than its certificate's reports the mismatch and exits", async () => {
  const common = ["--cluster", "prod", ...natsFlags(pem("host-c")), "--http", "127.0.0.1:0"];
  for (const args of [
    ["node", "--name", "n4", "--data", join(folder, "n4"), "--node-id", "4"],
    ["node", "--name", "n4", "--data", join(folder, "n5"), "--bootstrap"],
    ["router", "--name", "gate"],
  ]) {
    const ran = await kvorum([...args, ...common], folder);
    expect(ran.err).toMatch(/^kvorum: NATS restricts this login to another node ID or router name/m);
    expect(ran.code).toBe(1);
  }
});

it("a token grants access to its prefix in its keyspace, and to nothing else", async () => {
  const { code, err } = await command("keyspaces", "create", "users", "--shards", "1");
  expect(code, err).toBe(0);
  const put = async (path: string, token?: string): Promise<number> =>
    (await ask(1, "PUT", path, token, "x")).status;
  expect([await put("/v1/ks/users/kv/a/1", "alice"), await put("/v1/kv/b/1", "bob")]).toEqual([200, 200]);
  const refused = [
    ["/v1/ks/users/kv/b/1", "alice"],
    ["/v1/kv/a/1", "alice"],
    ["/v1/ks/users/kv/b/1", "bob"],
    ["/v1/kv/a/1", "bob"],
  ] as const;
  for (const [path, token] of refused) expect(await put(path, token), `${token} ${path}`).toBe(403);
  expect([await put("/v1/kv/b/1"), await put("/v1/kv/b/1", "eve")]).toEqual([401, 401]);
  expect((await ask(1, "GET", "/v1/admin/nodes", "bob")).status).toBe(403);
});

it("a stock Consul client connects over HTTPS with a token for its keys", async () => {
  const client = (token: string): Consul => {
    const options = { host: "127.0.0.1", port: consulPort, secure: true, ca, defaults: { token } };
    return new Consul(options);
  };
  await until("its keyspace is made", () =>
    client("root")
      .kv.keys("")
      .catch(() => undefined),
  );
  expect(await client("cora").kv.set("c/1", "one")).toBe(true);
  expect(await client("cora").kv.get("c/1")).toMatchObject({ Value: "one" });
  for (const [token, key] of [
    ["cora", "b/1"],
    ["bob", "b/1"],
  ] as const)
    await expect(client(token).kv.set(key, "x")).rejects.toMatchObject({ response: { statusCode: 403 } });
  await expect(client("eve").kv.get("c/1")).rejects.toMatchObject({ response: { statusCode: 401 } });
});

it("the command connects over HTTPS, and SIGHUP reloads a node's tokens and certificate", async () => {
  expect(await command("put", "greeting", "hello")).toMatchObject({ code: 0, err: "" });
  expect(await command("get", "greeting")).toMatchObject({ code: 0, out: "hello" });

  writeFileSync(tokenFile, "root admin\ncarol write b/\n");
  copyFileSync(pem("renewed"), join(folder, "n1.pem"));
  member(0).process.signal("SIGHUP");
  await until("n1 knows carol", async () => (await ask(0, "GET", "/v1/kv/b/1", "carol")).status === 200);
  expect((await ask(0, "GET", "/v1/kv/b/1", "bob")).status).toBe(401);
  expect((await ask(1, "GET", "/v1/kv/b/1", "bob")).status).toBe(200);
  const get = ["get", "greeting", "--url", member(0).client.url, "--token", "root"];
  expect(await kvorum([...get, "--tls-ca", pem("renewed")], folder)).toMatchObject({ code: 0, out: "hello" });
  expect((await kvorum([...get, "--tls-ca", caFile], folder)).err).toContain("--tls-ca");

  writeFileSync(join(folder, "n1.pem"), `${readFileSync(pem("expired"))}${readFileSync(pem("key"))}`);
  member(0).process.signal("SIGHUP");
  const isLogged = (): boolean => readFileSync(member(0).logPath, "utf8").includes("expired at 2021-01-01");
  await until("n1 has rejected the expired certificate", isLogged);
  expect(await kvorum([...get, "--tls-ca", pem("renewed")], folder)).toMatchObject({ code: 0, out: "hello" });
});

it("no log contains a token, a value or a key", () => {
  for (const { logPath } of members) {
    const log = readFileSync(logPath, "utf8");
    expect(log).not.toBe("");
    for (const secret of ["alice", "carol", "a value to overhear", "PRIVATE KEY"])
      expect(log).not.toContain(secret);
  }
});

it("nats-servers may hang, or die, as long as one of the three is left", async () => {
  const written = async (when: string): Promise<void> => {
    for (const at of members.keys()) {
      const path = `/v1/kv/after/${at}`;
      await until(when, async () => (await ask(at, "PUT", path, "root", "x")).status === 200);
    }
  };
  const [a, b, c] = nats;
  a?.signal("SIGSTOP");
  b?.signal("SIGSTOP");
  const hungMs = performance.now();
  await written("writes go on while two hang");
  printFigure(
    `each node took a write within ${Math.round(performance.now() - hungMs)} ms after two of three hung`,
  );
  a?.signal("SIGCONT");
  b?.signal("SIGCONT");
  await c?.kill();
  await written("writes go on without the third");
  expect(members.map(({ running }) => running)).toEqual([true, true, true]);
});
