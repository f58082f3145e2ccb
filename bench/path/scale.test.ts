import { expect, it } from "vitest";
import { PathCluster } from "./cluster.ts";
import { idlePackets } from "./scale.ts";

it("an idle node sends as few packets among twelve nodes as among three", () => {
  const cluster = new PathCluster({ nodes: 12, shards: 64, syncMs: 0.3 });
  const packets = idlePackets(cluster).toSorted((a, b) => b - a);
  cluster.close();
  // Ten heartbeats per second to each of two peers, and a few reports. Placement's three voters send more.
  expect(packets[3]).toBeLessThanOrEqual(26);
  expect(packets[0]).toBeLessThanOrEqual(26 + 20 + 2 * 12);
  expect(packets.at(-1)).toBeGreaterThanOrEqual(20);
});
