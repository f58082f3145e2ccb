// @module-tag slow
import { expect, it, vi } from "vitest";
import { metaTags, noBytes } from "#proto";
import { executeOps } from "#router/routing";
import { TestCluster } from "../testing/cluster.ts";

const options = { limits: { snapshotChunkBytes: 200, sliceRows: 2 } };
const keys = Array.from({ length: 40 }, (_, at) => `k${10 + at}`);

it("R4: a new replica survives a power failure at any stage of a snapshot that it writes in place", () => {
  const stages = new Set<string>();
  for (let seed = 1; seed <= 24; seed++) {
    const spec = { shards: 1, replicas: 1, partition: "range" } as const;
    const cluster = new TestCluster(["n1", "n2"], spec, options, seed);
    cluster.admin("config.set", { changes: { rebalance_enabled: false } });
    for (const key of keys) cluster.put(key, key.repeat(40));
    const to = cluster.shards()[0]!.replicas[0]!.nodeId === 1 ? "n2" : "n1";
    const from = to === "n1" ? "n2" : "n1";
    const { engine, nodeId } = cluster.node(to);
    const ingest = vi.spyOn(engine, "ingest");
    const marker = { family: "meta", start: Uint8Array.of(metaTags.hostInstalling) } as const;
    const isMarked = () => engine.scan(marker, { limit: 1 }).rows[0]?.[0] === metaTags.hostInstalling;
    const move = { operation: "shards.move", parameters: { id: 1, from, to } };
    cluster.any.router.admin(move, 5_000, () => {});
    const isDue = seed % 2 === 0 ? isMarked : () => ingest.mock.calls.length >= (seed + 1) / 2;
    for (let step = 0; !isDue(); step++) {
      expect(step).toBeLessThan(100_000);
      cluster.clock.step();
    }
    for (let step = 0; step < (seed % 2 === 0 ? 3 * (seed - 2) : 0); step++) cluster.clock.step();
    expect(ingest).toHaveBeenCalled();
    stages.add(isMarked() ? "installing" : seed % 2 === 0 ? "installed" : "receiving");
    cluster.crash(to);
    cluster.start(to, options);
    // The next snapshot would not overwrite a leftover row of these keys.
    const ops = keys
      .filter((_, at) => at % 2 === 0)
      .map((key) => ({ kind: "delete", key: Buffer.from(key) }) as const);
    cluster.wait("deleted", (done) =>
      executeOps(cluster.node(from).router, { keyspace: "default", ops, timeoutMs: 10_000 }, done),
    );
    cluster.until(
      "it has moved",
      () => cluster.isHealthy && cluster.shards()[0]!.replicas.every((r) => r.nodeId === nodeId),
    );
    const { rows } = cluster.node(to).engine.scan({ family: "data", start: noBytes }, { limit: 100 });
    const stored = rows.filter((_, at) => at % 2 === 0).map((key) => `${Buffer.from(key.subarray(-3))}`);
    expect(stored, `seed ${seed}`).toEqual(keys.filter((_, at) => at % 2 === 1));
  }
  expect([...stages].sort()).toEqual(["installed", "installing", "receiving"]);
});
