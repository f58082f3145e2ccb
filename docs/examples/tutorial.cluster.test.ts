import { readFileSync } from "node:fs";
import { format } from "node:util";
import { counter, text } from "kvorum";
import { startTestCluster } from "kvorum/testing";
import { expect, it } from "vitest";

it("the tutorial prints what its comments say", async () => {
  await using cluster = await startTestCluster();
  const kv = cluster.client();
  const printed: string[] = [];
  const console = { log: (value: unknown) => printed.push(format(value)) };

  await kv.put("customers/ada", { name: "Ada" });
  const second = await kv.put("customers/ada", { name: "Eve" }, { ifAbsent: true });
  console.log(second.ok); // false
  console.log((await kv.get("customers/ada"))?.value); // { name: 'Ada' }

  await kv.increment("stock/lamp", 2);

  const order = (id = crypto.randomUUID()) =>
    kv.transaction(async (tx) => {
      const stock = tx.at("stock/", counter);
      const left = (await stock.get("lamp"))?.value ?? 0;
      if (left === 0) return "sold out";
      stock.put("lamp", left - 1);
      tx.put(`orders/${id}`, { customer: "ada", item: "lamp" });
      tx.queue("mails", text).add(id);
      return "ordered";
    });

  const results = await Promise.all([order(), order(), order()]);
  console.log(results.sort()); // [ 'ordered', 'ordered', 'sold out' ]

  const stop = new AbortController();
  const worker = kv.queue("mails", text).work(
    async (job) => {
      await job.complete((tx) => tx.increment("mails-sent"));
    },
    { signal: stop.signal },
  );

  for await (const change of kv.watch({ key: "mails-sent" }, { initial: true })) {
    if (change.type === "put" && change.entry.value === "2") break;
  }
  stop.abort();
  await worker;
  console.log((await kv.get("mails-sent"))?.value); // 2

  await kv.deleteRange({ prefix: "orders/" }, { action: "cleanup" });
  await kv.increment("stock/lamp", 2);
  await order();
  console.log(await kv.count({ prefix: "orders/" })); // 1

  await kv.undo({ prefix: "orders/" }, { action: "cleanup" });
  console.log(await kv.count({ prefix: "orders/" })); // 3

  await (await cluster.leaderOf("stock/lamp")).kill();

  console.log(await order()); // ordered
  console.log(await kv.count({ prefix: "orders/" })); // 4

  const page = readFileSync(new URL("../guides/tutorial.md", import.meta.url), "utf8");
  const comments = [...page.matchAll(/^console\.log\(.*; \/\/ (.+)$/gm)].map(([, comment]) => comment);
  expect(printed).toEqual(comments);
});
