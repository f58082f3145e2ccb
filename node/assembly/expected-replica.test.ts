import { expect, it } from "vitest";
import { placementGroup } from "#proto";
import type { RouteCache } from "#router/routing";
import { isExpectedReplica } from "./expected-replica.ts";

const shardOf = (id: number, version: number, replicaIds: number[]) => ({
  shard: {
    id,
    keyspace: 1,
    epoch: { version, confVersion: 1 },
    replicas: replicaIds.map((replicaId, i) => ({ replicaId, nodeId: i + 1, role: "voter" })),
  },
});
const sorted = [shardOf(1, 1, [4, 5, 6]), shardOf(2, 2, [7, 8, 9])];
const routes = {
  shard: (id: number) => sorted.find(({ shard }) => shard.id === id),
  keyspaces: () => [{ descriptor: { id: 1 }, sorted }],
  placementMembers: [1, 2],
} as unknown as RouteCache;

it.each([
  { what: "a member of a split's child", group: 2, replica: 8, leader: true, candidate: true },
  {
    what: "a replica that the routes do not list yet",
    group: 2,
    replica: 10,
    leader: true,
    candidate: false,
  },
  { what: "another node's member", group: 2, replica: 9, leader: true, candidate: false },
  { what: "a replica that placement creates", group: 1, replica: 5, leader: true, candidate: false },
  { what: "a replica of placement", group: placementGroup, replica: 2, leader: true, candidate: false },
  { what: "placement's member with a high id", group: 0, replica: 10_000, leader: true, candidate: false },
  {
    what: "a non-member with a high id",
    group: 0,
    replica: 10_000,
    node: 3,
    leader: false,
    candidate: false,
  },
  { what: "a replica of an unknown shard", group: 3, replica: 8, leader: false, candidate: false },
  { what: "a replica with an implausible id", group: 2, replica: 10_000, leader: false, candidate: false },
])("R5, R40: $what is created by a leader: $leader, by a candidate: $candidate", (row) => {
  for (const sender of ["leader", "candidate"] as const)
    expect(isExpectedReplica({ routes, nodeId: row.node ?? 2 }, row.group, row.replica, sender), sender).toBe(
      row[sender],
    );
});
