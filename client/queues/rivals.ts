import type { Call } from "../base/types.ts";
import { partitionsIn } from "../jobs/layout.ts";
import type { Alarm } from "./alarm.ts";
import { failure } from "./attempt.ts";
import type { Worker } from "./context.ts";
import type { Holder } from "./holder.ts";
import { batchJobsMax, batchLimit, type Partition } from "./partition.ts";

/**
 * Follows the workers of a partition, and returns the jobs of those that are gone. It also passes on the
 * numbers of partitions, which the first partition holds.
 * @param alarm - receives the number of other workers
 * @throws the reason of the call's signal
 */
export async function followWorkers<T>(
  worker: Worker<T>,
  { partition, id, lock }: Holder,
  call: Call,
  alarm: Alarm<T>,
): Promise<void> {
  const workers = new Set<string>();
  const ranges = [{ prefix: "workers/" }, { prefix: "partitions/" }];
  for await (const change of partition.keys.watch(ranges, { ...call, initial: true })) {
    if (change.type === "put") {
      const { key } = change.entry;
      if (key.startsWith("workers/")) workers.add(key);
      worker.grow(partitionsIn(key));
    } else if (change.type === "reset") workers.clear();
    else if (change.type === "ready") {
      alarm.ringIn(0);
      await recover(worker, partition, call, "active/");
    }
    // Ends the session now, not at its next renewal.
    else if (change.key === `workers/${id}`) await lock.release();
    else if (workers.delete(change.key))
      await recover(worker, partition, call, change.key.replace("workers", "active"));
    alarm.rivals = workers.size - 1;
  }
}

/**
 * Ends the attempts under `prefix` whose workers are gone. They count as failed, so that a job which kills
 * its worker is set aside in the end. Of several workers that try this at once, one succeeds.
 */
async function recover<T>(
  worker: Worker<T>,
  partition: Partition,
  call: Call,
  prefix: string,
): Promise<void> {
  for (let start = prefix; ; ) {
    const [first] = await partition.read({ prefix, start }, 1, call);
    if (first === undefined) return;
    const owner = first.key.split("/")[1];
    const end = `active/${owner}0`;
    // A worker's key never returns, so one read proves that the jobs are free to take (R92).
    if (await partition.keys.get(`workers/${owner}`, call)) start = end;
    else {
      const jobs = await partition.read({ start: first.key, end }, batchJobsMax, call);
      const moves = jobs.map((job) => failure(worker, job, "its worker died, or lost the cluster"));
      if (moves.length > 0) await partition.move(moves.filter(batchLimit()), call);
    }
  }
}
