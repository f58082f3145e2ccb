// @module-tag slow
/** The ordered feed from the client to the shards (R79). */
import { expect, it } from "vitest";
import { counter, op } from "#client";
import { startTestCluster } from "./mod.ts";

it("a watch in commit order and a consistent map see whole transfers, also after their node dies", async () => {
  await using cluster = await startTestCluster({ nodes: 3, shards: 4, seed: 2 });
  const kv = cluster.client();
  const bank = kv.at("bank/", counter);
  const names = [..."abcd"];
  await kv.batch(names.map((name) => op.put(`bank/${name}`, "10")));
  using live = await bank.live({}, { consistent: true });
  const sums = new Set<number>();
  live.onChange(() => sums.add([...live.values()].reduce((sum, { value }) => sum + value, 0)));
  const events = bank.watch({}, { order: "commit" })[Symbol.asyncIterator]();
  expect((await events.next()).value).toMatchObject({ type: "ready" });

  for (const node of cluster.nodes) {
    await node.kill();
    for (const name of names.slice(1)) {
      await kv.txn({
        then: [op.increment(`bank/${name}`, 1), op.increment("bank/a", -1), op.put("other", "")],
      });
      const changes = ["a", name].map((key) => ({ type: "put", entry: { key } }));
      expect((await events.next()).value).toMatchObject({ type: "transaction", changes });
    }
    await node.start();
  }
  await bank.touch("b", "1s");
  await cluster.advance("100ms");
  expect([[...sums], live.get("a")?.value]).toEqual([[40], 1]);
  expect((await events.next()).value).toMatchObject({ changes: [{ type: "touch", entry: { value: 13 } }] });
  await cluster.advance("1s");
  expect((await events.next()).value).toMatchObject({ changes: [{ type: "expire", key: "b" }] });
  await events.return?.();
});
