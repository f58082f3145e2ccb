import { expect, it } from "vitest";
import { noBytes, type ReadResult, type WriteResult } from "#proto";
import { ShardCluster, testKeyspace } from "../testing/cluster.ts";
import { testCommand } from "../testing/replica-fixture.ts";

it.each([
  { consistency: "linearizable", at: "leader" },
  { consistency: "linearizable", at: "follower" },
  { consistency: "leader", at: "leader" },
  { consistency: "stale", at: "follower" },
] as const)("a $consistency read at the $at does not wait for the sync of another's write", (read) => {
  let syncMs = 1;
  const cluster = new ShardCluster({ seed: 1, nodes: 3, syncDelayMs: () => syncMs });
  const { version } = cluster.create(1, [1, 2, 3], noBytes, noBytes).epoch;
  cluster.until("a leader", () => cluster.leaderOf(1) !== undefined);
  cluster.run(300);
  const leader = cluster.leaderOf(1) ?? 0;

  syncMs = 200;
  const kinds: (WriteResult | ReadResult)["kind"][] = [];
  const command = testCommand({ version, attempt: { deadlineMicros: 2 ** 52 } });
  cluster.write(leader, 1, command, ({ result }) => kinds.push(result.kind));
  const isAppended = (id: number): boolean => {
    const view = cluster.node(id).host.view(1);
    return view !== undefined && view.lastIndex > view.commit;
  };
  cluster.until("all sync it", () => [1, 2, 3].every(isAppended));
  const { consistency } = read;
  const request = {
    shard: 1,
    version,
    keyspace: testKeyspace,
    key: command.key,
    consistency,
    minRevision: 0,
    timeoutMs: 1_000,
  };
  cluster.read(read.at === "leader" ? leader : (leader % 3) + 1, request, ({ result }) =>
    kinds.push(result.kind),
  );
  cluster.until("both responses", () => kinds.length === 2);
  expect(kinds).toEqual(["absent", "put"]);
});
