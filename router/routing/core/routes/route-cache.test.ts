import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  noBytes,
  type Route,
  type RouteTable,
  routeDeltaCodec,
  routeRequestCodec,
  routesMethod,
  routeTableCodec,
  type ShardDescriptor,
} from "#proto";
import { Fixture, keyspace, serveRoutes, shard, table } from "../../testing/fixture.ts";
import { RouteMap } from "./route-map.ts";

const from = { address: "1", boot: "0".repeat(12) };

function known(fixture: Fixture): string[] {
  return fixture.cache
    .table()
    .routes.map(
      ({ shard: s, leader }) => `${s.id}@${s.epoch.version}.${s.epoch.confVersion} by ${leader ?? "-"}`,
    );
}

function delta(
  sequence: number,
  routes: readonly Route[],
  more: Partial<RouteTable> = {},
  removed: number[] = [],
) {
  return {
    base: { term: 1, sequence: sequence - 1 },
    table: table(sequence, routes, more),
    removedShards: removed,
  };
}

it("R125: an unhealthy node has a trailing flag, and any other the bytes of earlier releases", () => {
  const nodes = [
    { id: 1, name: "a", http: "b" },
    { id: 2, name: "c", http: "d", isUnhealthy: true },
  ] as const;
  const bytes = routeTableCodec.encode(table(1, [], { nodes }));
  expect(Buffer.from(bytes).toString("hex")).toContain("929301a161a1629402a163a164c3");
  expect(routeTableCodec.decode(bytes).nodes).toEqual(nodes);
});

describe("deltas", () => {
  it("the next one in sequence is applied from the event channel", () => {
    const fixture = new Fixture();
    fixture.cache.onEvent(from, routeDeltaCodec.encode(delta(2, [{ shard: shard(7, 0, 256), leader: 3 }])));
    expect(known(fixture)).toEqual(["7@1.1 by 3"]);
    expect(fixture.cache.version).toEqual({ term: 1, sequence: 2 });
  });

  it("one that was seen, or is older, changes nothing", () => {
    const fixture = new Fixture();
    fixture.cache.applyDelta(delta(2, [{ shard: shard(7, 0, 256), leader: 3 }]));
    fixture.cache.applyDelta(delta(2, [{ shard: shard(7, 0, 256), leader: 1 }]));
    fixture.cache.applyDelta(delta(1, [{ shard: shard(7, 0, 256), leader: 1 }]));
    expect(known(fixture)).toEqual(["7@1.1 by 3"]);
    expect(fixture.rpc.of(routesMethod)).toHaveLength(0);
  });

  it("a gap triggers a full fetch, which skips a node that also lags", () => {
    const fixture = new Fixture();
    const newest = table(5, [{ shard: shard(7, 0, 256), leader: 3 }]);
    serveRoutes(fixture.rpc, (node) => (node === 1 ? table(3, []) : newest));
    fixture.cache.applyDelta(delta(5, []));
    expect(fixture.cache.stats.gaps).toBe(1);
    fixture.clock.advance(2_000);
    expect(known(fixture)).toEqual(["7@1.1 by 3"]);
    expect(fixture.cache.version.sequence).toBe(5);
  });

  it("a malformed one is counted and dropped", () => {
    const fixture = new Fixture();
    fixture.cache.onEvent(from, Uint8Array.of(0xc1, 2, 3));
    expect(fixture.cache.stats.malformed).toBe(1);
  });

  it("removed shards and keyspaces are dropped", () => {
    const fixture = new Fixture([{ shard: shard(7, 0, 128) }, { shard: shard(8, 128, 256) }]);
    fixture.cache.applyDelta(
      delta(2, [{ shard: shard(7, 0, 256, { epoch: { version: 2, confVersion: 1 } }) }], {}, [8]),
    );
    expect(known(fixture)).toEqual(["7@2.1 by -"]);
    fixture.cache.applyDelta(delta(3, [], { keyspaces: [] }));
    expect(known(fixture)).toEqual([]);
    expect(fixture.cache.keyspace("default")).toBeUndefined();
    expect(fixture.cache.shard(7)).toBeUndefined();
  });

  it("routes of another cluster are dropped (R1)", () => {
    const fixture = new Fixture();
    fixture.cache.applyDelta(delta(2, [], { clusterId: "d".repeat(32), keyspaces: [] }));
    expect(known(fixture)).toEqual(["7@1.1 by 2"]);
  });
});

