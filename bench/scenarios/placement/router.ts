/** Measures what the delta of one split costs a router. @module */
import { noBytes, type Route, type RouteTable, routeDeltaCodec } from "#proto";
import { RouteCache } from "#router/routing";
import { seededRandom, silentLogger, VirtualClock } from "#runtime";
import type { Size } from "./leader.ts";
import { startStopwatch } from "./metered-clock.ts";

const splitsMax = 200;

/** @returns the microseconds of each split, from the delta's bytes to a lookup */
export function measureSplits(size: Size): number[] {
  const cache = new RouteCache({
    clock: new VirtualClock(),
    random: seededRandom(1),
    logger: silentLogger,
    rpc: { call: () => {}, serve: () => {} },
    seeds: () => [],
    self: "x1",
  });
  const routes = Array.from({ length: size.shards }, (_, at) => routeOf(size, at + 1, 2 * at, 2));
  cache.applyTable(tableOf(size, 1, routes));
  const splits = Math.min(splitsMax, size.shards);
  return Array.from({ length: splits }, (_, split) => {
    const at = Math.floor((split * size.shards) / splits);
    const parent = routeOf(size, at + 1, 2 * at, 1);
    const child = routeOf(size, size.shards + split + 1, 2 * at + 1, 1);
    const table = tableOf(size, split + 2, [parent, child]);
    const body = routeDeltaCodec.encode({ base: cache.version, table, removedShards: [] });
    const stopwatch = startStopwatch();
    cache.onEvent({ address: "1", boot: "" }, body);
    const found = cache.keyspaceById(1)?.find(child.shard.start);
    const tookMs = stopwatch();
    if (found?.shard.id !== child.shard.id) throw new Error("the router has not learned of a split");
    return 1_000 * tookMs;
  });
}

/** A shard spans two units of the keyspace until it splits. */
function routeOf({ nodes, shards }: Size, id: number, first: number, units: 1 | 2): Route {
  const keyOf = (unit: number): Uint8Array =>
    unit % (2 * shards) === 0 ? noBytes : Buffer.from(`users/${String(unit).padStart(10, "0")}`);
  const replicas = [0, 1, 2].map((at) => ({
    replicaId: 3 * id + at,
    nodeId: 1 + ((id + at) % nodes),
    role: "voter" as const,
  }));
  const epoch = { version: units === 2 ? 1 : 2, confVersion: 1 };
  return {
    shard: { id, keyspace: 1, start: keyOf(first), end: keyOf(first + units), epoch, replicas },
    leader: 1 + (id % nodes),
  };
}

function tableOf({ nodes }: Size, sequence: number, routes: readonly Route[]): RouteTable {
  return {
    clusterId: "c".repeat(32),
    version: { term: 1, sequence },
    placementMembers: [1, 2, 3],
    nodes: Array.from({ length: nodes }, (_, at) => ({
      id: at + 1,
      name: `n${at + 1}`,
      http: `n${at + 1}:7401`,
    })),
    keyspaces: [{ id: 1, name: "default", partition: "range", slots: 0, replicas: 3 }],
    routes,
  };
}
