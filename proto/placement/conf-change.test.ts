import { describe, expect, it } from "vitest";
import { replicasOfConf } from "./conf-change.ts";

describe("roles in a configuration", () => {
  const known = [1, 2, 3].map((id) => ({ replicaId: id, nodeId: id + 10 }));
  const sets = { voters: [1, 2, 3], outgoing: [], learners: [], learnersNext: [] };

  it.each([
    { name: "a simple configuration", conf: sets, roles: ["voter", "voter", "voter"] },
    {
      name: "a learner",
      conf: { ...sets, voters: [1, 2], learners: [3] },
      roles: ["voter", "voter", "learner"],
    },
    {
      name: "joint: one voter replaces another",
      conf: { ...sets, voters: [1, 3], outgoing: [1, 2] },
      roles: ["voter", "outgoing", "incoming"],
    },
    {
      name: "joint: a voter becomes a learner",
      conf: { ...sets, voters: [1, 2], outgoing: [1, 2, 3], learnersNext: [3] },
      roles: ["voter", "voter", "outgoing"],
    },
  ])("$name", ({ conf, roles }) => {
    expect(replicasOfConf(conf, known, [])?.map((r) => r.role)).toEqual(roles);
  });

  it("a change is a no-op unless the node of every member is known or added", () => {
    const conf = { ...sets, voters: [1, 2, 4] };
    expect(replicasOfConf(conf, known, [])).toBeUndefined();
    const named = replicasOfConf(conf, known, [{ replicaId: 4, nodeId: 99 }]);
    expect(named?.find((r) => r.replicaId === 4)?.nodeId).toBe(99);
  });
});
