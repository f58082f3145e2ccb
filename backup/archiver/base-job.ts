import type { Base } from "../archive/archive-index.ts";
import { BaseWriter } from "../archive/bases.ts";
import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import type { Retries } from "./retries.ts";
import type { Source } from "./source.ts";

export type BaseStart = Pick<Base, "name" | "segment" | "afterMicros">;

/** Dumps one keyspace, a shard at a time and without a snapshot, while its feed is being archived. */
export class BaseJob {
  readonly start: BaseStart;
  /** Set when every object is durable. */
  base: Base | undefined;
  readonly #keyspace: string;
  #isCancelled = false;

  constructor(keyspace: string, start: BaseStart) {
    this.#keyspace = keyspace;
    this.start = start;
  }

  cancel(): void {
    this.#isCancelled = true;
  }

  /** Repeats a failed part until it succeeds or the job is cancelled. */
  async run({ store, source, retries }: { store: Store; source: Source; retries: Retries }): Promise<void> {
    const what = `the base of keyspace ${this.#keyspace}`;
    const writer = new BaseWriter(this.start, async (name, bytes) => {
      // The name is this job's own, so an existing object is from an attempt whose response was lost.
      await retries.run(what, async () => this.#isCancelled || (await store.create(name, bytes)));
      if (this.#isCancelled) throw new BackupError("failed", "it was cancelled");
    });
    const step = async (): Promise<void> => {
      for (const name of writer.takeAbandoned()) await store.remove(name);
      if (this.#isCancelled) return;
      const { nextPart } = writer;
      if (nextPart === undefined) this.base = await writer.finish();
      else await writer.addPart(await source.part(this.#keyspace, nextPart));
    };
    while (!this.#isCancelled && this.base === undefined) {
      await retries.run(what, () =>
        step().catch((error: unknown) => {
          if (!this.#isCancelled) throw error;
        }),
      );
    }
  }
}
