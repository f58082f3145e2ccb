// @module-tag slow
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { printFigure } from "../support/figures.ts";
import { Cluster, type Member } from "../support/launcher/cluster.ts";
import { DelayProxy } from "../support/launcher/delay-proxy.ts";
import { fileScope } from "../support/launcher/test-scope.ts";
import { until } from "../support/wait.ts";

const scope = fileScope();
const patiently = { limitMs: 120_000 };

const wasSlow = ({ logPath }: Member): boolean =>
  readFileSync(logPath, "utf8").includes("node is much slower than its peers");

it("R39: a node with 100 ms each way to NATS leads nothing, while writes continue", {
  timeout: 300_000,
}, async () => {
  const proxy = new DelayProxy();
  const nats = `nats://127.0.0.1:${await proxy.listen()}`;
  scope.defer(() => proxy.close());
  const cluster = await Cluster.start({
    folder: scope.folder(),
    defer: scope.defer.bind(scope),
    shards: 6,
    isStarted: false,
    environmentOf: (name) => (name === "n1" ? { nats } : {}),
  });
  proxy.targetPort = Number(new URL(cluster.nats.url).port);
  for (const member of cluster.members) member.start();
  await cluster.untilHealthy();

  const { client } = cluster.member("n2");
  const leaders = async (): Promise<(string | null)[]> => {
    const { placement } = await client.json<{ placement: { leader: string } }>("/v1/admin/cluster");
    return [placement.leader, ...(await cluster.shards()).map(({ leader }) => leader)];
  };
  await until("n1 leads", async () => (await leaders()).includes("n1"));

  let writes = 0;
  const write = async (): Promise<void> => {
    const { status } = await client.call("PUT", `/v1/kv/${writes}`, { body: Buffer.from("value") });
    if (status === 200) writes += 1;
  };
  proxy.delayMs = 100;
  const startMs = performance.now();
  await until(
    "n1 is slow and leads nothing",
    async () => {
      await write();
      const isLedByOthers = (await leaders()).every((leader) => leader !== null && leader !== "n1");
      return isLedByOthers && wasSlow(cluster.member("n1"));
    },
    patiently,
  );
  printFigure(`the slow node led nothing after ${Math.round((performance.now() - startMs) / 1000)} s`);

  // Placement balances leaders meanwhile, and must return none.
  const wanted = writes + 100;
  const seen = new Set<string | null>();
  await until(
    "100 more writes succeed",
    async () => {
      await write();
      for (const leader of await leaders()) seen.add(leader);
      return writes >= wanted;
    },
    { ...patiently, everyMs: 100 },
  );
  expect(seen).not.toContain("n1");
  const { items } = await client.json<{ items: { name: string; slowness?: object }[] }>("/v1/admin/nodes");
  expect(items.filter(({ slowness }) => slowness !== undefined).map(({ name }) => name)).toEqual(["n1"]);
  expect(cluster.members.filter(wasSlow).map(({ name }) => name)).toEqual(["n1"]);
});
