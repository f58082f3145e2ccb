import { expect, it } from "vitest";
import { dataKey, firstLogIndex, firstLogTerm, metaTags } from "#proto";
import type { Range } from "#storage";
import { initialRows } from "../store/state-rows.ts";
import { confChange, ShardCluster, testKeyspace } from "../testing/cluster.ts";
import { testCommand } from "../testing/replica-fixture.ts";

const none = new Uint8Array(0);

/** A shard with 120 keys, whose leader is adding a learner on node 4. */
function addingReplica(seed = 1) {
  const limits = {
    sliceRows: 2,
    snapshotChunkBytes: 300,
    snapshotWindowChunks: 2,
    snapshotBytesPerS: 100_000,
  };
  const cluster = new ShardCluster({ seed, nodes: 4, limits, syncDelayMs: () => 2 });
  const shard = cluster.create(1, [1, 2, 3], none, none);
  cluster.until("a leader", () => cluster.leaderOf(1) !== undefined);
  cluster.run(300);
  const leader = cluster.node(cluster.leaderOf(1) ?? 0);
  let answers = 0;
  for (let i = 0; i < 120; i++) {
    const command = testCommand({
      key: Buffer.from(`p${i}`),
      version: shard.epoch.version,
      attempt: { sequence: i + 1, lowestUnanswered: 1, deadlineMicros: 2 ** 52 },
    });
    cluster.write(leader.id, 1, command, () => {
      answers += 1;
    });
  }
  cluster.until("all is written", () => answers === 120);
  const replicaId = cluster.newReplica();
  const change = confChange([{ kind: "learner", id: replicaId }], false, {
    expectedConfVersion: shard.epoch.confVersion,
    replicas: [{ replicaId, nodeId: 4 }],
  });
  leader.host.proposeConfChange(1, change, () => {});
  const count = (range: Range) => cluster.node(4).engine.scan(range, { limit: 1_000 }).rows.length / 2;
  const rows = () => count({ family: "data", start: none });
  const tagged = (tag: number) =>
    count({ family: "meta", start: Uint8Array.of(tag), end: Uint8Array.of(tag + 1) });
  const installing = () => tagged(metaTags.hostInstalling) > 0;
  const expectWhole = () => {
    cluster.until(
      "the replica",
      () => !installing() && (cluster.node(4).host.view(1)?.applied ?? 0) > 0,
      60_000,
    );
    cluster.run(1_000);
    expect([rows(), tagged(metaTags.hostStaging), tagged(metaTags.hostLeftover)]).toEqual([120, 0, 0]);
    expect(cluster.machine(4, 1)?.stateHash()).toBe(
      cluster.machine(cluster.leaderOf(1) ?? 0, 1)?.stateHash(),
    );
  };
  return { cluster, shard, leader, rows, tagged, installing, expectWhole };
}

it("R4: a new replica writes its rows in place, and stages only the first chunks", () => {
  const { cluster, rows, tagged, installing, expectWhole } = addingReplica();
  cluster.until("the marker", installing);
  expect(rows()).toBeGreaterThan(100);
  expect(tagged(metaTags.hostStaging)).toBeLessThan(12);
  expectWhole();
});

it("R4: a new replica is whole after a crash during its stream, its sync or its install", () => {
  for (let step = 0; step < 12; step++) {
    const { cluster, rows, expectWhole } = addingReplica(step);
    cluster.until("rows", () => rows() >= Math.min(40 * step + 1, 110));
    cluster.run(2 * step);
    cluster.crash(4, (["none", "random", "all"] as const)[step % 3]);
    cluster.boot(4);
    expectWhole();
  }
});

it("R4: the next leader fills a new replica whose stream was interrupted", () => {
  const { cluster, leader, rows, expectWhole } = addingReplica();
  cluster.until("rows", () => rows() > 30);
  cluster.crash(leader.id);
  expectWhole();
});

it.each(["is destroyed", "restarts", "waits"])(
  "R34: half a stream leaves no rows if its replica %s",
  (how) => {
    const { cluster, rows, tagged } = addingReplica();
    cluster.until("rows", () => rows() > 30);
    for (const node of [1, 2, 3]) cluster.crash(node);
    if (how === "is destroyed") cluster.node(4).host.destroy(1, () => {});
    if (how === "restarts") {
      cluster.crash(4, "all");
      cluster.boot(4);
    }
    cluster.run(how === "waits" ? 62_000 : 1_000);
    expect([rows(), tagged(metaTags.hostStaging), tagged(metaTags.hostLeftover)]).toEqual([0, 0, 0]);
  },
);

it("R4: a range that has rows without an owner is not written in place", () => {
  const { cluster, rows, installing, expectWhole } = addingReplica();
  const { engine } = cluster.node(4);
  const batch = engine.batch();
  batch.put("data", dataKey(testKeyspace, Buffer.from("stray")), none);
  engine.write(batch, { sync: false }, () => {});
  cluster.until("the marker", installing);
  expect(rows()).toBe(1);
  expectWhole();
});

it.each(["stream", "install"])(
  "R4, R34: deleting a dead replica spares the rows of a snapshot's %s",
  (phase) => {
    const { cluster, shard, rows, installing, expectWhole } = addingReplica();
    const { host } = cluster.node(4);
    cluster.until(phase, () => rows() > 10 && installing() === (phase === "install"));

    // A delayed command creates, over the same keys, the first replica of a shard that no longer exists.
    let done = false;
    const replicas = [50, 51, 52].map((id, i) => ({
      replicaId: id,
      nodeId: [4, 1, 2][i] ?? 0,
      role: "voter" as const,
    }));
    host.create(
      {
        group: 2,
        replica: 50,
        conf: { voters: [50, 51, 52], outgoing: [], learners: [], learnersNext: [], autoLeave: false },
        index: firstLogIndex,
        term: firstLogTerm,
        rows: initialRows({ ...shard, id: 2, replicas }),
      },
      () => host.destroy(2, () => (done = true)),
    );
    cluster.until("its end", () => done);
    expectWhole();
  },
);
