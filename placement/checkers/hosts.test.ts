import { describe, expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import { complete } from "../model/steps.ts";
import { beginMerge } from "../operators/create.ts";
import { balanceReplicas } from "../schedulers/balance-replicas.ts";
import type { Command } from "../state/commands.ts";
import { modelOf, type ShardSpec } from "../testing/model-fixture.ts";
import { hostConflict } from "./jobs.ts";
import { planKeyspace } from "./keyspaces.ts";
import { checkPlacementVoters } from "./membership.ts";

/** Node n is on the host `hosts[n - 1]`. With `perCore`, the nodes are labelled as by `kvorum host`. */
function onHosts(hosts: string, perCore: boolean, voters = [1], shards: readonly ShardSpec[] = []): Model {
  const labels = (id: number) => ({
    host: hosts[id - 1] ?? "",
    ...(perCore ? { "kvorum/core": `${id}` } : {}),
  });
  return modelOf(hosts.length, shards, { labels, voters });
}

/** The nodes of the voters after each joint change. The old replicas have the ids of `modelOf`. */
function votersAfterSwaps(voters: readonly number[], command: Command | undefined): number[][] {
  if (command?.name !== "operation.begin") throw new Error("no operation");
  const nodes = new Set(voters);
  return command.steps.flatMap((step) => {
    if (step.kind !== "conf" || !step.joint) return [];
    for (const { kind, id } of step.changes) nodes[kind === "voter" ? "add" : "delete"](Math.abs(id) % 10);
    return [[...nodes].sort()];
  });
}

const spec = { keyspace: "k", partition: "hash", shards: 8, slots: 64, replicas: 3 } as const;

describe("R60: one replica per host", () => {
  it("a keyspace waits for enough hosts", () => {
    expect(planKeyspace(onHosts("aaabbb", true), spec)).toBe(
      "keyspace k needs 3 hosts, but the available nodes are on 2",
    );
    expect(planKeyspace(onHosts("aaa", true), { ...spec, replicas: 1 })).toMatchObject({ replicas: 1 });
  });

  it("individually started nodes on fewer hosts than replicas still form a cluster", () => {
    expect(planKeyspace(onHosts("aaa", false), spec)).toMatchObject({ name: "keyspace.create" });
  });

  it.each([
    { hosts: "aaabbb", perCore: true, voters: [1], want: undefined },
    { hosts: "aabbcc", perCore: true, voters: [1], want: "n1, n3, n5" },
    { hosts: "aaa", perCore: false, voters: [1], want: "n1, n2, n3" },
    { hosts: "aaa", perCore: false, voters: [1, 2, 3], want: undefined },
    { hosts: "aabc", perCore: false, voters: [1, 2, 3], want: "n1, n3, n4" },
  ])("placement voters $voters on hosts $hosts become $want", ({ hosts, perCore, voters, want }) => {
    const reasons = checkPlacementVoters(onHosts(hosts, perCore, voters)).map((command) =>
      "reason" in command ? command.reason.split(": ")[1] : "",
    );
    expect(reasons).toEqual(want === undefined ? [] : [want]);
  });

  it("a replica may move within its host, but not to the host of another replica", () => {
    const model = onHosts("abca", false, [1], [{ id: 1, on: [1, 2, 3] }]);
    const conflicts = [...model.shards.values()].flatMap((shard) =>
      [1, 2].map((from) => hostConflict(model, shard, from, 4)),
    );
    expect(conflicts).toEqual([undefined, "n4 is on the same host as n1, which has a replica of shard 1"]);
    expect(complete(balanceReplicas(model))).toEqual([]);
  });
});

describe.each(["host", "zone"])("R60, R65: between two joint changes, no voters share a %s", (label) => {
  const labels = (id: number) => ({ [label]: "abcabc"[id - 1] ?? "" });
  const cases = [
    { on: [1, 2, 3], between: [1, 5, 6] },
    { on: [2, 1, 3], between: [2, 4, 6] },
    { on: [3, 1, 2], between: [3, 4, 5] },
  ];

  it.each(cases)("in the merge of a shard on $on", ({ on, between }) => {
    const shards = [
      { id: 1, on },
      { id: 2, on: [4, 5, 6] },
    ];
    const model = modelOf(6, shards, { labels });
    const [source, target] = model.shards.values();
    const command = source && target && beginMerge(model, source, target, "");
    expect(votersAfterSwaps(on, command)).toEqual([between, [4, 5, 6]]);
  });

  it.each(cases)("in the move of placement's voters from the leaving nodes $on", ({ on, between }) => {
    const model = modelOf(6, [], { labels, voters: on });
    for (const id of on) Object.assign(model.state.nodes.get(id) ?? {}, { membership: "decommissioning" });
    const [command] = checkPlacementVoters(model);
    expect(votersAfterSwaps(on, command)).toEqual([between, [4, 5, 6]]);
  });
});

it.each([
  { zones: "aabc", want: ["n1, n3, n4"] },
  { zones: "aaabc", want: ["n1, n4, n5"] },
  { zones: "aabb", want: [] },
  { zones: "abca", want: [] },
])("placement's voters n1 to n3 in the zones $zones become $want", ({ zones, want }) => {
  const labels = (id: number) => ({ zone: zones[id - 1] ?? "" });
  const commands = checkPlacementVoters(modelOf(zones.length, [], { labels, voters: [1, 2, 3] }));
  expect(commands.map((command) => ("reason" in command ? command.reason.split(": ")[1] : ""))).toEqual(want);
});
