import { expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import type { ReportedNode } from "../model/reports.ts";
import { complete } from "../model/steps.ts";
import type { JobRow, NodeRow } from "../state/records.ts";
import { MachineFixture } from "../testing/machine-fixture.ts";
import { modelOf } from "../testing/model-fixture.ts";
import { balanceLeaders } from "./balance-leaders.ts";

/** The transfers to node 3, which leads none of 15 shards and has reported for `upMs`. */
function transfers(upMs: number, lagOfShard1 = 0, failures?: NodeRow["failures"]): number {
  const shards = Array.from({ length: 15 }, (_, i) => ({
    id: i + 1,
    on: i % 2 === 0 ? [1, 2, 3] : [2, 1, 3],
  }));
  const base = modelOf(3, shards);
  const reported = { sinceMs: base.nowMs - upMs, replicas: new Map() } as unknown as ReportedNode;
  const model: Model = {
    ...base,
    nodes: new Map(
      [...base.nodes].map(([id, node]) => [
        id,
        id === 3 ? { ...node, row: { ...node.row, ...(failures && { failures }) }, reported } : node,
      ]),
    ),
    shards: new Map(
      [...base.shards].map(([id, shard]) => {
        if (id !== 1 || shard.lead === undefined) return [id, shard];
        const peers = shard.lead.peers.map((peer) =>
          peer.replicaId === 13 ? { ...peer, lag: lagOfShard1 } : peer,
        );
        return [id, { ...shard, lead: { ...shard.lead, peers } }];
      }),
    ),
  };
  return complete(balanceLeaders(model)).length;
}

it("a started node gets its share of the leaders over five seconds", () => {
  expect([3_500, 5_500, 8_000].map((upMs) => transfers(upMs))).toEqual([1, 3, 5]);
});

it("a started node gets no leader while one of its voters is behind, for at most a minute", () => {
  expect([10_000, 60_000].map((upMs) => transfers(upMs, 10_000))).toEqual([0, 5]);
});

it("R140: a node that has failed three times gets leaders after 27 s, under any placement leader", () => {
  const { wallMicros } = modelOf(1, []);
  const after = (upMs: number, returnedMs = upMs): number =>
    transfers(upMs, 0, { count: 3, atMicros: wallMicros - returnedMs * 1000, report: "" });
  expect([after(26_000), after(28_000)]).toEqual([0, 5]);
  // A new placement leader, and a clock that was set back.
  expect([after(10_000, 26_000), after(10_000, 28_000), after(28_000, -1e9)]).toEqual([0, 5, 5]);
});

it("R140: the count of a node's failures is bounded, decays, and takes each return once", () => {
  const fixture = new MachineFixture({ shards: 1, replicas: 1, partition: "hash" });
  const fail = (report: string, minute: number): number | undefined => {
    fixture.one({ name: "node.failed", id: 1, report }, minute * 60_000_000);
    return fixture.machine.state.nodes.get(1)?.failures?.count;
  };
  expect([..."aabcdef"].map((report) => fail(report, 1))).toEqual([1, 1, 2, 3, 4, 5, 5]);
  expect([fail("g", 32), fail("h", 200)]).toEqual([4, 1]);
});

it("balancing waits for a requested rebalance, until a node is undrained", () => {
  const model = modelOf(
    3,
    [1, 2, 3].map((id) => ({ id, on: [1, 2, 3] })),
  );
  const job = { reason: "", shards: [], total: 0, tasks: [], startedMicros: model.wallMicros };
  const rebalance: JobRow = { ...job, id: 5, kind: "rebalance", plan: "p", state: "running" };
  const afterUndrain = (id: number): number => {
    const undrain: JobRow = { ...job, id, kind: "undrain", node: 3, state: "done" };
    const jobs = new Map([rebalance, undrain].map((row) => [row.id, row]));
    return complete(balanceLeaders({ ...model, state: { ...model.state, jobs } })).length;
  };
  expect([afterUndrain(4), afterUndrain(6)]).toEqual([0, 2]);
});

it("a leader stays while it sends a snapshot", () => {
  const model = modelOf(
    3,
    [1, 2, 3].map((id) => ({ id, on: [1, 2, 3] })),
  );
  expect(complete(balanceLeaders(model))).not.toEqual([]);
  for (const { lead } of model.shards.values()) Object.assign(lead!.peers[0]!, { state: "Snapshot" });
  expect(complete(balanceLeaders(model))).toEqual([]);
});

/** The shards whose leaders leave node 1, which leads three. The first has the requests, the last the CPU. */
function transferred(): number[] {
  const rates = [5_000, 1, 1];
  const model = modelOf(
    3,
    rates.map((rate, at) => ({ id: at + 1, on: [1, 2, 3], rate })),
  );
  const cpu = { leaderCores: 0.5, applyCores: 0, readCores: 0 };
  const load = { writesPerSecond: 1, readsPerSecond: 0, sustainedPerSecond: 1, cpu };
  Object.assign(model.shards.get(3) ?? {}, { load });
  const commands = complete(balanceLeaders(model));
  return commands.flatMap((command) => (command.name === "operation.begin" ? [command.group] : [])).sort();
}

it("the leader of the shard with the most CPU time stays", () => {
  expect(transferred()).toEqual([1, 2]);
});
