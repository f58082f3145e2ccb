import * as fc from "fast-check";
import { expect, it } from "vitest";
import type { NodeId, ReplicaReport } from "#proto";
import { clusterView, keyspaceView, nodeView } from "../admin/views/views.ts";
import { buildLayout } from "../planner/build-layout.ts";
import type { Layout } from "../planner/layout.ts";
import { modelOf, operationOf, reportOf, type ShardSpec } from "../testing/model-fixture.ts";
import { selectOn, selectSample } from "./cohorts.ts";
import { GroupModels } from "./group-models.ts";
import { loadOf } from "./load.ts";
import type { Model } from "./model.ts";
import { ReportStore } from "./reports.ts";

const term = 9;
const now = { sinceMs: 0, orEarlier: false };
const nodeIds = [1, 2, 3, 4, 5, 6];
const info = { name: "", http: "", labels: {}, pid: 1, version: "", startedAtMs: 0, supports: 1 };

class Fixture {
  readonly base = modelOf(nodeIds.length, []);
  readonly state = this.base.state;
  readonly up = new Set(nodeIds);
  readonly reports = new ReportStore(term);
  readonly groups = new GroupModels(this.reports);
  #sequence = 0;

  constructor() {
    this.state.keyspaces.set(1, { id: 1, name: "default", partition: "range", slots: 0, replicas: 3 });
    for (const node of nodeIds) this.send(node, { info, baseTerm: 0 });
  }

  send(node: NodeId, parts: Parameters<typeof reportOf>[0]): void {
    this.#sequence += 1;
    this.reports.take(node, "b", reportOf({ sequence: this.#sequence, baseTerm: term, ...parts }), 0, 1);
  }

  /** Has the shard's nodes report it in a new term, and records it unless told otherwise. */
  put(spec: ShardSpec, isRecorded = true): void {
    const { descriptor, lead } = modelOf(0, [spec]).shards.get(spec.id)!;
    if (isRecorded) this.state.shards.set(spec.id, { descriptor });
    if (isRecorded) this.groups.rowsChanged([spec.id]);
    const load = { version: 1, writesPerSecond: 0, readsPerSecond: spec.rate ?? 0, sustainedPerSecond: 0 };
    const common = { group: spec.id, term: this.#sequence, confVersion: 1, load };
    for (const [at, { nodeId, replicaId }] of descriptor.replicas.entries()) {
      const follower: ReplicaReport = { ...common, replicaId, state: "follower" };
      this.send(nodeId, { replicas: [at === 0 ? { ...follower, state: "leader", lead: lead! } : follower] });
    }
  }

  model(groups = this.groups): Model {
    const nodes = new Map(
      [...this.base.nodes].map(([id, node]) => [id, { ...node, reported: this.reports.get(id)! }]),
    );
    return {
      ...this.base,
      nodes,
      ...groups.update(this.state, new Set(this.up), now, Number.POSITIVE_INFINITY),
    };
  }
}

function totalsOf(layout: Layout): unknown {
  return [nodeIds.map((node) => layout.load(node)), layout.copysets, layout.peers().pairs];
}

function viewsOf(model: Model): unknown {
  const nodes = [...model.nodes.values()].map((node) => nodeView(model, node));
  return [clusterView(model), nodes, keyspaceView(model, model.state.keyspaces.get(1)!)];
}

const changes: Record<string, (f: Fixture, spec: ShardSpec, node: NodeId) => unknown> = {
  record: (f, spec) => f.put(spec),
  report: (f, spec) => f.put(spec, false),
  retire: (f, { id }) => f.state.shards.delete(id) && f.groups.rowsChanged([id]),
  keyspace: ({ state }, { id }) =>
    state.keyspaces.set(1, { ...state.keyspaces.get(1)!, replicas: id > 2 ? 3 : 5 }),
  remove: (f, { id }, node) => f.send(node, { removed: [id] }),
  restart: (f, _, node) => f.send(node, { info, baseTerm: 0 }),
  liveness: (f, _, node) => f.up.delete(node) || f.up.add(node),
  operation: (f, { id }) => f.state.operations.set(5, operationOf({ kind: "split", group: id })),
  partialBuild: (f) => f.groups.update(f.state, new Set(f.up), now, 1),
  build: (f) => f.model(),
};

it("R32, R34: the incremental model and its summary equal those of a visit of every shard", async () => {
  const on = fc.constantFrom([1, 2, 3], [2, 1, 3], [4, 5, 6], [1, 2, 4]);
  const spec = fc.record({ id: fc.integer({ min: 1, max: 9 }), on, bytes: fc.nat(1e7), rate: fc.nat(9) });
  const step = fc.tuple(fc.constantFrom(...Object.keys(changes)), spec, fc.constantFrom(...nodeIds));
  const property = fc.property(fc.array(step, { maxLength: 20, size: "max" }), (steps) => {
    const f = new Fixture();
    for (let id = 1; id <= 6; id++) f.put({ id, on: id % 2 === 0 ? [1, 2, 3] : [4, 5, 6], bytes: id });
    const first = f.model();
    const firstShards = [...first.shards.values()];
    for (const [name, shard, node] of steps) changes[name]!(f, shard, node);
    const model = f.model();
    expect([...first.shards.values()]).toEqual(firstShards);

    for (const node of nodeIds) f.reports.touch(node);
    const fresh = f.model(new GroupModels(f.reports));
    expect(Object.fromEntries(model.shards)).toEqual(Object.fromEntries(fresh.shards));
    expect(model.shards.unsteady).toEqual(fresh.shards.unsteady);
    expect(new Set(model.unlisted)).toEqual(new Set(fresh.unlisted));
    for (const shard of model.shards.values())
      expect(shard.load).toEqual(loadOf(model, { ...shard, load: undefined }));

    const plain = { ...model, shards: new Map(model.shards) };
    expect(viewsOf(model)).toEqual(viewsOf(plain));
    const partial = buildLayout(model, { background: true, select: () => selectOn(model, [3]) });
    expect(totalsOf(partial)).toEqual(totalsOf(buildLayout(plain, { background: true })));
  });
  await fc.assert(property, { numRuns: 40 });
});

it("R13: a large model is built in parts, rebuilds only what changes, and is planned from a sample", {
  tags: ["slow"],
}, () => {
  const f = new Fixture();
  for (let id = 1; id <= 5_000; id++) f.put({ id, on: id % 5 === 0 ? [1, 2, 3] : [4, 5, 6], bytes: id });
  const attempts = [1, 2, 3].map(() => f.groups.update(f.state, f.up, now, 2_000)?.shards.size);
  expect(attempts).toEqual([undefined, undefined, 5_000]);
  const before = f.model();
  f.send(2, { removed: [5] });
  const model = f.model();
  const rebuilt = [...model.shards.values()].filter((shard) => shard !== before.shards.get(shard.id));
  expect(rebuilt.map(({ id }) => id)).toEqual([5]);
  expect(model.shards.cohorts?.map(({ count }) => count)).toEqual([4_000, 999, 1]);
  const sampled = buildLayout(model, { background: true, select: selectSample });
  expect(sampled.shards.size).toBe(1 + 2 * 128);
  expect(totalsOf(sampled)).toEqual(totalsOf(buildLayout(model, { background: true })));
});
