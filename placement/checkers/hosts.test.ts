import { describe, expect, it } from "vitest";
import type { Model } from "../model/model.ts";
import { balanceReplicas } from "../schedulers/balance-replicas.ts";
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
    expect(balanceReplicas(model)).toEqual([]);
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
