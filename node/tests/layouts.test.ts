// @module-tag slow
import { expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";

const names = ["n1", "n2", "n3"];
const oneRange = { shards: 1, replicas: 3, partition: "range" } as const;
const requests = [{}, { shards: 4 }, { partition: "hash" }, { partition: "range" }, { slots: 8 }];

function layoutsOfRequests(cluster: TestCluster): string[] {
  return requests.map((request, at) => {
    const { body } = cluster.admin("keyspaces.create", { name: `k${at}`, ...request });
    const { shards, partition } = body as { shards: number; partition: string };
    return `${shards} ${partition}`;
  });
}

it.each([
  { how: "bootstrap", options: { bootstrap: { ...oneRange, prefersRange: true } } },
  { how: "founding", options: { founding: { ...oneRange, prefersRange: true, expect: 3 } } },
] as const)(
  "after a $how with --prefer-range, only a request without a layout gets ranges by default",
  ({ options }) => {
    const cluster = new TestCluster();
    for (const name of names) cluster.start(name, name === "n1" || "founding" in options ? options : {});
    cluster.until("ready", () => cluster.nodes.size === 3 && cluster.isHealthy);
    expect(layoutsOfRequests(cluster)).toEqual(["1 range", "4 hash", "16 hash", "1 range", "8 hash"]);
  },
);

it("after a bootstrap with --partition range --shards 1, keyspaces inherit both", () => {
  const cluster = new TestCluster(names, oneRange);
  expect(layoutsOfRequests(cluster)).toEqual(["1 range", "4 range", "1 hash", "1 range", "1 hash"]);
});
