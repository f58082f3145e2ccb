// @module-tag slow
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { noBytes, type Route, routePageBytes, routesMethod, type ShardDescriptor } from "#proto";
import { Fixture, keyspace, shard, table } from "../../testing/fixture.ts";
import { RouteMap } from "./route-map.ts";

const units = 20_000;

function keyOf(unit: number): Uint8Array {
  return unit % units === 0 ? noBytes : Uint8Array.of(unit >> 8, unit & 255);
}

/** A shard's id follows from its start, so a split keeps the id of the left part. */
function range(from: number, to: number, version = 1): ShardDescriptor {
  return shard(from + 1, 0, 256, { start: keyOf(from), end: keyOf(to), epoch: { version, confVersion: 1 } });
}

function tiling(count: number): Route[] {
  const width = units / count;
  return Array.from({ length: count }, (_, at) => ({ shard: range(at * width, (at + 1) * width) }));
}

function mapOf(routes: readonly Route[]): RouteMap {
  const map = new RouteMap();
  map.setKeyspaces([keyspace]);
  map.learnRoutes(routes);
  return map;
}

function split({ cache }: Fixture, at: number): void {
  const routes = [{ shard: range(at, at + 1, 2) }, { shard: range(at + 1, at + 2, 2) }];
  cache.applyDelta({
    base: cache.version,
    table: table(cache.version.sequence + 1, routes),
    removedShards: [],
  });
}

function serve(server: Fixture, request: Uint8Array): Uint8Array {
  const responses: Uint8Array[] = [];
  server.rpc.served.get(routesMethod)!({ address: "x1", boot: "" }, request, (body) => responses.push(body));
  return responses[0]!;
}

/** @returns the size of each response */
function refresh(client: Fixture, respond: (request: Uint8Array, page: number) => Uint8Array): number[] {
  const sizes: number[] = [];
  client.cache.refresh();
  for (let call = client.rpc.sent.pop(); call !== undefined; call = client.rpc.sent.pop()) {
    const response = respond(call.body, sizes.length);
    sizes.push(response.length);
    call.reply(response);
  }
  return sizes;
}

function largeServer(): Fixture {
  const server = new Fixture(tiling(10_000));
  server.cache.serve();
  return server;
}

function shardsOf({ cache }: Fixture): string {
  return cache
    .table()
    .routes.map(({ shard: { id, epoch } }) => `${id}.${epoch.version}`)
    .join();
}

it("a split reads only a few of 10,000 descriptors, and its child inherits the clock (R23)", () => {
  const read = new Set<number>();
  const get = (target: ShardDescriptor, name: keyof ShardDescriptor): unknown => {
    read.add(target.id);
    return target[name];
  };
  const router = new Fixture(tiling(10_000).map((route) => ({ shard: new Proxy(route.shard, { get }) })));
  const parent = router.cache.shard(7_001)!;
  parent.clockMicros = 5;
  read.clear();
  split(router, 7_000);
  expect(read.size).toBeLessThan(30);
  expect(router.cache.shard(7_001)).toBe(parent);
  expect(router.cache.shard(7_002)?.clockMicros).toBe(5);
});

it("the map equals a sorted list after any replacement of ranges", async () => {
  const change = fc.tuple(fc.nat(units - 1), fc.integer({ min: 1, max: 6_000 }));
  const property = fc.property(fc.array(change), (changes) => {
    const map = mapOf(tiling(1_000).reverse());
    let expected = Array.from({ length: 1_000 }, (_, at) => ({ from: 20 * at, to: 20 * at + 20 }));
    for (const [at, [from, width]] of changes.entries()) {
      const to = Math.min(units, from + width);
      map.learn([range(from, to, at + 2)]);
      expected = [
        ...expected.filter((old) => old.to <= from),
        { from, to },
        ...expected.filter((old) => old.from >= to),
      ];
    }
    const routes = map.keyspace("default")!;
    const ids = expected.map(({ from }) => from + 1);
    expect(routes.sorted.map((entry) => entry.shard.id)).toEqual(ids);
    expect(expected.map(({ to }) => routes.find(keyOf(to - 1))?.shard.id)).toEqual(ids);
    expect(map.size).toBe(ids.length);
  });
  await fc.assert(property, { numRuns: 30 });
});

it("R28: a large table arrives in pages, with the version of the first, and is then not sent again", () => {
  const server = largeServer();
  const client = new Fixture(tiling(10_000).slice(0, 1));
  const sizes = refresh(client, (request, page) => {
    if (page === 1) split(server, 0);
    return serve(server, request);
  });
  expect(sizes).toHaveLength(4);
  expect(Math.max(...sizes)).toBeLessThan(routePageBytes);
  expect(client.cache.version.sequence).toBe(1);
  split(client, 0);
  expect(shardsOf(client)).toBe(shardsOf(server));
  const [again, ...more] = refresh(client, (request) => serve(server, request));
  expect(again).toBeLessThan(1_000);
  expect(more).toEqual([]);
});

it("a fetch that deltas overtake still fills the gaps", () => {
  const server = largeServer();
  const client = new Fixture(tiling(10_000).slice(0, 1));
  refresh(client, (request, page) => {
    const response = serve(server, request);
    for (const process of [server, client]) split(process, 2 * page);
    return response;
  });
  expect(shardsOf(client)).toBe(shardsOf(server));
  expect(client.cache.stats.fetchFailures).toBe(0);
});

it("a fetch brings a merge that a new leader has inherited, but that its predecessor never pushed", () => {
  const leader = largeServer();
  const client = new Fixture(tiling(10_000));
  const fetch = (): number[] => refresh(client, (request) => serve(leader, request));
  fetch();
  const merged = { shard: range(0, 4, 2) };
  // A fetched table includes what replicas have told its source.
  leader.cache.applyTable(table(1, [merged]));
  expect(leader.cache.publishedRoutes()[0]).toEqual(merged);
  for (const { cache } of [leader, client]) {
    const version = { term: cache.version.term + 1, sequence: 1 };
    cache.applyDelta({ base: cache.version, table: { ...table(1, []), version }, removedShards: [] });
  }
  fetch();
  expect(client.cache.keyspace("default")?.find(keyOf(3))?.shard.id).toBe(merged.shard.id);
  expect(fetch()).toHaveLength(1);
});
