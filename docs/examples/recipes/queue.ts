import { type Kvorum, text } from "kvorum";

/** Stores an upload and its job. Neither can exist without the other. */
export function upload(kv: Kvorum, name: string, content: string): Promise<void> {
  return kv.transaction((tx) => {
    tx.put(`uploads/${name}`, content);
    tx.queue("summaries", text).add(name);
  });
}

/** Summarises uploads until `signal` aborts. A job that throws is retried. */
export function work(
  kv: Kvorum,
  summarise: (content: string) => Promise<string>,
  signal: AbortSignal,
): Promise<void> {
  return kv.queue("summaries", text).work(
    async (job) => {
      const content = await kv.at("uploads/", text).get(job.value);
      if (content === null) return;
      const summary = await summarise(content.value);
      await job.complete((tx) => {
        tx.put(`summaries/${job.value}`, summary);
        tx.increment("summarised");
      });
    },
    { concurrency: 4, signal },
  );
}
