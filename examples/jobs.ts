/**
 * A job queue: two workers send mail, retry what fails, set aside what keeps failing, and stop gracefully.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Job, json, Kvorum } from "kvorum";
import * as z from "zod";

export interface Mail {
  to: string;
}

const mailCodec = json(z.object({ to: z.email() }));

export type Send = (job: Job<Mail>) => Promise<void>;
export type Log = (line: string) => void;

/** Adds a welcome mail for each address, and a later tip. The ids make a repeated call add nothing. */
export async function welcome(kv: Kvorum, addresses: readonly string[]): Promise<void> {
  const mails = kv.queue("mails", mailCodec);
  for (const to of addresses) {
    await mails.add({ to }, { id: `welcome-${to}`, attempts: 3 });
    await mails.add({ to }, { id: `tip-${to}`, attempts: 3, delay: "1h" });
  }
}

/** Runs one worker. After `signal` aborts, it finishes its running jobs and returns. */
export function deliver(kv: Kvorum, send: Send, log: Log, signal: AbortSignal): Promise<void> {
  return kv.queue("mails", mailCodec).work(
    async (job) => {
      // If the worker dies after this line, the mail is sent again. Only the writes of `complete` are applied
      // exactly once.
      await send(job);
      await job.complete((tx) => tx.increment("mails-sent"));
      log(`sent ${job.id}`);
    },
    {
      concurrency: 2,
      backoff: "500ms",
      signal,
      onError: (error, job) =>
        log(job ? `attempt ${job.attempt} of ${job.attempts} at ${job.id}: ${error}` : `${error}`),
    },
  );
}

/** Prints the counts, and the jobs that have used up their attempts. */
export async function report(kv: Kvorum, log: Log): Promise<void> {
  const mails = kv.queue("mails", mailCodec);
  const { waiting, delayed, active, failed } = await mails.counts();
  log(`${waiting} waiting, ${delayed} delayed, ${active} active, ${failed} failed`);
  for await (const { id, error } of mails.failed()) log(`failed: ${id}: ${error}`);
}

/** Simulates a mail server, which is busy at first for one address and rejects another. */
export async function pretendToSend({ value: { to }, attempt, signal }: Job<Mail>): Promise<void> {
  // The signal aborts if another worker may get the job.
  await sleep(100, undefined, { signal });
  if (to.startsWith("busy@") && attempt === 1) throw new Error("451 try again later");
  if (to.startsWith("nobody@")) throw new Error("550 no such mailbox");
}

if (process.argv[1] === import.meta.filename) {
  const kv = new Kvorum();
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop.abort());
  await welcome(kv, ["ada@example.com", "bob@example.com", "busy@example.com", "nobody@example.com"]);
  console.log("two workers run until Ctrl-C");
  // In production, each worker would be a process of its own.
  const workers = [1, 2].map((n) =>
    deliver(kv, pretendToSend, (line) => console.log(`worker ${n}: ${line}`), stop.signal),
  );
  await Promise.all(workers);
  await report(kv, console.log);
}
