import { expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";

const hourMs = 3_600_000;
const spec = { shards: 1, replicas: 1, partition: "range", historyMs: hourMs } as const;
const preferring = { ...spec, prefersHistory: true } as const;

/** Creates a keyspace, and returns the history with which it is listed. */
function historyOfNew(cluster: TestCluster, name: string, request: object = {}): number | undefined {
  expect(cluster.admin("keyspaces.create", { name, ...request }).kind).toBe("ok");
  const { items } = cluster.admin("keyspaces.list").body as { items: { name: string; history_ms: number }[] };
  return items.find((keyspace) => keyspace.name === name)?.history_ms;
}

it.each([
  { how: "bootstrap", options: { bootstrap: preferring } },
  { how: "founding", options: { founding: { ...preferring, expect: 1 } } },
])("after a $how with --prefer-history, a new keyspace gets the window of default", ({ options }) => {
  const cluster = new TestCluster();
  cluster.start("n1", options);
  cluster.until("ready", () => cluster.nodes.size === 1 && cluster.isHealthy);
  expect(historyOfNew(cluster, "inherits")).toBe(hourMs);
  expect(historyOfNew(cluster, "none", { history_ms: 0 })).toBe(0);
  expect(historyOfNew(cluster, "own", { history_ms: 5_000 })).toBe(5_000);
  cluster.setHistory(2 * hourMs);
  expect(historyOfNew(cluster, "longer")).toBe(2 * hourMs);
  cluster.setHistory(0);
  expect(historyOfNew(cluster, "off")).toBe(0);
});

it("a keyspace that is created before default gets the window that default will have", () => {
  const cluster = new TestCluster();
  cluster.start("n1", { bootstrap: { ...preferring, replicas: 3 } });
  cluster.until("n1 has started", () => cluster.nodes.size === 1);
  expect(historyOfNew(cluster, "early", { replicas: 1 })).toBe(hourMs);
});

it("with --history alone, as in every earlier cluster, a new keyspace has none", () => {
  expect(historyOfNew(new TestCluster(["n1"], spec), "other")).toBe(0);
});
