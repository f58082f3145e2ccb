/** The cost of a request that shares no packet, turn or sync with another. @module */
import { type Random, seededRandom } from "#runtime";
import { drawArrivals } from "../scenarios/service/arrivals.ts";
import { Clients, type Operation, type Scheduled } from "./clients.ts";
import { PathCluster } from "./cluster.ts";
import type { Meter } from "./measure.ts";

const gapMs = 10;
/** Requests visit the shards in turn, so a group has quiesced again before its next one. */
const loneShards = 96;
const loneOperations: readonly Operation[] = ["put", "get", "get-leader"];
const serviceShards = 16;
const keys = 1_500;
const timeoutMs = 5_000;
/** The groups quiesce, and the last rows of the fill reach the base, which takes up to 4 s. */
const quiesceMs = 4_500;

interface Row {
  readonly name: string;
  readonly durationMs: number;
  /** Called for the warm-up, and again for the measurement. */
  readonly draw: (random: Random) => readonly Scheduled[];
}

/**
 * The counts include the nodes' periodic work, and the work that follows a response. The row `idle` shows the
 * former for one gap.
 */
export function measureLone<T>(
  syncMs: number,
  meter: Meter<T>,
  report: (name: string, counts: T) => void,
): void {
  const measure = (shards: number, rowsOf: (clients: Clients) => readonly Row[]): void => {
    const cluster = new PathCluster({ shards, syncMs });
    const clients = new Clients(cluster, keys, seededRandom("path/clients"), timeoutMs);
    clients.fill();
    cluster.runFor(quiesceMs);
    for (const { name, durationMs, draw } of rowsOf(clients)) {
      const random = seededRandom(`path/${name}`);
      clients.runScheduled(draw(random), durationMs);
      const requests = draw(random);
      const count = requests.length === 0 ? durationMs / gapMs : requests.length;
      report(
        name,
        meter(count, cluster, () => clients.runScheduled(requests, durationMs)),
      );
    }
    cluster.close();
  };
  measure(loneShards, (clients) => loneRows(clients.keyOfEachShard()));
  measure(serviceShards, () => [serviceRow(100, 2_000), serviceRow(1_000, 600)]);
}

function loneRows(shardKeys: readonly number[]): readonly Row[] {
  const durationMs = gapMs * shardKeys.length;
  const rows = loneOperations.flatMap((operation) =>
    (["leader", "follower"] as const).map((to) => ({
      name: `lone ${operation} at ${to === "leader" ? "the leader" : "a follower"}`,
      durationMs,
      // With equal gaps, the requests would keep one phase against the nodes' ticks.
      draw: (random: Random) =>
        shardKeys.map((key, at) => ({ dueMs: (at + random.below(40) / 100) * gapMs, operation, key, to })),
    })),
  );
  return [{ name: `idle, per ${gapMs} ms`, durationMs, draw: () => [] }, ...rows];
}

/** The arrivals of `npm run bench -- --only service`, sent to the leaders. */
function serviceRow(perSecond: number, durationMs: number): Row {
  return {
    name: `service, ${perSecond} a second, ${serviceShards} shards`,
    durationMs,
    draw: (random) =>
      drawArrivals({ perSecond, durationMs, clients: 1, keys }, random).map(({ dueMs, call, key }) => ({
        dueMs,
        operation: call,
        key,
        to: "leader",
      })),
  };
}
