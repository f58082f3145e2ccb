/** The round trips of calls that span shards, on real processes whose way to NATS is delayed. @module */
import { setTimeout as pause } from "node:timers/promises";
import { Kvorum } from "#client";
import { Cluster, DelayProxy } from "#test/support";
import { formatNumber, markdownTable } from "../../report/table.ts";
import type { Run } from "../../run.ts";
import { countRoundTrips } from "./light-calls.ts";

const turns = 18;

export async function measureRoundTrips({ directory, scope }: Run): Promise<string> {
  const proxy = new DelayProxy();
  const nats = `nats://127.0.0.1:${await proxy.listen()}`;
  scope.defer(() => proxy.close());
  const cluster = await Cluster.start({
    folder: directory,
    partition: "range",
    shards: 1,
    isStarted: false,
    environmentOf: () => ({ nats }),
    defer: (end) => scope.defer(end),
  });
  proxy.targetPort = Number(new URL(cluster.nats.url).port);
  for (const member of cluster.members) member.start();
  await cluster.untilHealthy();
  const counts = await countRoundTrips(
    {
      kv: new Kvorum(cluster.clients.map(({ url }) => url)),
      nowMs: () => performance.now(),
      pause,
      settle: (promise) => promise,
      setDelay(oneWayMs) {
        // A message passes the proxy on its way to NATS, and again on its way from there.
        proxy.delayMs = oneWayMs / 2;
      },
    },
    turns,
  );
  return markdownTable(
    [{ title: "call", align: "left" }, { title: "round trips" }, { title: "without the delay, ms" }],
    [...counts].map(([name, { count, nearMs }]) => [name, formatNumber(count, 2), formatNumber(nearMs, 1)]),
  );
}
