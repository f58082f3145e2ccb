// @module-tag slow
import { describe, expect, it } from "vitest";
import { OneCluster } from "./checker.ts";
import { runFounding } from "./run.ts";

describe("R64: the first start under faults", () => {
  it.each([1, 2, 3, 4, 5, 6])("seed %i forms at most one cluster, and forms it if it can", (seed) => {
    const { violation, events } = runFounding(seed);
    expect(violation, events.join("\n")).toBeUndefined();
  });
});

describe("the checker", () => {
  const member = (directory: string, clusterId: string, nodeId = 1) => ({ directory, clusterId, nodeId });

  it("allows a second cluster only after the first vanished with its only member", () => {
    const checker = new OneCluster();
    expect(checker.onMember(member("a", "x"))).toBeUndefined();
    expect(checker.onMember(member("b", "y"))).toMatch(/two clusters/);
    checker.onLost("a");
    expect(checker.onMember(member("b", "y"))).toBeUndefined();
    expect(checker.onMember(member("c", "y", 2))).toBeUndefined();
    for (const directory of ["b", "c"]) checker.onLost(directory);
    expect(checker.onMember(member("d", "z"))).toMatch(/two clusters/);
    expect(checker.onMember(member("d", "y", 2))).toMatch(/both node 2/);
  });
});
