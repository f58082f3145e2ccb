import { describe, expect, it } from "vitest";
import { type Cluster, led } from "./testing/cluster.ts";

function settled(): Cluster {
  const cluster = led({ config: { lazyCommit: true } });
  cluster.settle();
  cluster.tick(1);
  cluster.settle();
  return cluster;
}

/** Commit indexes of the members, the leader first. */
function commits(cluster: Cluster): number[] {
  return [1, 2, 3].map((id) => cluster.core(id).commit);
}

describe("lazyCommit", () => {
  it("a new commit index waits for the next append or heartbeat", () => {
    const cluster = settled();
    cluster.propose(1, "x");
    cluster.settle();
    expect(commits(cluster)).toEqual([2, 1, 1]);
    cluster.propose(1, "y");
    cluster.settle();
    expect(commits(cluster)).toEqual([3, 2, 2]);
    cluster.tick(1);
    cluster.settle();
    expect(commits(cluster)).toEqual([3, 3, 3]);
  });

  it("a follower's read gets the commit index without waiting for a heartbeat", () => {
    const cluster = settled();
    cluster.propose(1, "x");
    cluster.settle();
    cluster.read(2, "r1");
    cluster.settle();
    expect(cluster.member(2).reads).toEqual([{ context: "r1", index: 2 }]);
    expect(commits(cluster)).toEqual([2, 2, 1]);
  });

  it("shareCommit sends the commit index to all followers at once", () => {
    const cluster = settled();
    cluster.propose(1, "x");
    cluster.settle();
    cluster.core(1).shareCommit();
    cluster.settle();
    expect(commits(cluster)).toEqual([2, 2, 2]);
  });

  it("the commit of a pending configuration change is broadcast at once", () => {
    const cluster = settled();
    const change = {
      transition: "auto",
      changes: [{ kind: "learner", id: 4 }],
      context: new Uint8Array(0),
    } as const;
    expect(cluster.core(1).step({ kind: "proposeConfChange", change })).toBe("ok");
    cluster.settle();
    expect(commits(cluster)).toEqual([2, 2, 2]);
  });
});
