// @module-tag slow
import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  compareRouteVersions,
  type GroupId,
  noRouteVersion,
  type Route,
  type RouteDelta,
  routeDeltaCodec,
  routePageBytes,
} from "#proto";
import { VirtualClock } from "#runtime";
import type { Model } from "../model/model.ts";
import { modelOf } from "../testing/model-fixture.ts";
import { RoutePublisher } from "./routes.ts";

/** Applies a delta only to its exact base, as the caches of all releases do. */
class Cache {
  version = { term: 1, sequence: 1 };
  readonly routes = new Map<GroupId, Route>();

  take({ base, table }: RouteDelta): void {
    if (compareRouteVersions(base, this.version) !== 0) return;
    this.version = table.version;
    for (const route of table.routes) this.routes.set(route.shard.id, route);
  }

  /** The shards whose leader differs from the model's. */
  errors({ shards }: Model): GroupId[] {
    return [...shards.keys()].filter((id) => this.routes.get(id)?.leader !== shards.get(id)?.leader?.nodeId);
  }
}

function publisherOf(term: number, local: Cache) {
  const clock = new VirtualClock();
  const sent: Uint8Array[] = [];
  const publisher = new RoutePublisher({
    clusterId: "c",
    term,
    self: 1,
    clock,
    transport: {
      send: (_to, _channel, body) => {
        sent.push(body);
        return "queued";
      },
    },
    sink: {
      version: () => local.version,
      placementLeader: () => 1,
      take: (delta) => local.take(delta),
      published: () => [...local.routes.values()],
    },
  });
  return {
    clock,
    sent,
    publisher,
    publish: (model: Model) => void [...publisher.update(model, model.shards.keys())],
  };
}

function modelWith(shards: number, keyBytes = 0): Model {
  const model = modelOf(
    3,
    Array.from({ length: shards }, (_, at) => ({ id: at + 1, on: [1, 2, 3] })),
  );
  for (const { descriptor } of model.shards.values())
    Object.assign(descriptor, { start: new Uint8Array(keyBytes) });
  return model;
}

function setLeader({ shards }: Model, id: GroupId, nodeId: number | undefined): void {
  Object.assign(shards.get(id)!, { leader: nodeId && { nodeId } });
}

it("R28: a subscriber catches up in limited deltas, while routes change and deltas are lost", async () => {
  const step = fc.record({ every: fc.integer({ min: 1, max: 40 }), isLost: fc.boolean() });
  const property = fc.property(fc.array(step), (steps) => {
    const model = modelWith(300, 4_096);
    const local = new Cache();
    const remote = new Cache();
    const { clock, sent, publisher, publish } = publisherOf(2, local);
    const report = (isLost: boolean): void => {
      clock.advance(500);
      publisher.onVersionReported("2", remote.version);
      for (const body of sent.splice(0)) {
        expect(body.length).toBeLessThan(2.1 * routePageBytes);
        if (!isLost) remote.take(routeDeltaCodec.decode(body));
      }
    };
    publish(model);
    for (const [at, { every, isLost }] of steps.entries()) {
      for (let id = every; id <= model.shards.size; id += every) setLeader(model, id, at + 2);
      publish(model);
      report(isLost);
    }
    for (let page = 0; page < 5; page++) report(false);
    expect([local.errors(model), remote.errors(model), remote.version]).toEqual([[], [], local.version]);
  });
  await fc.assert(property, { numRuns: 30 });
});

it("a new leader sends only the changes of a large table, and encodes them once for all subscribers", () => {
  const model = modelWith(5_000);
  const local = new Cache();
  publisherOf(2, local).publish(model);
  const inherited = local.version;
  const { sent, publisher, publish } = publisherOf(3, local);
  // Only the report of one shard has arrived.
  for (const id of model.shards.keys()) setLeader(model, id, id === 7 ? 2 : undefined);
  publish({ ...model, warm: false });
  for (let node = 2; node <= 100; node++) publisher.onVersionReported(`${node}`, inherited);
  expect([sent.length, new Set(sent).size]).toEqual([99, 1]);
  const table = { version: local.version, routes: [{ shard: { id: 7 }, leader: 2 }] };
  expect(routeDeltaCodec.decode(sent[0]!)).toMatchObject({ base: inherited, table });
});

it("a process without routes is never sent a part of the table", () => {
  const { sent, publisher, publish } = publisherOf(2, new Cache());
  publish(modelWith(300, 4_096));
  publisher.onVersionReported("x1", noRouteVersion);
  expect(sent).toEqual([]);
});
