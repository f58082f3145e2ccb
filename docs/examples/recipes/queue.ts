import { type Entry, type Kvorum, KvorumError, op, type Value, when } from "kvorum";

/** The tag keeps a queue in one shard, so that a job and its claim can change atomically. */
const queue = "{mails}";
const jobs = `${queue}jobs/`;
const claims = `${queue}claims/`;

type Report = (error: unknown) => void;

export interface Claim {
  readonly job: Entry<Value>;
  readonly revision: number;
}

export async function add(kv: Kvorum, job: Value): Promise<void> {
  // Keys are sorted, so the oldest job comes first.
  const id = `${new Date().toISOString()}-${crypto.randomUUID()}`;
  await kv.put(jobs + id, job);
}

/** Claims a job for 30 s. @returns undefined if no job is available */
export async function take(kv: Kvorum, worker: string, report: Report): Promise<Claim | undefined> {
  // Without `onInvalid`, one invalid job would block all later ones.
  for await (const job of kv.scan({ prefix: jobs }, { onInvalid: report })) {
    const claim = job.key.replace(jobs, claims);
    const { succeeded, results } = await kv.txn({
      if: [when.exists(job.key), when.absent(claim)],
      then: [op.put(claim, worker, { ttl: "30s" })],
    });
    if (succeeded) return { job, revision: results[0].revision };
  }
  return undefined;
}

/** @returns false if the claim has expired */
export async function finish(kv: Kvorum, { job, revision }: Claim): Promise<boolean> {
  const claim = job.key.replace(jobs, claims);
  const { succeeded } = await kv.txn({
    if: [when.revision(claim, revision)],
    then: [op.delete(job.key), op.delete(claim)],
  });
  return succeeded;
}

/** Runs jobs, one at a time, until `signal` aborts. A job that throws runs again once its claim expires. */
export async function work(
  kv: Kvorum,
  worker: string,
  run: (job: Value) => Promise<void>,
  { signal, report }: { signal: AbortSignal; report: Report },
): Promise<void> {
  while (!signal.aborted) {
    try {
      // The watch covers the claims too, because a job is available again when its claim ends. Its first
      // event is `ready`, which starts the jobs that are already waiting.
      for await (const change of kv.watch({ prefix: queue }, { signal, onInvalid: "skip" })) {
        if (change.type === "put" && change.entry.key.startsWith(claims)) continue;
        while (!signal.aborted) {
          const claim = await take(kv, worker, report);
          if (claim === undefined) break;
          await run(claim.job.value).then(() => finish(kv, claim), report);
        }
      }
    } catch (error) {
      // Watch again after an outage.
      if (!signal.aborted && !(KvorumError.is(error) && error.retryable)) throw error;
    }
  }
}
