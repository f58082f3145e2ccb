import { counter } from "#client";
import { until } from "../../support/wait.ts";
import { type Context, inLoops, type Outcome, outcomeOf, permits } from "./calls.ts";
import { assertNone } from "./state.ts";

const producers = 1;
const resultPrefix = "results/";

/** Adds and runs jobs until the run ends. Each acknowledged job must be completed exactly once. */
export async function runQueue(context: Context): Promise<void> {
  const { run, kv, random } = context;
  const queue = kv.queue("soak");
  const stopping = new AbortController();
  const working = run.guard(() =>
    queue.work(
      async (job) => {
        await job.complete((tx) => tx.increment(resultPrefix + job.id));
        run.count("jobs");
      },
      { concurrency: 4, signal: stopping.signal, onError: () => run.count("errors that the worker retried") },
    ),
  );
  const outcomes = new Map<string, Outcome>();
  try {
    await inLoops(context, producers, async () => {
      const id = random.hex(8);
      const options = { id, idTtl: "5m", attempts: 20, ...(random.chance(0.2) && { delay: 3_000 }) } as const;
      outcomes.set(id, await outcomeOf(run, queue.add({ id }, options)));
    });
    const isEmpty = async (): Promise<boolean> =>
      Object.values(await queue.counts()).every((jobs) => jobs === 0);
    // The counts can miss a job that changes its state meanwhile.
    await until("the queue is empty", async () => (await isEmpty()) && isEmpty(), { everyMs: 1_000 });
  } finally {
    stopping.abort();
    await working;
  }
  const results = await kv.at(resultPrefix, counter).scan({}).toArray();
  const completions = new Map(results.map(({ key, value }) => [key, value]));
  const wrong = [...outcomes].filter(([id, outcome]) => !permits(outcome, completions.get(id) ?? 0));
  assertNone(
    wrong.map(([id, outcome]) => `${id} (${outcome}, ${completions.get(id) ?? 0} completions)`),
    "jobs were lost or repeated",
  );
}
