// @module-tag slow
/** The servers confirm that a view stays inside its prefix: they would reject its token otherwise (R130). */
import { afterAll, beforeAll, expect, it } from "vitest";
import { Kvorum, type KvorumError, op, type View, when } from "#client";
import { TokenCluster } from "../testing/token-cluster.ts";

let cluster: TokenCluster;
let kv: Kvorum;

beforeAll(async () => {
  cluster = new TokenCluster("range", 1);
  const { http } = await cluster.listenAll();
  cluster.setHistory(3_600_000);
  const token = await cluster.create("a", [{ role: "write", prefix: "t/a/" }]);
  kv = new Kvorum({ url: http, token });
});
afterAll(async () => {
  await cluster.settled(kv.close());
  await cluster.close();
});

const uses: Record<string, (view: View) => Promise<unknown>> = {
  transaction: (view) => view.transaction(async (tx) => tx.put("count", (await tx.scan({})).length)),
  txn: (view) => view.txn({ if: [when.count({ start: "z" }, 0)], then: [op.put("txn", 1)] }),
  batch: async (view) => {
    const [result] = await view.batch([op.increment("batch")]);
    if (result instanceof Error) throw result;
  },
  lock: async (view) => (await view.lock("lock", { ttl: "1h" })).release(),
  queue: (view) => view.queue("mails").add("hello", { id: "1" }),
  collection: (view) => view.collection("users", { indexes: { all: { by: String } } }).put("ada", "Ada"),
  snapshot: async (view) => (await view.snapshot()).close(),
  undo: async (view) => {
    const undone = view.undo({ all: true }, { action: "none" });
    await undone.catch((error: KvorumError) =>
      error.code === "not_found" ? undefined : Promise.reject(error),
    );
  },
};

it.each(Object.keys(uses))("R130: %s of a view needs only a token for the view's prefix", async (name) => {
  const use = uses[name]!;
  await cluster.settled(use(kv.at("t/").at("a/")));
  await expect(cluster.settled(use(kv.at("t/b/")))).rejects.toMatchObject({ code: "forbidden" });
});
