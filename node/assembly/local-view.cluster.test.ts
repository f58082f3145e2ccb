import { describe, expect, it } from "vitest";
import { TestCluster } from "../testing/cluster.ts";
import { localView } from "./local-view.ts";

const spec = { shards: 2, replicas: 3, partition: "hash" } as const;

describe("a node's local view", () => {
  it("shows when each peer was last seen and which groups have a quorum, also after a start without one", () => {
    const c = new TestCluster(["n1", "n2", "n3"], spec);
    const view = () => localView(c.node("n3"), "n3", c.clock);
    c.until("it has met both", () => view().nodes.length === 2);
    expect(view().nodes.map(({ name, up }) => ({ name, up }))).toEqual([
      { name: "n1", up: true },
      { name: "n2", up: true },
    ]);
    expect(view().groups.map((group) => group.has_quorum)).toEqual([true, true, true]);

    const lostMs = c.clock.wallMicros() / 1_000;
    c.crash("n1");
    c.crash("n2");
    c.clock.advance(10_000);
    const left = view();
    for (const { up, heard_at: at } of left.nodes) {
      expect(up).toBe(false);
      expect(Math.abs(Date.parse(at ?? "") - lostMs)).toBeLessThan(200);
    }
    const out = { has_quorum: false, leader: null, replicas: expect.arrayContaining(["n1", "n2", "n3"]) };
    expect(left.groups).toMatchObject([out, out, out]);

    c.crash("n3");
    c.start("n3");
    c.clock.advance(5_000);
    expect(view().nodes).toMatchObject([
      { name: "n1", http: "127.0.0.1:7401", up: false, heard_at: null },
      { name: "n2", http: "127.0.0.1:7402", up: false, heard_at: null },
    ]);
    expect(view().groups.map((group) => group.has_quorum)).toEqual([false, false, false]);
  });
});