describe("updates from replicas' rejections", () => {
  it("children of a split take the parent's place, with its clock", () => {
    const fixture = new Fixture();
    const parent = fixture.cache.shard(7);
    if (parent !== undefined) parent.clockMicros = 99;
    const epoch = { version: 2, confVersion: 1 };
    fixture.cache.heal([shard(7, 0, 128, { epoch }), shard(9, 128, 256, { epoch })]);
    expect(known(fixture)).toEqual(["7@2.1 by 2", "9@2.1 by -"]);
    expect(fixture.cache.shard(9)?.clockMicros).toBe(99);
    expect(fixture.cache.heal([shard(7, 0, 128, { epoch })])).toBe(false);
  });

  it("an older epoch never comes back, neither from a replica nor from placement's older table", () => {
    const fixture = new Fixture();
    const epoch = { version: 2, confVersion: 4 };
    fixture.cache.heal([shard(7, 0, 128, { epoch }), shard(9, 128, 256, { epoch })]);
    fixture.cache.heal([shard(7, 0, 256)]);
    fixture.cache.applyTable(table(2, [{ shard: shard(7, 0, 256), leader: 2 }]));
    expect(known(fixture)).toEqual(["7@2.4 by 2", "9@2.4 by -"]);
  });

  it("a merged shard replaces both", () => {
    const fixture = new Fixture([{ shard: shard(7, 0, 128) }, { shard: shard(8, 128, 256) }]);
    fixture.cache.heal([shard(8, 0, 256, { epoch: { version: 2, confVersion: 1 } })]);
    expect(known(fixture)).toEqual(["8@2.1 by -"]);
  });

  it("a shard of an unknown keyspace is ignored", () => {
    const fixture = new Fixture();
    expect(fixture.cache.heal([shard(7, 0, 256, { keyspace: 5 })])).toBe(false);
  });
});

describe("leaders", () => {
  it("a replica's hint holds until placement reports a different leader", () => {
    const fixture = new Fixture();
    fixture.cache.setLeader(7, 3);
    fixture.cache.applyDelta(delta(2, [{ shard: shard(7, 0, 256), leader: 2 }]));
    expect(known(fixture)).toEqual(["7@1.1 by 3"]);
    fixture.cache.applyDelta(delta(3, [{ shard: shard(7, 0, 256), leader: 1 }]));
    expect(known(fixture)).toEqual(["7@1.1 by 1"]);
  });

  it("a node without a replica is ignored, and listeners are notified of real changes only", () => {
    const fixture = new Fixture();
    const received: number[] = [];
    fixture.cache.onLeaderChange((id) => received.push(id));
    expect(fixture.cache.setLeader(7, 9)).toBe(false);
    expect(fixture.cache.setLeader(7, 2)).toBe(false);
    expect(fixture.cache.setLeader(7, 1)).toBe(true);
    expect(received).toEqual([7]);
  });

  it("one that loses its replica is forgotten", () => {
    const fixture = new Fixture();
    const replicas = [1, 3, 4].map((node) => ({ replicaId: node, nodeId: node, role: "voter" as const }));
    fixture.cache.heal([shard(7, 0, 256, { epoch: { version: 1, confVersion: 2 }, replicas })]);
    expect(known(fixture)).toEqual(["7@1.2 by -"]);
  });
});

describe("fetching", () => {
  it("repeats until a node has a table, then runs periodically", () => {
    const fixture = new Fixture([]);
    const { cache } = fixture;
    let answer: RouteTable | undefined;
    serveRoutes(fixture.rpc, () => answer);
    cache.start();
    fixture.clock.advance(3_000);
    expect(cache.loaded).toBe(false);
    cache.applyTable(table(1, [{ shard: shard(7, 0, 256), leader: 2 }]));
    answer = table(2, [{ shard: shard(7, 0, 256), leader: 3 }]);
    fixture.clock.advance(3_000);
    expect(cache.version.sequence).toBe(2);
    const fetches = cache.stats.fetches;
    fixture.clock.advance(20_000);
    expect(cache.stats.fetches).toBe(fetches);
    fixture.clock.advance(40_000);
    expect(cache.stats.fetches).toBeGreaterThan(fetches);
    cache.close();
    fixture.clock.advance(60_000);
    expect(fixture.clock.pending).toBe(0);
  });

  it("concurrent callers share one request, and are notified when it ends", () => {
    const fixture = new Fixture();
    let received = 0;
    for (let i = 0; i < 10; i++) fixture.cache.afterRefresh(() => received++);
    expect(fixture.rpc.of(routesMethod)).toHaveLength(1);
    fixture.rpc.of(routesMethod)[0]?.reply(routeTableCodec.encode(table(2, [])));
    expect(received).toBe(10);
  });

  it("a caller waits for a fetch only until its own timeout, and is notified once", () => {
    const fixture = new Fixture();
    const received: string[] = [];
    fixture.cache.afterRefresh(() => received.push("short"), 10);
    fixture.cache.afterRefresh(() => received.push("long"), 100);
    fixture.clock.advance(10);
    expect(received).toEqual(["short"]);
    fixture.rpc.of(routesMethod)[0]?.reply(routeTableCodec.encode(table(2, [])));
    fixture.clock.advance(200);
    expect(received).toEqual(["short", "long"]);
  });

  it("other processes are served the cached table", () => {
    const fixture = new Fixture();
    fixture.cache.serve();
    const request = routeRequestCodec.encode({
      known: fixture.cache.version,
      from: { keyspace: 0, key: noBytes },
    });
    let reply: Uint8Array | undefined;
    fixture.rpc.served.get(routesMethod)?.(from, request, (body) => {
      reply = body;
    });
    expect(routeTableCodec.decode(reply!)).toEqual(fixture.cache.table());
  });
});

