import { expect, it } from "vitest";
import { TxnCluster } from "../testing/txn-cluster.ts";

it("serials count deleted keyspaces but not the internal one, so that an archive misses none (R80)", () => {
  const c = new TxnCluster("hash", 1, 1);
  const call = (operation: string, parameters: Record<string, unknown> = {}): unknown => {
    const response = c.admin(operation, parameters);
    return response.kind === "ok" ? response.body : expect.unreachable(JSON.stringify(response));
  };
  call("keyspaces.create", { name: "brief", shards: 1, replicas: 1 });
  call("keyspaces.ensureSystem");
  expect(call("cluster.get")).toMatchObject({ keyspaces_created: 2 });
  call("keyspaces.delete", { name: "brief" });
  call("keyspaces.create", { name: "later", shards: 1, replicas: 1 });
  expect(call("keyspaces.list")).toMatchObject({ items: [{ serial: 1 }, { name: "later", serial: 3 }] });
  expect(call("cluster.get")).toMatchObject({ keyspaces_created: 3 });
});
