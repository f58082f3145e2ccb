import { expect, it } from "vitest";
import { SharedCache } from "#router/routing";
import { TxnCluster } from "../testing/txn-cluster.ts";

it("R135: every node and router finds and clears an owner's entries, also while a node is down", () => {
  const cluster = new TxnCluster("hash", 1);
  const limits = { entriesMax: 10, bytesMax: 100 };
  const processes = [cluster.front, cluster.startRouter(), ...cluster.nodes.values()];
  const caches = processes.map(({ services }) => new SharedCache("test", limits, services.cachePeers));
  const fetched = (cache: SharedCache, owner: string, name: string): string | undefined => {
    cluster.wait<void>("the fetch", (done) => cache.load(owner, name, done));
    return cache.get(owner, name);
  };
  const clear = (owner: string): void => cluster.wait("the flush", (done) => caches[0]!.clear(owner, done));
  for (const [i, holder] of caches.entries())
    for (const other of caches) {
      clear("ann");
      expect(caches.map((cache) => cache.get("ann", "k"))).toEqual(caches.map(() => undefined));
      holder.set("ann", "k", `${i}`);
      clear("bob");
      expect([fetched(other, "bob", "k"), fetched(other, "ann", "k")]).toEqual([undefined, `${i}`]);
    }
  cluster.crash("n3");
  caches[2]!.set("ann", "kept", "1");
  expect([fetched(caches[0]!, "ann", "kept"), fetched(caches[0]!, "ann", "other")]).toEqual(["1", undefined]);
});
