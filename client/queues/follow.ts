import type { Call } from "../base/types.ts";
import type { Alarm } from "./alarm.ts";
import type { Worker } from "./context.ts";
import type { Holder } from "./holder.ts";
import { partitionsIn, pausedKey } from "./jobs/layout.ts";
import { loss } from "./outcomes.ts";
import { batchJobsMax, batchLimit, type Partition } from "./partition.ts";
import type { JobScheduler } from "./scheduler.ts";
import { recordPrefix } from "./schedules.ts";

const followed = [
  { prefix: "workers/" },
  { prefix: "partitions/" },
  { prefix: recordPrefix },
  { key: pausedKey },
];

/**
 * Follows the keys of a partition that are not jobs: its workers and its pause, and in the first partition
 * the numbers of partitions and the schedules. It returns the jobs of the workers that are gone.
 * @throws the reason of the call's signal
 */
export async function followPartition<T>(
  worker: Worker<T>,
  holder: Holder,
  call: Call,
  alarm: Alarm<T>,
  scheduler: JobScheduler<T>,
): Promise<void> {
  const { partition } = holder;
  const workers = new Set<string>();
  let isReady = false;
  let isPaused = false;
  for await (const change of partition.keys.watch(followed, { ...call, initial: true })) {
    /** The start of the keys of the jobs that may have lost their worker. */
    let orphans: string | undefined;
    if (change.type === "reset") {
      workers.clear();
      scheduler.clear();
      isReady = false;
      isPaused = false;
    } else if (change.type === "ready") {
      isReady = true;
      orphans = "active/";
    } else {
      const entry = change.type === "put" ? change.entry : undefined;
      const key = change.type === "put" ? change.entry.key : change.key;
      if (key === pausedKey) isPaused = entry !== undefined;
      else if (key.startsWith(recordPrefix)) scheduler.note(key, entry);
      else if (key.startsWith("partitions/")) worker.grow(entry ? partitionsIn(key) : 0);
      else if (entry) workers.add(key);
      // Ends the consumer now, not at its next renewal.
      else if (key === `workers/${holder.id}`) await holder.release();
      else if (workers.delete(key)) orphans = key.replace("workers", "active");
    }
    if (!isReady) continue;
    alarm.rivals = workers.size - 1;
    if (change.type === "ready" || isPaused !== alarm.isPaused) alarm.setPaused(isPaused);
    scheduler.plan();
    if (orphans !== undefined) await recover(worker, partition, call, orphans);
  }
}

/**
 * Ends the attempts under `prefix` whose workers are gone. Of several workers that try this at once, one
 * succeeds.
 */
async function recover<T>(
  worker: Worker<T>,
  partition: Partition,
  call: Call,
  prefix: string,
): Promise<void> {
  for (let start = prefix; ;) {
    const [first] = await partition.read({ prefix, start }, 1, call);
    if (first === undefined) return;
    const owner = first.key.split("/")[1];
    const end = `active/${owner}0`;
    // A worker's key never returns, so one read proves that the jobs are free to take (R92).
    if (await partition.keys.get(`workers/${owner}`, call)) start = end;
    else {
      const jobs = await partition.read({ start: first.key, end }, batchJobsMax, call);
      await partition.readings.take(call);
      const moves = jobs.map((job) => loss(worker, job));
      if (moves.length > 0) await partition.move(moves.filter(batchLimit()), call);
    }
  }
}
