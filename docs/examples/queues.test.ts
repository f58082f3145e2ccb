import { json } from "kvorum";
import { startTestCluster } from "kvorum/testing";
import { expect, it } from "vitest";
import * as z from "zod";

it("the examples of the guide to queues work", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1 });
  const kv = cluster.client();
  const stop = new AbortController();
  const { signal } = stop;
  const sent: string[] = [];
  const send = (mail: { to: string }, options: { signal: AbortSignal }): Promise<void> => {
    options.signal.throwIfAborted();
    if (sent.push(mail.to) === 3) stop.abort();
    return mail.to === "nobody" ? Promise.reject(new Error("timeout")) : Promise.resolve();
  };

  const Mail = z.object({ to: z.string() });
  const mails = kv.queue("mails", json(Mail));

  await mails.add({ to: "ada@example.com" }, { delay: "2s", attempts: 5, id: "welcome-ada" });

  await kv.transaction((tx) => {
    tx.put("users/bob", { name: "Bob" });
    mails.in(tx).add({ to: "bob@example.com" });
  });

  await mails.add({ to: "nobody" }, { attempts: 1 });
  await cluster.advance("2s");

  await mails.work(
    async (job) => {
      await send(job.value, { signal: job.signal });
      await job.complete((tx) => tx.increment("sent"));
    },
    { concurrency: 8, signal },
  );

  const counts = await mails.counts(); // { waiting, delayed, active, failed }
  for await (const job of mails.failed()) {
    if (job.error.includes("timeout")) await mails.retry(job.id);
    else await mails.remove(job.id);
  }

  expect([sent, (await kv.get("sent"))?.value]).toEqual([
    ["bob@example.com", "nobody", "ada@example.com"],
    "2",
  ]);
  expect([counts, await mails.counts()]).toMatchObject([{ failed: 1 }, { failed: 0, waiting: 1 }]);
});