describe("lookup", () => {
  it("finds the shard of every key in any tiling, and in none outside", async () => {
    const cuts = fc.uniqueArray(fc.integer({ min: 1, max: 255 }), { maxLength: 20 });
    await fc.assert(
      fc.property(cuts, fc.uint8Array({ minLength: 1, maxLength: 6 }), (inner, key) => {
        const bounds = [0, ...inner.sort((a, b) => a - b), 256];
        const shards = bounds.slice(0, -1).map((slot, i) => shard(i + 1, slot, bounds[i + 1] ?? 256));
        const map = new RouteMap();
        map.setKeyspaces([keyspace]);
        map.learn(shards);
        const routes = map.keyspace("default")!;
        expect(routes.isWhole).toBe(true);
        const encoded = Uint8Array.of(0, ...key);
        const want = bounds.findLastIndex((slot) => slot <= (key[0] ?? 0)) + 1;
        expect(routes.find(encoded)?.shard.id).toBe(want);
        map.forget(want);
        expect(routes.find(encoded)).toBeUndefined();
        expect(routes.isWhole).toBe(false);
      }),
    );
  });

  it("the newest state wins, in whatever order splits and merges arrive", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.nat(1_000), { maxLength: 25 }),
        fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
        (steps, draws) => {
          const received = historyOf(steps);
          const final = received.at(-1)!;
          const reported = received.flat();
          // Deliver the states in any order, with duplicates. The final state always arrives at some point.
          const order = reported
            .map((s) => ({ s, rank: draws.next().value ?? 0 }))
            .sort((a, b) => a.rank - b.rank);
          const map = new RouteMap();
          map.setKeyspaces([keyspace]);
          for (const { s } of order) map.learn([s]);
          for (const s of final) map.learn([s]);
          expect(map.keyspace("default")!.sorted.map((entry) => entry.shard)).toEqual(final);
        },
      ),
    );
  });
});

/** States of a keyspace, each after one split, merge or membership change drawn from `steps`. */
function historyOf(steps: readonly number[]): ShardDescriptor[][] {
  let ids = 1;
  const states = [[shard(ids++, 0, 256)]];
  const bounds = (s: ShardDescriptor) => [
    s.start.length === 0 ? 0 : Buffer.from(s.start).readUInt16BE(),
    s.end.length === 0 ? 256 : Buffer.from(s.end).readUInt16BE(),
  ];
  for (const step of steps) {
    const state = [...states.at(-1)!];
    const at = step % state.length;
    const chosen = state[at]!;
    const [start = 0, end = 256] = bounds(chosen);
    const { version, confVersion } = chosen.epoch;
    const next = state[at + 1];
    if (step % 3 === 0 && end - start > 1) {
      const middle = (start + end) >> 1;
      const epoch = { version: version + 1, confVersion };
      state.splice(at, 1, shard(chosen.id, start, middle, { epoch }), shard(ids++, middle, end, { epoch }));
    } else if (step % 3 === 1 && next !== undefined) {
      const epoch = { version: Math.max(version, next.epoch.version) + 1, confVersion };
      state.splice(at, 2, shard(chosen.id, start, bounds(next)[1] ?? 256, { epoch }));
    } else {
      state[at] = shard(chosen.id, start, end, { epoch: { version, confVersion: confVersion + 1 } });
    }
    states.push(state);
  }
  return states;
}
