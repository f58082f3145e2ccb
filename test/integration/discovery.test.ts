// @module-tag slow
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
