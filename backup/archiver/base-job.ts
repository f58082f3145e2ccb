import type { Base } from "../archive/archive-index.ts";
import { BaseWriter, type Put } from "../archive/bases.ts";
import type { Compress } from "../archive/gzip.ts";
import { BackupError } from "../base/errors.ts";
import type { Store } from "../base/store.ts";
import { copyParts } from "../format/part-copy.ts";
import type { Retries } from "./retries.ts";
import type { Source } from "./source.ts";

export type BaseStart = Pick<Base, "name" | "segment" | "afterMicros">;

/**
 * The parts that one base copies at once. Three first bases may run together, and a node keeps at most 8
 * dumps open.
 */
const partsAtOnce = 2;

export interface BaseEnvironment {
  readonly store: Store;
  readonly source: Source;
  readonly retries: Retries;
  /** Compresses the chunks. By default, that happens on the thread that reads the feeds. */
  readonly compress?: Compress;
}

/** Dumps the shards of one keyspace, without a snapshot, while its feed is being archived. */
export class BaseJob {
  readonly start: BaseStart;
  /** The finished base, once all its objects are durable. */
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
  async run({ store, source, retries, compress }: BaseEnvironment): Promise<void> {
    const what = `the base of keyspace ${this.#keyspace}`;
    const put: Put = async (name, bytes) => {
      // The name is this job's own, so an existing object is from an attempt whose response was lost.
      await retries.run(what, async () => this.#isCancelled || (await store.create(name, bytes)));
      if (this.#isCancelled) throw new BackupError("failed", "it was cancelled");
    };
    const writer = new BaseWriter(this.start, put, compress);
    let isRetry = false;
    const step = async (): Promise<void> => {
      for (const name of writer.takeAbandoned()) await store.remove(name);
      if (this.#isCancelled) return;
      const start = writer.nextPart;
      if (start === undefined) {
        this.base = await writer.finish();
        return;
      }
      await copyParts({
        start,
        partsAtOnce,
        isFirstOnly: isRetry,
        open: (from) => source.part(this.#keyspace, from),
        store: (pieces) => writer.storePart(pieces),
      });
      isRetry = false;
    };
    while (!this.#isCancelled && this.base === undefined) {
      await retries.run(what, () =>
        step().catch((error: unknown) => {
          isRetry = true;
          if (!this.#isCancelled) throw error;
        }),
      );
    }
  }
}
