import { type Entry, type Kvorum, op, type Value, when } from "kvorum";

/** The tag keeps a queue in one shard, so that a job and its claim can change atomically. */
const jobs = "{mails}jobs/";
const claims = "{mails}claims/";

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
export async function take(kv: Kvorum, worker: string): Promise<Claim | undefined> {
  for await (const job of kv.scan({ prefix: jobs })) {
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
