// @module-tag slow
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { afterAll, expect, it } from "vitest";
import { Kvorum } from "#client";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";

const scope = new Scope();
afterAll(() => scope.end());

async function startAll(members: readonly Member[]): Promise<void> {
  for (const member of members) member.start();
  await Promise.all(members.map((member) => member.untilReady()));
}

it("R123: a client that was given one node has no failed call while all nodes are replaced", async () => {
  const options = { folder: scope.folder(), nodes: 6, shards: 3, isStarted: false };
  const cluster = await Cluster.start({ ...options, defer: (end) => scope.defer(end) });
  const added = cluster.members.splice(3);
  const originals = [...cluster.members];
  await startAll(originals);
  await cluster.untilHealthy();
  const writtenTo = new Set<string>();
  const observed = (url: string, init: RequestInit): Promise<Response> => {
    if (url.includes("/v1/kv/")) writtenTo.add(new URL(url).port);
    return fetch(url, init);
  };
  const urls = `127.0.0.1:${originals[0]!.client.port}`;
  const kv = new Kvorum({ urls, discovery: true, timeout: "30s", batching: false, fetch: observed });
  let calls = 0;
  let isOver = false;
  const load = (async () => {
    for (; !isOver; await delay(20)) await kv.increment(`k${calls++ % 30}`);
  })();
  // The test awaits the load at its end.
  load.catch(() => {});
  scope.defer(() => {
    isOver = true;
  });

  cluster.members.push(...added);
  await startAll(added);
  const { admin } = new Kvorum(`127.0.0.1:${added[0]!.client.port}`);
  for (const { name } of originals) {
    await until(`the decommission of ${name} starts`, () => admin.decommissionNode(name).catch(() => false));
    await until(
      `${name} is decommissioned`,
      async () => (await admin.getNode(name)).state === "decommissioned",
    );
  }
  await until("the client writes to each new node", () =>
    added.every(({ client }) => writtenTo.has(`${client.port}`)),
  );
  await Promise.all(originals.map((member) => member.kill()));
  const callsBefore = calls;
  await Promise.race([load, until("the load continues", () => calls > callsBefore + 60)]);
  isOver = true;
  await load;
  const counts = await Promise.all(Array.from({ length: 30 }, (_, i) => kv.get(`k${i}`)));
  expect(counts.reduce((sum, entry) => sum + Number(entry?.value), 0)).toBe(calls);
});

it("R123, R137: another cluster at a node's address gets neither a write nor the token", async () => {
  const defer = (end: () => Promise<void>): void => scope.defer(end);
  const ours = await Cluster.startHealthy({ folder: scope.folder(), shards: 6, defer });
  const theirs = await Cluster.startHealthy({
    folder: scope.folder(),
    nodes: 1,
    replicas: 1,
    shards: 1,
    defer,
  });
  const [n1, n2, n3] = ours.members as [Member, Member, Member];
  const direct = new Kvorum(n1.client.url);
  const { secret = "" } = await direct.admin.createToken({ name: "app", grants: [{ role: "write" }] });
  const kv = new Kvorum({ urls: n1.client.url, token: secret, discovery: true, timeout: "30s" });
  scope.defer(() => kv.close());
  const keys = Array.from({ length: 48 }, (_, i) => `k${i}`);
  const writeAll = async (value: string): Promise<void> => {
    await Promise.all(keys.map((key) => kv.put(key, value)));
    for (const key of keys) await kv.put(key, value);
  };
  await until("the client writes to n3", async () => {
    await writeAll("first");
    return /resource="key".*method="PUT"|method="PUT".*resource="key"/.test(
      `${(await n3.client.call("GET", "/metrics")).body}`,
    );
  });
  // The token is the one that the nodes unmask.
  await expect(kv.admin.listTokens()).rejects.toMatchObject({ code: "forbidden" });

  await n3.terminate();
  let received = "";
  const forwarder = createServer((socket) => {
    const upstream = connect(theirs.members[0]!.client.port, "127.0.0.1");
    socket.on("data", (bytes) => {
      received += bytes;
    });
    for (const end of [socket, upstream]) end.on("error", () => {}).unref();
    socket.pipe(upstream).pipe(socket);
  });
  await once(forwarder.listen(n3.client.port, "127.0.0.1"), "listening");
  scope.defer(() => void forwarder.close());
  await writeAll("second");
  expect(received).toContain("kvorum-masked-token");
  expect(received).not.toContain(secret);
  expect(await new Kvorum(theirs.members[0]!.client.url).count({ prefix: "k" })).toBe(0);
  for (const key of keys) expect((await direct.get(key))?.value).toBe("second");

  // A watch and the writes continue on new processes, whose pads differ.
  await using live = await kv.live({ prefix: "k" });
  await Promise.all([n1.kill(), n2.kill()]);
  await startAll([n1, n2]);
  await writeAll("third");
  await until("the watch has the writes", () => keys.every((key) => live.get(key)?.value === "third"));
  expect(received).not.toContain(secret);
});
