// @module-tag slow
import { expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { Clients } from "./clients.ts";
import { PathCluster } from "./cluster.ts";
import { idlePackets } from "./scale.ts";

it("an idle node sends as few packets among twelve nodes as among three", () => {
  const cluster = new PathCluster({ nodes: 12, shards: 64, syncMs: 0.3 });
  const packets = idlePackets(cluster).toSorted((a, b) => b - a);
  cluster.close();
  // Up to ten heartbeats a second to each of two peers, and a few reports. Placement's voters send more.
  expect(packets[3]).toBeLessThanOrEqual(26);
  expect(packets[0]).toBeLessThanOrEqual(26 + 20 + 2 * 12);
  expect(packets.at(-1)).toBeGreaterThanOrEqual(8);
});

it("the requests of one copyset give no work to another", () => {
  const cluster = new PathCluster({ nodes: 6, shards: 32, syncMs: 0.3 });
  const clients = new Clients(cluster, 300, seededRandom("copyset"));
  clients.fill("copyset");
  const entries = (): number[] => cluster.members.map(({ node }) => node.host.stats.entriesAppended);
  const before = entries();
  clients.run("put", 16, 100, "copyset");
  clients.run("get", 16, 300, "copyset");
  const working = entries().filter((count, at) => count !== before[at]);
  cluster.close();
  expect(working).toHaveLength(3);
});
