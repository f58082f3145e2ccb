import { Cron } from "croner";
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
    return mail.to === "slow@example.com" ? Promise.reject(new Error("timeout")) : Promise.resolve();
  };
  const isBusy = (): boolean => false;

  const Mail = z.object({ to: z.string() });
  const mails = kv.queue("mails", json(Mail));

  await kv.transaction((tx) => {
    tx.put("users/bob", { name: "Bob" });
    mails.in(tx).add({ to: "bob@example.com" }, { priority: 5 });
  });

  // A job that belongs to no other write needs no transaction.
  await mails.add({ to: "ada@example.com" }, { delay: "2s", attempts: 5, id: "welcome-ada" });

  const { id } = await mails.add({ to: "eve@example.com" }, { delay: "7d" });
  const found = await mails.get(id); // { state: "delayed", value, attempt, attempts, priority, dueAt }
  await mails.cancel(id); // true

  await kv.transaction(async (tx) => {
    await mails.in(tx).cancel("reminder-bob");
    // With the default idTtl, a reminder that has run would make this one a duplicate for a day.
    mails.in(tx).add({ to: "bob@example.com" }, { id: "reminder-bob", delay: "1d", idTtl: 1 });
  });

  await mails.add({ to: "nobody" });
  await mails.add({ to: "slow@example.com" }, { attempts: 1 });
  await cluster.advance("2s");

  await mails.work(
    async (job) => {
      if (isBusy()) return job.postpone("30s");
      if (!job.value.to.includes("@")) return job.fail(new Error("not an address"));
      await send(job.value, { signal: job.signal });
      await job.complete((tx) => tx.increment("sent"));
    },
    { concurrency: 8, timeout: "5m", signal },
  );

  const counts = await mails.counts(); // { waiting, delayed, active, failed }
  for await (const job of mails.failed()) {
    if (job.error.includes("timeout")) await mails.retry(job.id);
    else await mails.remove(job.id);
  }

  expect([sent, (await kv.get("sent"))?.value]).toEqual([
    ["bob@example.com", "slow@example.com", "ada@example.com"],
    "2",
  ]);
  expect([found, counts, await mails.counts()]).toMatchObject([
    { state: "delayed" },
    { failed: 2 },
    { failed: 0, waiting: 1, delayed: 1 },
  ]);
});

it("the examples of the guide to schedules, rates and pauses work", async () => {
  await using cluster = await startTestCluster({ nodes: 1, shards: 1 });
  const kv = cluster.client();
  const stop = new AbortController();
  const { signal } = stop;
  const render = (): void => stop.abort();

  const reports = kv.queue("reports");
  await reports.schedule("digest", { kind: "digest" }, { every: "1d" });

  const [digest] = await reports.schedules().toArray(); // { name, value, everyMs, nextAt, … }
  await reports.unschedule("digest");

  const billing = kv.queue("billing", undefined, {
    cron: (expression, after, timezone) => new Cron(expression, { timezone }).nextRun(after),
  });
  await billing.schedule("invoices", null, { cron: "0 9 * * MON-FRI", timezone: "Europe/Berlin" });

  await reports.add({ kind: "single" });
  await reports.work(render, { concurrency: 8, rate: { jobs: 100, per: "1m" }, signal });

  await reports.pause();
  const isPaused = await reports.isPaused();
  await reports.resume();

  expect([digest?.nextAt?.getUTCHours(), isPaused, (await reports.counts()).waiting]).toEqual([0, true, 0]);
  expect(await billing.schedules().toArray()).toMatchObject([{ name: "invoices", value: null }]);
});
