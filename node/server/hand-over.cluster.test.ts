import { expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";
import { handOverLeadersAndClients } from "./hand-over.ts";

it.each([
  { who: "a leader without clients", leads: true, busyMs: 0, tenths: 1 },
  { who: "a leader whose clients leave", leads: true, busyMs: 350, tenths: 5 },
  { who: "a leader whose clients stay", leads: true, busyMs: 60_000, tenths: 10 },
  { who: "a follower", leads: false, busyMs: 60_000, tenths: 0 },
])("R35: $who serves for $tenths tenths of a second after its transfers", ({ leads, busyMs, tenths }) => {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 1, replicas: 3, partition: "range" });
  const { clock } = cluster;
  const node = [...cluster.nodes.values()].find(({ shards }) => shards.ledShards().length > 0 === leads)!;
  const startMs = clock.nowMs();
  const servedRequests = (): number => Math.min(busyMs, clock.nowMs() - startMs);
  const tookMs = cluster.wait<number>("the hand-over", (done) =>
    handOverLeadersAndClients({ node, clock, servedRequests }, () => done(clock.nowMs() - startMs)),
  );
  expect(Math.floor(tookMs / 100)).toBe(tenths);
  expect(node.shards.ledShards()).toEqual([]);
  expect(cluster.put("a", "v", node)).toMatchObject({ kind: "put" });
});
