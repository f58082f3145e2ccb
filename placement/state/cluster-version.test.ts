import { describe, expect, it } from "vitest";
import { raiseClusterVersion } from "../checkers/reports.ts";
import { MachineFixture } from "../testing/machine-fixture.ts";
import { modelOf } from "../testing/model-fixture.ts";
import type { Command, CommandResult } from "./commands.ts";
import { recoverPlacement } from "./recovery.ts";
import { loadState } from "./tables.ts";

const join = (node: string, supports: number): Command => {
  return { name: "node.join", nonce: node, node, http: "h:1", labels: {}, version: "1", supports };
};
const refresh = (id: number, supports: number): Command => {
  return { name: "node.refresh", id, http: "h:1", labels: {}, version: "1", supports };
};

/** A cluster at version 1 with two nodes, of which node 2 supports version 3. */
function two(): { one: (command: Command) => CommandResult; version: () => number | undefined } {
  const fixture = new MachineFixture({ shards: 1, replicas: 1, partition: "hash" });
  const one = (command: Command): CommandResult => fixture.one(command, 2_000);
  expect(one(join("n2", 3))).toEqual({ ok: true, value: 2 });
  return { one, version: () => loadState(fixture.engine).cluster?.version };
}

describe("the cluster version (R11)", () => {
  it("rises only to what every node supports, and never decreases", () => {
    const { one, version } = two();
    expect(one({ name: "cluster.raise", version: 2 })).toMatchObject({ ok: false });
    one(refresh(1, 2));
    expect(one({ name: "cluster.raise", version: 3 })).toMatchObject({ ok: false });
    expect(one({ name: "cluster.raise", version: 2 })).toEqual({ ok: true, value: 2 });
    expect(one({ name: "cluster.raise", version: 1 })).toMatchObject({ ok: false });
    expect(version()).toBe(2);
  });

  it("a recovery converts the rows as an upgrade does, so chosen boundaries stay pinned", () => {
    const fixture = new MachineFixture({ shards: 1, replicas: 1, partition: "hash" });
    const bounds = [Uint8Array.of(), Uint8Array.of(7), Uint8Array.of()];
    const layout = { partition: "range", slots: 0, replicas: 1, bounds, placements: [[1], [1]] } as const;
    expect(fixture.one({ name: "keyspace.create", keyspace: "k", ...layout, reason: "" })).toMatchObject({
      ok: true,
    });
    const { engine } = fixture;
    const pins = () => [...loadState(engine).shards.values()].map(({ isPinned }) => isPinned);
    expect(pins()).toEqual([undefined, undefined]);
    const { own, counters, shards: rows } = fixture.machine.state;
    const shards = [...rows.values()].map(({ descriptor }) => descriptor);
    const rest = { left: [], lost: [], manifest: [], secret: "s", recoveredMicros: 9 };
    const recovery = { ...rest, clusterId: "d".repeat(32), own, counters, shards };
    fixture.write((tx) => recoverPlacement(engine, tx.batch, recovery, 9));
    expect(pins()).toEqual([true, true]);
  });

  it("an older build cannot join, and the error names the remedy", () => {
    const { one } = two();
    one(refresh(1, 2));
    one({ name: "cluster.raise", version: 2 });
    const detail = "this build supports cluster version 1, the cluster is at 2: start a newer build";
    expect(one(join("n3", 1))).toEqual({ ok: false, detail });
    expect(one(join("n3", 2))).toMatchObject({ ok: true });
  });

  it.each([
    { name: "all support a newer version", said: [3, 2, 2], want: 2 },
    { name: "one is down, and had an older build", said: [3, 1, 3], want: undefined },
    { name: "the version is current", said: [1, 1, 1], want: undefined },
  ])("is planned from the nodes' last reports: $name", ({ said, want }) => {
    const model = modelOf(3, []);
    const spec = { shards: 1, replicas: 1, partition: "hash" } as const;
    model.state.cluster = {
      id: "c",
      name: "test",
      createdMicros: 0,
      version: 1,
      defaultKeyspace: spec,
      secret: "",
    };
    for (const [i, supports] of said.entries()) {
      const node = model.nodes.get(i + 1);
      Object.assign(node ?? {}, {
        liveness: i === 1 ? "down" : "up",
        reported: undefined,
        row: { ...node?.row, supports },
      });
    }
    expect(raiseClusterVersion(model)).toEqual(
      want === undefined ? [] : [{ name: "cluster.raise", version: want }],
    );
  });
});
