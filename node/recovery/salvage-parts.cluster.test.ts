import { expect, it } from "vitest";
import { emptyTxn } from "#proto";
import { TestCluster } from "../testing/cluster.ts";
import { planShards, type SalvagePlan } from "./salvage-parts.ts";

it("R118: a plan names unapplied writes and unfinished transactions while there are any", () => {
  const cluster = new TestCluster(["n1", "n2", "n3"], { shards: 2, replicas: 3, partition: "range" });
  // Each state of the transaction must last longer than one step of `until`.
  for (const { faults } of cluster.disks.values()) faults.syncDelayMs = () => 50;
  const lossesOf = (name: string): readonly string[] => {
    const store = { engine: cluster.node(name).engine, findings: [], *salvage() {} };
    return (planShards(store, 1) as SalvagePlan).losses;
  };
  const losses = () => [...cluster.nodes.keys()].flatMap(lossesOf).join("\n");
  cluster.until("nothing is pending", () => losses() === "");

  const ops = [0x01, 0xf0].map(
    (byte) => ({ kind: "put", key: Buffer.of(byte), value: Buffer.of(), contentType: "" }) as const,
  );
  const txn = { ...emptyTxn, then: ops };
  cluster.any.router.execute({ keyspace: "default", txn, timeoutMs: 5_000 }, () => {});
  cluster.until(
    "a write is unapplied",
    () => /writes after revision \d+ are not applied/.test(losses()),
    2_000,
  );
  cluster.until(
    "a part is prepared",
    () => losses().includes("1 unfinished transaction are left out"),
    2_000,
  );
  cluster.until("it is finished", () => losses() === "", 10_000);
  expect(cluster.get("\x01").kind).toBe("found");
});
