/** The round trips of calls that span shards, counted in simulated time. @module */
import { countRoundTrips } from "../scenarios/crossing/light-calls.ts";
import { PathCluster } from "./cluster.ts";
import { Served } from "./served.ts";

const turns = 18;

export async function measureRoundTrips(): Promise<Readonly<Record<string, number>>> {
  const cluster = new PathCluster({ partition: "range", shards: 1, syncMs: 0.3 });
  const served = new Served(cluster);
  await served.open();
  const { network } = cluster;
  const nearMs = network.delayMs;
  const counts = await countRoundTrips(
    {
      kv: served.kv,
      nowMs: () => cluster.nowMs,
      pause: (ms) => Promise.resolve(cluster.runFor(ms)),
      settle: (promise) => served.settle(promise),
      setDelay(oneWayMs) {
        network.delayMs = nearMs + oneWayMs;
      },
    },
    turns,
  );
  cluster.close();
  return Object.fromEntries([...counts].map(([name, { count }]) => [name, count]));
}
